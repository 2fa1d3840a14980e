//! The revision with which requests began to fail, and whether a rollback is safe.

use std::time::Duration;

use model::{RevisionId, Verdict, VerdictState};
use problem::Remedy;

use super::failures::Failures;
use crate::replicas::Replicas;

/// The time after a revision or its update in which a first failure is attributed to it.
const ATTRIBUTION_TIME: Duration = Duration::from_secs(60);

/// Returns the number of the revision, if the failures began with the one in effect.
pub(super) fn revision(failures: &Failures<'_>) -> Option<u32> {
    let Replicas { view, service, .. } = failures.replicas;
    let verdict = service.request_check.of_version(service.spec_version);
    if let Some(verdict) = verdict.filter(|it| it.is_failing && it.state == VerdictState::Worse) {
        return Some(verdict.revision);
    }
    let number = service.revisions.active?;
    let start = view.revision(RevisionId { service: service.id, number })?.at;
    let end = service.update_status.as_ref().and_then(|it| it.completed_at).map_or(start, |at| at.max(start));
    let had_started = failures.reports.values().all(|it| it.first_versions.contains(&service.spec_version.0));
    let is_soon = service.is_updating() || failures.since() <= end.plus(ATTRIBUTION_TIME);
    (had_started && start <= failures.since() && is_soon).then_some(number)
}

pub(super) fn name(replicas: &Replicas<'_>, number: u32) -> String {
    let revision = replicas.view.revision(RevisionId { service: replicas.service.id, number });
    match revision.map_or(0, |it| it.stack_number) {
        0 => format!("revision {number}"),
        of_stack => format!("revision {number} (revision {of_stack} of its stack)"),
    }
}

/// Returns the verdict of the version in effect, if it shows that the one before has answered.
pub(super) fn regression<'a>(replicas: &Replicas<'a>) -> Option<&'a Verdict> {
    let service = replicas.service;
    let verdict = service.request_check.of_version(service.spec_version);
    verdict.filter(|it| it.state == VerdictState::Worse || (it.is_failing && has_baseline_answered(it)))
}

/// Returns the remedy for a version that has brought errors. It has a command only if a rollback has no risk.
pub(super) fn rollback(replicas: &Replicas<'_>, verdict: &Verdict) -> Remedy {
    let name = replicas.name();
    // After a further change, a plain rollback would keep the failing version.
    let Some((previous, _)) =
        replicas.service.previous_spec().filter(|(_, version)| *version == verdict.baseline)
    else {
        return Remedy::advice(format!(
            "deploy a fix; `drover service history {name}` lists the revisions for `drover service rollback --to`"
        ));
    };
    let risk = if let Some(risk) = crate::rollback::risk(replicas, previous) {
        risk
    } else if verdict.state != VerdictState::Worse || !has_baseline_answered(verdict) {
        "the previous version may fail too"
    } else {
        return Remedy::advice("roll back to the previous version, which has answered")
            .command(["drover", "service", "rollback", "--detach", name]);
    };
    Remedy::new(format!("deploy a fix, or return with `drover service rollback {name}`"), risk)
}

fn has_baseline_answered(verdict: &Verdict) -> bool {
    verdict.old.errors.saturating_mul(20) < verdict.old.requests
}
