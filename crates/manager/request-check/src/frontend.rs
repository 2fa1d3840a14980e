//! The verdict of a service that visitors reach through others, such as an application behind nginx, or its database.
//!
//! The responses of a frontend do not say which version has served them, and fail during a planned gap. So only errors count
//! that outlast the start of the last replica.

use std::sync::Arc;
use std::time::Duration;

use model::{RequestCounts, Service, Timestamp, Verdict, VerdictState};
use store::View;

use crate::comparison::{Sample, Samples, error_count, last};
use crate::evidence::Reports;

/// The time for the new replicas to warm up, and for frontends to connect again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of responses before the update with which it is compared. Earlier ones may be those of another update.
const BASELINE_COUNT: usize = 16;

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
        return Some(Verdict { old: counts(last(&samples, BASELINE_COUNT)), ..verdict });
    }
    let unknown = Verdict { state: VerdictState::TooLittleEvidence, ..verdict };
    if !orchestrator::needs_verdict(view, service) {
        return Some(unknown);
    }
    if verdict.state != VerdictState::Due || reports.is_incomplete {
        return None;
    }
    let Some(start) = last_start(view, service, &frontends) else { return Some(unknown) };
    // Only the later half of the time counts, so that the update ends soon after the errors.
    let uptime = now.duration_since(start);
    let (old, new) = samples.into_iter().partition(|sample| sample.at < start.plus(uptime / 2));
    let samples = Samples { old, new, ..Samples::default() };
    let result = samples.compare_with_counts(verdict.old);
    if matches!(result, None | Some(VerdictState::Worse)) && uptime < RECOVERY_TIMEOUT {
        return None;
    }
    let state = result.unwrap_or(VerdictState::TooLittleEvidence);
    Some(Verdict { state, fails_update: state == VerdictState::Worse, new: counts(&samples.new), ..verdict })
}

/// Returns the time at which the last replica of the service has started, or of another update that concerns its frontends.
/// Returns `None` if such an update explains their errors: it has no replica, or still waits, perhaps with a new password.
fn last_start(view: &View, service: &Service, frontends: &[&Arc<Service>]) -> Option<Timestamp> {
    let mut latest = None;
    for other in view.services_of_stack(service.spec.stack()?) {
        let is_used = frontends
            .iter()
            .any(|frontend| frontend.id == other.id || frontend.spec.depends_on(&other.spec.name));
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

fn counts(samples: &[Sample]) -> RequestCounts {
    RequestCounts { requests: samples.len() as u64, errors: error_count(samples) as u64 }
}
