//! Writes outside of a deployment to a service whose requested version starts no further task by itself.

use model::{RevisionState, Service, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Returns `true` if the requested version has ended, and this spec does not ask for it.
///
/// Another task template always does. A forced update retries a failure and repeats a job. For a cancelled version it is
/// refused, since tools restart services that way.
pub(crate) fn stays_ended(view: &View, service: &Service, spec: &ServiceSpec) -> Result<bool, Error> {
    let before = service.requested_spec();
    let mut unforced = spec.clone();
    unforced.task.force_update = before.task.force_update;
    let placement = |spec: &ServiceSpec| spec.task.placement.clone().unwrap_or_default();
    if !before.has_same_tasks(&unforced) || placement(before) != placement(spec) {
        return Ok(false);
    }
    let is_forced = spec.task.force_update != before.task.force_update;
    let state = view.latest_revision(service.id).map(|revision| &revision.state);
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    if state == Some(&RevisionState::Cancelled) && (service.is_blocked() || is_paused) {
        return if is_forced { Err(refusal(service)) } else { Ok(true) };
    }
    if is_forced {
        return Ok(false);
    }
    if let Some(pending) = service.pending_update() {
        let kept = &spec.labels.extensions().dependencies;
        return Ok(
            pending.has_ended() && before.labels.extensions().dependencies.iter().all(|it| kept.contains(it))
        );
    }
    // Scripts also repeat a job by scaling it, or by writing it unchanged.
    Ok(spec.mode.is_job()
        && before.schedule().or(spec.schedule()).is_none()
        && state.is_some_and(RevisionState::stops_job)
        && spec.mode == before.mode
        && spec.labels != before.labels)
}

fn refusal(service: &Service) -> Error {
    let name = &service.spec.name;
    let alternative = match service.is_awaiting_dependencies() {
        true => String::new(),
        false => format!(", or first discard it with `drover service rollback {name}`"),
    };
    let text = format!(
        "a forced update would start the cancelled version of service {name}: deploy that version again{alternative}"
    );
    Error::new(ErrorKind::FailedPrecondition, text)
}
