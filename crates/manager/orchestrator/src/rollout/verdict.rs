//! The points at which an update waits for its request check. The crate `request-check` writes the verdicts.

use std::sync::Arc;

use model::{FailureAction, FormatVersion, Service, Timestamp, UpdateConfig, Verdict, VerdictState};
use store::View;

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
