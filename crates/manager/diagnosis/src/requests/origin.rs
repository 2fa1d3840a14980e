//! The revision with which requests began to fail.

use std::time::Duration;

use model::{RevisionId, Verdict, VerdictState};

use super::failures::Failures;
use crate::replicas::Replicas;

/// The time after a revision or its update in which a first failure is attributed to it.
pub(super) const ATTRIBUTION_TIME: Duration = Duration::from_secs(60);

/// Returns the number of the revision with which the failures began.
pub(super) fn revision(failures: &Failures<'_>) -> Option<u32> {
    let Replicas { view, service, .. } = failures.replicas;
    if crate::network::route::is_stopped(service) {
        return None;
    }
    let current = service.request_check.of_version(service.spec_version).filter(|it| it.is_failing);
    if let Some((current, first)) = current.zip(regression(&failures.replicas))
        && (first.state == VerdictState::Worse || first.version != current.version)
    {
        return Some(first.revision);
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
    match revision.map(|it| it.stack_number).filter(|it| *it != number).unwrap_or(0) {
        0 => format!("revision {number}"),
        of_stack => format!("revision {number} (revision {of_stack} of its stack)"),
    }
}

/// Returns the verdict of the update that has brought the errors, also if later updates have kept them.
pub(crate) fn regression<'a>(replicas: &Replicas<'a>) -> Option<&'a Verdict> {
    let check = &replicas.service.request_check;
    let current = check
        .of_version(replicas.service.spec_version)
        .filter(|it| it.is_failing || it.state == VerdictState::Worse)?;
    let earlier = std::iter::successors(Some(current), |it| {
        check.of_version(it.baseline).filter(|_| it.old.errors > 0)
    });
    let first = earlier.take(check.verdicts.len()).find(|it| has_baseline_answered(it));
    let first = first.filter(|it| it.version == current.version || it.state != VerdictState::Passed);
    first.or(Some(current).filter(|it| it.state == VerdictState::Worse))
}

pub(crate) fn has_baseline_answered(verdict: &Verdict) -> bool {
    verdict.old.errors.saturating_mul(20) < verdict.old.requests
}
