//! Which services are observed, and when their verdicts change.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Service, StopCause, TaskState, Timestamp, Verdict, VerdictState};
use store::View;

use crate::evidence::{Evidence, Reports};
use crate::{frontend, gap, outage};

/// The time after an update in which a verdict with too little evidence may get more.
const OBSERVATION_TIME: Duration = Duration::from_secs(30 * 60);
/// The probes of each path that the old version gets before an update replaces tasks, and the new one before its result.
const PROBES_MIN: usize = 10;
/// The longest wait for those of the new version, from the start of its first task.
const PROBES_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for those of the old version.
const BASELINE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time after a planned gap for which errors are collected.
const TIME_AFTER_GAP: Duration = Duration::from_secs(5);
/// The responses of the old version, without any of the new one beside it, that show that clients keep their connections.
const KEPT_RESPONSES_MIN: usize = 16;

/// Returns the verdict that needs evidence: a stored one, or a new one for an update that has started.
pub(crate) fn observed(view: &View, service: &Service, now: Timestamp) -> Option<Verdict> {
    let status = service.update_status.as_ref();
    let stored = service.request_check.of_version(service.spec_version).copied();
    if orchestrator::may_get_verdict(view, service) && service.current_verdict().is_none() {
        let target = service.revisions.before_update().map(|target| target.version);
        let baseline = target.filter(|version| *version != service.spec_version);
        let latest = view.latest_revision(service.id).map_or(1, |revision| revision.id.number);
        return Some(Verdict {
            started_at: status?.started_at?,
            revision: service.revisions.active.unwrap_or(latest),
            version: service.spec_version,
            baseline: baseline.or(stored.map(|verdict| verdict.baseline)).unwrap_or_default(),
            ..Verdict::default()
        });
    }
    stored.filter(|verdict| {
        let end = service.current_verdict().and(status).and_then(|status| status.completed_at);
        let end = end.unwrap_or(verdict.started_at);
        if !service.spec.has_proxied_requests() {
            return verdict.state.is_pending() || verdict.is_failing;
        }
        verdict.is_failing
            || match verdict.state {
                VerdictState::Collecting | VerdictState::Due | VerdictState::Worse => true,
                VerdictState::TooLittleEvidence => {
                    now < end.plus(OBSERVATION_TIME) && !has_moved_task(view, service, end)
                }
                // Later errors have other causes, and nodes report them.
                VerdictState::Passed => false,
            }
    })
}

/// Returns `true` if the cluster has stopped a task of the stack after this time, as for a drain.
fn has_moved_task(view: &View, service: &Service, since: Timestamp) -> bool {
    let stack = service.spec.stack().into_iter().flat_map(|stack| view.services_of_stack(stack));
    let mut tasks = stack.flat_map(|other| view.tasks_of_service(other.id));
    tasks.any(|task| {
        task.is_stopped_for(StopCause::Cluster) && !task.has_ended_by_itself() && task.meta.updated_at > since
    })
}

/// Returns the verdict to store, if it differs in more than its counts. The reports have to be later than the view.
pub(crate) fn decide(
    view: &View,
    service: &Service,
    verdict: Verdict,
    reports: &Reports,
    now: Timestamp,
) -> Option<Verdict> {
    let by_own_responses = || compare_versions(view, service, verdict, reports, now);
    if service.spec.has_proxied_requests() || !verdict.state.is_pending() {
        return by_own_responses();
    }
    let has_own_responses = service.spec.is_proxied()
        && [verdict.baseline, verdict.version]
            .into_iter()
            .any(|version| reports.has_responses(service, version));
    let frontends = orchestrator::http_frontends(view, service);
    let has_frontend_responses = frontends.iter().any(|it| reports.has_responses(it, it.spec_version));
    let by_frontends = || frontend::decide(view, service, verdict, reports, now);
    match (has_own_responses, has_frontend_responses) {
        (true, false) => by_own_responses(),
        (true, true) => {
            by_own_responses().filter(|next| next.state == VerdictState::Worse).or_else(by_frontends)
        }
        // Its ports carry another protocol, or have no clients.
        (false, false)
            if !orchestrator::needs_verdict(view, service) && service.current_verdict().is_none() =>
        {
            None
        }
        (false, _) => by_frontends(),
    }
}

/// Like [`decide`], from the responses of the service itself.
fn compare_versions(
    view: &View,
    service: &Service,
    verdict: Verdict,
    reports: &Reports,
    now: Timestamp,
) -> Option<Verdict> {
    let mut evidence = Evidence::merge(reports, view, service, &verdict);
    if !service.request_check.verdicts.contains(&verdict) {
        let answered = evidence.probes.old.iter().filter(|probe| probe.at >= verdict.started_at).count();
        let is_ready = answered >= needed_probes(service) || now >= verdict.started_at.plus(BASELINE_TIMEOUT);
        return is_ready.then_some(verdict);
    }
    let gap_end = gap::end(view, service, now).unwrap_or_default();
    let has_errors_in_gap =
        now < gap_end.plus(TIME_AFTER_GAP) && evidence.requests.new.iter().any(|sample| sample.is_error);
    evidence.requests.new.retain(|sample| sample.at >= gap_end);
    let tests = [&evidence.requests, &evidence.probes];
    let (results, failing) = (tests.map(|it| it.compare()), tests.map(|it| it.is_failing(now)));
    let has_recovered = failing == [Some(false); 2] && !reports.is_incomplete;
    let mut next = Verdict {
        is_failing: failing.contains(&Some(true)) || (verdict.is_failing && !has_recovered),
        ..verdict
    };
    let outage = has_outage(view, service, &verdict, &evidence, now);
    let is_monitored = orchestrator::needs_verdict(view, service)
        && (verdict.state == VerdictState::Collecting
            || has_errors_in_gap && orchestrator::enforces_verdict(view, service)
            || outage.is_none()
            || awaits_probes(view, service, &verdict, &evidence, now));
    if verdict.state.is_pending() || verdict.state == VerdictState::TooLittleEvidence {
        if results.contains(&VerdictState::Worse)
            || outage == Some(true)
            || fails_all_probes(service, &verdict, &evidence)
            || evidence.shares_files && verdict.state == VerdictState::Due && has_failing_path(&evidence)
        {
            next.state = VerdictState::Worse;
            next.is_failing = !has_recovered;
            next.fails_update = verdict.state.is_pending() && orchestrator::enforces_verdict(view, service);
        } else if !is_monitored && !reports.is_incomplete {
            let has_passed = results.contains(&VerdictState::Passed) && !next.is_failing;
            next.state = if has_passed { VerdictState::Passed } else { VerdictState::TooLittleEvidence };
        }
    }
    // The counts remain those that have led to the result, or that show the errors.
    let has_news = next.state != verdict.state || next.is_failing;
    (next != verdict).then_some(if has_news {
        Verdict { new: evidence.new, old: evidence.old, ..next }
    } else {
        next
    })
}

/// Returns whether a due verdict has to be `worse` for an [outage], or `None` while that needs more time.
fn has_outage(
    view: &View,
    service: &Service,
    verdict: &Verdict,
    evidence: &Evidence,
    now: Timestamp,
) -> Option<bool> {
    if verdict.state != VerdictState::Due || !orchestrator::enforces_verdict(view, service) {
        return Some(false);
    }
    let requests = &evidence.requests;
    let start = task_starts(view, service)
        .chain(gap::end(view, service, now))
        .chain(gap::of_kept_connections(view, service, now))
        .fold(verdict.started_at, Timestamp::max);
    if has_lasting_errors(view, service, evidence, start, now)? {
        return Some(true);
    }
    outage::is_silent(
        outage::baseline(&requests.old),
        &requests.new,
        evidence.open_requests,
        now.duration_since(start),
    )
}

/// Like [`has_outage`], from the responses alone. `start` is the time from which the new version has to succeed.
fn has_lasting_errors(
    view: &View,
    service: &Service,
    evidence: &Evidence,
    start: Timestamp,
    now: Timestamp,
) -> Option<bool> {
    let requests = &evidence.requests;
    // On a plain TCP port, clients that keep their connections reach the new version only once the old one has stopped.
    // The orchestrator then asks for another verdict.
    let old_responses = requests.old.iter().filter(|sample| sample.at >= start).count();
    if !service.spec.has_proxied_requests() && requests.new.is_empty() && old_responses >= KEPT_RESPONSES_MIN
    {
        return Some(false);
    }
    let is_worse = |before| Some(outage::judge(before, requests, start, now)? == VerdictState::Worse);
    if let Some(before) = frontend::earlier_baseline(view, service, gap::written_at(view, service)) {
        return is_worse(before);
    }
    // The cause may be elsewhere if the old version has failed too, or if the new one has worked.
    let before = outage::baseline(&requests.old);
    let has_worked = requests.new.iter().any(|sample| !sample.is_error)
        || evidence.probes.compare() == VerdictState::Passed;
    let was_healthy =
        outage::is_healthy(before) && requests.old.last().is_some_and(|sample| !sample.is_error);
    Some(was_healthy && is_worse(before)? && !has_worked)
}

/// Returns `true` if the baseline is lost, but its version has passed, and the new one fails every probe.
fn fails_all_probes(service: &Service, verdict: &Verdict, evidence: &Evidence) -> bool {
    let (old, new) = (&evidence.probes.old, &evidence.probes.new);
    let earlier = service.request_check.of_version(verdict.baseline);
    earlier.is_some_and(|it| it.state == VerdictState::Passed && !it.is_failing)
        && old.len() < PROBES_MIN
        && old.iter().all(|probe| !probe.is_error)
        && new.len() >= PROBES_MIN
        && new.iter().all(|probe| probe.is_error)
}

/// Returns `true` if all of several probes of a path have failed. New project files leave no baseline to compare them with.
fn has_failing_path(evidence: &Evidence) -> bool {
    let probes = &evidence.probes.new;
    let paths: BTreeSet<u32> = probes.iter().map(|probe| probe.source).collect();
    paths.into_iter().any(|path| {
        let mut own = probes.iter().filter(|probe| probe.source == path);
        own.clone().count() >= PROBES_MIN / 2 && own.all(|probe| probe.is_error)
    })
}

/// Returns `true` while the new version has answered too few probes, and more can be expected.
fn awaits_probes(
    view: &View,
    service: &Service,
    verdict: &Verdict,
    evidence: &Evidence,
    now: Timestamp,
) -> bool {
    evidence.probes.new.len() < needed_probes(service)
        && task_starts(view, service)
            .min()
            .is_some_and(|start| now < start.max(verdict.started_at).plus(PROBES_TIMEOUT))
}

/// Returns the number of probes that each version has to answer. Proxies send none to a plain TCP port.
fn needed_probes(service: &Service) -> usize {
    let paths = service.spec.labels.extensions().update_probes.len();
    if service.spec.has_proxied_requests() { PROBES_MIN * paths } else { 0 }
}

/// Returns the times at which the tasks of the current version have started.
fn task_starts<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = Timestamp> + 'a {
    let tasks = view.tasks_of_service(service.id).filter(|task| task.spec_version == service.spec_version);
    tasks.filter(|task| task.status.state >= TaskState::Running).map(|task| orchestrator::running_since(task))
}

#[cfg(test)]
mod tests;
