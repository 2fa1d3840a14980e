//! The verdict of a service that visitors reach through others, such as an application behind nginx, or its database.
//!
//! The responses of a frontend do not say which version has served them, and fail during a planned gap. So only errors count
//! that outlast the start of the last replica.

use std::sync::Arc;

use model::{RequestCounts, Service, TaskTemplateId, Timestamp, Verdict, VerdictState};
use store::View;

use crate::comparison::{Sample, Samples, error_count};
use crate::evidence::{Reports, SharedFiles};
use crate::{gap, outage};

/// The share of errors from which the new replicas may fail every request. At least half of the replicas are new by then.
const ERROR_SHARE_MIN: f64 = 0.25;

/// Returns the verdict to store, if it changes.
pub(crate) fn decide(
    view: &View,
    service: &Service,
    verdict: Verdict,
    reports: &Reports,
    now: Timestamp,
) -> Option<Verdict> {
    let frontends = orchestrator::http_frontends(view, service);
    let mut samples: Vec<Sample> =
        frontends.iter().flat_map(|frontend| reports.samples_of(frontend)).collect();
    samples.sort_by_key(|sample| sample.at);
    if !service.request_check.verdicts.contains(&verdict) {
        // It is stored, since proxies drop these samples within seconds under load.
        samples.retain(|sample| sample.at < verdict.started_at);
        let baseline = TaskTemplateId { service: service.id, version: verdict.baseline };
        if orchestrator::has_other_project_files(view, service, baseline) {
            let window = SharedFiles::of(view, service, verdict.baseline);
            samples.retain(|sample| window.is_baseline(sample));
        }
        let since = gap::written_at(view, service);
        let earlier = frontends.iter().find_map(|frontend| earlier_baseline(view, frontend, since));
        // The errors of a rejected version must not excuse those of its correction. A frontend may have failed for it.
        let was_rejected =
            |judged: &Service| judged.request_check.verdicts.first().is_some_and(|last| last.fails_update);
        let earlier = if was_rejected(service) || frontends.iter().any(|frontend| was_rejected(frontend)) {
            service.request_check.verdicts.first().map(|last| last.old).or(earlier)
        } else {
            earlier
        };
        return Some(Verdict { old: earlier.unwrap_or_else(|| outage::baseline(&samples)), ..verdict });
    }
    let unknown = Verdict { state: VerdictState::TooLittleEvidence, ..verdict };
    if !orchestrator::needs_verdict(view, service) {
        return Some(unknown);
    }
    if verdict.state != VerdictState::Due || reports.is_incomplete {
        return None;
    }
    let Some(start) = last_start(view, service, &frontends) else { return Some(unknown) };
    let gap_end = gap::of_backends(view, service, now).max(gap::of_kept_connections(view, service, now));
    let start = start.max(gap_end.unwrap_or_default());
    let (old, mut new): (_, Vec<Sample>) = samples.into_iter().partition(|sample| sample.at < start);
    let open_requests = frontends.iter().map(|frontend| reports.open_requests(frontend)).sum();
    let is_silent = outage::is_silent(verdict.old, &new, open_requests, now.duration_since(start));
    // Old replicas may have sent all successes. Few visitors could not prove that only a part of the requests fails.
    let has_old_replica = view
        .tasks_of_service(service.id)
        .any(|task| task.is_live() && task.spec_version != service.spec_version);
    if has_old_replica
        && verdict.old.errors == 0
        && error_count(&new) as f64 >= new.len() as f64 * ERROR_SHARE_MIN
    {
        new.retain(|sample| sample.is_error);
    }
    let samples = Samples { old, new, ..Samples::default() };
    let state = outage::judge(verdict.old, &samples, start, now)?;
    if state != VerdictState::Worse && is_silent? {
        let new = RequestCounts { requests: open_requests, errors: open_requests };
        return Some(Verdict { state: VerdictState::Worse, fails_update: true, new, ..verdict });
    }
    Some(Verdict {
        state,
        fails_update: state == VerdictState::Worse,
        new: outage::counts(&samples.new),
        ..verdict
    })
}

/// Returns the time at which the last replica of the service has started, or of another update that concerns its frontends.
/// Returns `None` if such an update explains their errors: it has no replica, or still waits, perhaps with a new password.
/// That update is then judged against [the same baseline](earlier_baseline).
fn last_start(view: &View, service: &Service, frontends: &[&Arc<Service>]) -> Option<Timestamp> {
    let mut latest = None;
    for other in view.services_of_stack(service.spec.stack()?) {
        let is_used = frontends
            .iter()
            .any(|frontend| frontend.id == other.id || orchestrator::may_call(view, frontend, other));
        if is_used && other.is_blocked() {
            return None;
        }
        if is_used && other.has_update_in_progress() {
            let ready = view.tasks_of_service(other.id).filter(|task| task.is_live() && task.is_ready());
            let start = ready.map(|task| orchestrator::running_since(task)).max()?;
            latest = latest.max(Some(start));
        }
    }
    latest
}

/// Returns the responses of a frontend before the first update of a dependency since this time. Later ones may
/// have failed because of that update.
pub(crate) fn earlier_baseline(view: &View, frontend: &Service, since: Timestamp) -> Option<RequestCounts> {
    let dependencies = frontend.spec.labels.extensions().dependencies.iter();
    let declared = dependencies.filter_map(|dependency| view.service_by_name(&dependency.service));
    let stack = frontend.spec.stack().into_iter().flat_map(|stack| view.services_of_stack(stack));
    let verdicts = declared
        .chain(stack.filter(|other| orchestrator::may_call(view, frontend, other)))
        .filter(|service| !service.spec.has_proxied_requests())
        .filter_map(|service| service.current_verdict());
    let first =
        verdicts.filter(|verdict| verdict.started_at >= since).min_by_key(|verdict| verdict.started_at);
    first.map(|verdict| verdict.old)
}
