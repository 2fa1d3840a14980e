//! The points at which an update waits for its request check. The crate `request-check` writes the verdicts.

use std::sync::Arc;
use std::time::Duration;

use model::{FailureAction, Service, Task, Timestamp, UpdateOrder, UpdatePolicy, Verdict, VerdictState};
use store::View;

use super::progress::{UpdateProgress, has_overlap, running_since};
use crate::readiness;
use crate::service_plan::ServicePlan;
use crate::slots::Slot;

/// The longest time for which an update waits for a restarted replica of the protected version to become ready.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns `true` during an update whose responses are collected, if there are any.
pub fn may_get_verdict(view: &View, service: &Service) -> bool {
    let is_reachable = || service.spec.is_proxied() || !http_frontends(view, service).is_empty();
    service.is_updating()
        && service.update_status.as_ref().is_some_and(|status| status.started_at.is_some())
        && (service.spec.has_proxied_requests() || is_check_enabled(service) && is_reachable())
        && !service.is_awaiting_dependencies()
}

/// Returns `true` during an update that gets a verdict.
pub fn needs_verdict(view: &View, service: &Service) -> bool {
    may_get_verdict(view, service)
        && (service.spec.has_proxied_requests() || has_request_check(view, service))
}

/// Returns `true` during an update that fails if its version answers worse.
pub fn enforces_verdict(view: &View, service: &Service) -> bool {
    needs_verdict(view, service) && has_request_check(view, service)
}

/// Returns `true` if the update to the current version depends on its verdict, whatever its state.
///
/// A plain TCP port may carry any protocol. Its update gets a verdict only once proxies have seen HTTP, and waits for none before.
pub(crate) fn has_request_check(view: &View, service: &Service) -> bool {
    is_check_enabled(service)
        && (service.spec.has_proxied_requests()
            || service.current_verdict().is_some()
            || http_frontends(view, service).iter().any(|frontend| frontend.spec.has_proxied_requests()))
}

/// Returns the services of the same stack through which visitors reach a service: those with a route or a published port
/// that [may call it](may_call).
pub(crate) fn frontends<'a>(view: &'a View, service: &Service) -> Vec<&'a Arc<Service>> {
    let others = service.spec.stack().into_iter().flat_map(|stack| view.services_of_stack(stack));
    others.filter(|other| other.spec.is_proxied() && may_call(view, other, service)).collect()
}

/// Returns `true` if a client depends on a service, or shares a network with one that listens on TCP and is not published.
/// Files often do not declare such a dependency.
pub fn may_call(view: &View, client: &Service, service: &Service) -> bool {
    let is_shared = |target: &String| client.spec.task.networks.iter().any(|own| own.target == *target);
    let mut listeners = view.tasks_of_service(service.id).filter_map(|task| task.status.listeners.as_ref());
    client.spec.depends_on(&service.spec.name)
        || !service.spec.is_proxied()
            && service.spec.task.networks.iter().any(|network| is_shared(&network.target))
            && listeners.any(|listeners| !readiness::without_ephemeral(&listeners.open).is_empty())
}

/// Returns the frontends whose HTTP responses, if they have any, judge a service that has no proxied requests of its own.
pub fn http_frontends<'a>(view: &'a View, service: &Service) -> Vec<&'a Arc<Service>> {
    if service.spec.has_proxied_requests() {
        return Vec::new();
    }
    let mut frontends = frontends(view, service);
    frontends.retain(|frontend| checks_requests(frontend));
    frontends
}

fn checks_requests(service: &Service) -> bool {
    service.spec.labels.extensions().checks_requests.unwrap_or(true)
}

/// Returns `true` if the settings ask for a check of the update to the current version.
pub(crate) fn is_check_enabled(service: &Service) -> bool {
    checks_requests(service)
        && !service.is_awaiting_dependencies()
        && service.request_check.skipped_version != Some(service.spec_version)
        && service.rollout_policy().failure_action != FailureAction::Continue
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
    Some(Timestamp(0))
}

/// Returns `true` until the replicas of the protected version that a reboot or a drain has replaced have served for the
/// monitoring period. Proxies that have restarted collect the baseline again meanwhile.
pub(super) fn await_restarted(service_plan: &mut ServicePlan<'_, '_>, config: &UpdatePolicy) -> bool {
    if !has_request_check(service_plan.view(), &service_plan.service) {
        return false;
    }
    let Some(protected) = service_plan.protected_version() else { return false };
    let started_at = service_plan.service.update_status.as_ref().and_then(|status| status.started_at);
    let ends = service_plan.slots.iter().filter_map(|(_, slot)| {
        let task = slot.desired_tasks().next().filter(|task| task.spec_version == protected)?;
        // A version that keeps crashing must not delay its fix.
        let is_restarted =
            Some(task.meta.created_at) >= started_at && !slot.before(task.id).first()?.has_ended_by_itself();
        is_restarted.then(|| match task.is_ready() {
            true => running_since(task).plus(config.monitor),
            false => task.meta.created_at.plus(RESTART_TIMEOUT),
        })
    });
    let Some(end) = ends.max().filter(|end| *end > service_plan.env.now) else { return false };
    service_plan.wake_at(end);
    if service_plan.service.current_verdict().is_some_and(|it| it.state == VerdictState::Due) {
        set_state(service_plan, VerdictState::Collecting);
    }
    true
}

/// Makes the verdict of a start-first update due when its last old task would stop.
pub(super) fn request_before_last_stop(service_plan: &mut ServicePlan<'_, '_>, config: &UpdatePolicy) {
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

/// Returns `true` while the last old tasks of a stop-first update have to serve, since the new ones beside them lack a verdict.
pub(super) fn await_before_last_batch(
    service_plan: &mut ServicePlan<'_, '_>,
    config: &UpdatePolicy,
    progress: &UpdateProgress,
) -> bool {
    let ServicePlan { service, slots, .. } = &*service_plan;
    let (targets, moves) = (service.spec.target_ports(), service_plan.view().port_moves(service));
    // After a change of the ports, clients may no longer reach an old task.
    let serves = |task: &Arc<Task>| {
        let targets = model::PortMove::ports_of(&moves, task.spec_version, &targets);
        let listeners = task.status.listeners.as_ref().filter(|_| !targets.is_empty());
        task.is_ready() && listeners.is_none_or(|listeners| listeners.open.intersects(&targets))
    };
    let is_needed = config.order == UpdateOrder::StopFirst
        && progress.last_outcome.is_some()
        && enforces_verdict(service_plan.view(), service)
        && progress.dirty.iter().filter_map(|key| slots.get(*key)).flat_map(Slot::desired_tasks).any(serves);
    if !is_needed {
        return false;
    }
    if await_result(service_plan, config, progress.last_outcome) {
        return true;
    }
    // The old tasks may have hidden an outage, as behind a frontend that keeps its connections. The end is judged again.
    set_state(service_plan, VerdictState::Collecting);
    false
}

/// Withdraws the verdict that lets the last old tasks stop, unless it has counted responses of the new version. Without
/// proxied requests, clients and frontends that keep their connections reach that version only afterwards.
pub(super) fn repeat_for_kept_connections(service_plan: &mut ServicePlan<'_, '_>) {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let is_inconclusive = service.current_verdict().is_some_and(|verdict| match verdict.state {
        VerdictState::TooLittleEvidence => true,
        VerdictState::Passed => !http_frontends(view, service).is_empty(),
        VerdictState::Collecting | VerdictState::Due | VerdictState::Worse => false,
    });
    if is_inconclusive && !service.spec.has_proxied_requests() && enforces_verdict(view, service) {
        set_state(service_plan, VerdictState::Collecting);
    }
}

fn set_state(service_plan: &mut ServicePlan<'_, '_>, state: VerdictState) {
    let Some(verdict) = service_plan.service.current_verdict().copied() else { return };
    Arc::make_mut(&mut service_plan.service).request_check.record(Verdict { state, ..verdict });
    service_plan.draft.put(Arc::clone(&service_plan.service));
}

/// Returns `true` while an update lacks its verdict, and makes that due after the monitoring period of the last new task.
pub(super) fn await_result(
    service_plan: &mut ServicePlan<'_, '_>,
    config: &UpdatePolicy,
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
    // The tasks of a resumed update may have started long ago, and it must not pass for that reason.
    let start = last_start.max(is_enforced.then_some(verdict.started_at));
    let end = start.map(|start| start.plus(config.monitor));
    match end.filter(|end| *end > service_plan.env.now && config.failure_action != FailureAction::Continue) {
        Some(end) => service_plan.wake_at(end),
        None => set_state(service_plan, VerdictState::Due),
    }
    true
}
