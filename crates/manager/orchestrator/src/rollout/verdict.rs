//! The points at which an update waits for its request check. The crate `request-check` writes the verdicts.

use std::sync::Arc;

use model::{
    FailureAction, FormatVersion, Service, Timestamp, UpdateConfig, UpdateState, Verdict, VerdictState,
};
use store::View;

use super::progress::{UpdateProgress, has_overlap};
use super::{config_of, monitor};
use crate::service_plan::ServicePlan;

/// Returns `true` during an update that gets a verdict.
pub fn needs_verdict(view: &View, service: &Service) -> bool {
    service.is_updating()
        && service.update_status.as_ref().is_some_and(|status| status.started_at.is_some())
        && service.spec.has_proxied_requests()
        && !service.is_awaiting_dependencies
        && view.format() >= FormatVersion::V5
}

/// Returns `true` during an update that fails if its version answers worse.
pub fn enforces_verdict(view: &View, service: &Service) -> bool {
    let of_cluster = view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().checks_requests);
    needs_verdict(view, service)
        && service.spec.labels.extensions().checks_requests.unwrap_or(of_cluster)
        && service.request_check.skipped_version != Some(service.spec_version)
        && config_of(service).failure_action != FailureAction::Continue
}

/// Returns `true` until the old version has been probed, which is impossible once its tasks have stopped.
pub(super) fn awaits_baseline(view: &View, service: &Service) -> bool {
    !service.spec.labels.extensions().update_probes.is_empty()
        && needs_verdict(view, service)
        && service.current_verdict().is_none()
}

/// Returns the earliest start of the monitoring period after which an old task stops beside its replacement. `None` while
/// it has to stay: the new version is rejected, or may be in a moment.
pub(super) fn monitored_since(view: &View, service: &Service) -> Option<Timestamp> {
    if enforces_verdict(view, service) {
        let verdict =
            service.current_verdict().filter(|it| it.state != VerdictState::Due && !it.fails_update);
        return verdict.map(|it| it.started_at);
    }
    // A resumed update has no status at first.
    let is_stopped = service.update_status.as_ref().is_none_or(|status| status.state == UpdateState::Paused);
    let latest = service.request_check.of_version(service.spec_version);
    let is_rejected = is_stopped && latest.is_some_and(|verdict| verdict.fails_update);
    (!is_rejected).then_some(Timestamp(0))
}

/// Makes the verdict of a start-first update due when its last old task would stop.
pub(super) fn request_before_last_stop(service_plan: &mut ServicePlan<'_, '_>, config: &UpdateConfig) {
    let ServicePlan { service, slots, .. } = &*service_plan;
    if enforces_verdict(service_plan.view(), service)
        && slots.iter().any(|(_, slot)| has_overlap(slot, service))
    {
        let progress = UpdateProgress::of(service_plan, config.delay);
        if progress.dirty.is_empty() && progress.replacing == progress.overlapping {
            await_result(service_plan, config, progress.last_outcome);
        }
    }
}

/// Returns `true` while an update that has replaced all tasks lacks its verdict, and makes that due after the
/// monitoring period of the last task.
pub(super) fn await_result(
    service_plan: &mut ServicePlan<'_, '_>,
    config: &UpdateConfig,
    last_start: Option<Timestamp>,
) -> bool {
    if !needs_verdict(service_plan.view(), &service_plan.service) {
        return false;
    }
    let is_enforced = enforces_verdict(service_plan.view(), &service_plan.service);
    let Some(verdict) = service_plan.service.current_verdict().copied() else { return is_enforced };
    if verdict.state != VerdictState::Collecting {
        return verdict.state.is_pending();
    }
    // A resumed update may have no task left to replace, and must not pass for that reason.
    let start = last_start.or(is_enforced.then_some(verdict.started_at));
    let end = start.map(|start| start.plus(monitor(config)));
    match end.filter(|end| *end > service_plan.env.now && config.failure_action != FailureAction::Continue) {
        Some(end) => service_plan.wake_at(end),
        None => {
            let due = Verdict { state: VerdictState::Due, ..verdict };
            Arc::make_mut(&mut service_plan.service).request_check.record(due);
            service_plan.draft.put(Arc::clone(&service_plan.service));
        }
    }
    true
}
