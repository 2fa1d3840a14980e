//! Whether an update has left visitors with errors that they did not get before it.
//!
//! This is the last test of every update. It needs no responses of two versions side by side, and waits for further
//! requests as long as they fail, so that a few visitors are enough.

use std::time::Duration;

use model::{RequestCounts, Timestamp, VerdictState};

use crate::comparison::{Sample, Samples, error_count, last};

/// The time for new replicas to warm up, and for frontends to connect again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for further requests.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest wait for the first success while requests are open. It leaves time for a slow start, and for long polls.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(90);
/// The number of responses before the update with which it is compared. Earlier ones may be those of another update.
const BASELINE_COUNT: usize = 16;
/// The number of successes before the update, and of errors without any success after it, that show an outage.
const RESPONSES_MIN: usize = 3;

/// Returns the result, or `None` while it needs more time. `start` is that of the last new replica.
pub(crate) fn judge(
    before: RequestCounts,
    samples: &Samples,
    start: Timestamp,
    now: Timestamp,
) -> Option<VerdictState> {
    let uptime = now.duration_since(start);
    if samples.new.is_empty() && uptime < first_request_timeout(&samples.old, start) {
        return None;
    }
    // Only the later half of the time counts, so that the update ends soon after the errors.
    let (early, late): (Vec<Sample>, _) =
        samples.new.iter().partition(|sample| sample.at < start.plus(uptime / 2));
    let later_half = Samples { old: [&samples.old[..], &early].concat(), new: late, ..Samples::default() };
    let was_healthy = is_healthy(before);
    let (_, new) = samples.without_repetitions(samples.old.iter());
    let is_failing = was_healthy && new.last().is_some_and(|sample| sample.is_error);
    let result = later_half.compare_with_counts(before);
    let is_clear = match result {
        Some(VerdictState::Worse) => uptime >= RECOVERY_TIMEOUT,
        Some(_) => !is_failing,
        None => false,
    };
    if is_clear {
        return result;
    }
    let timeout = if was_healthy { EVIDENCE_TIMEOUT } else { RECOVERY_TIMEOUT };
    if uptime < timeout {
        return None;
    }
    let has_never_worked = is_failing
        && !later_half.new.is_empty()
        && new.len() >= RESPONSES_MIN
        && error_count(&new) == new.len();
    Some(if has_never_worked { VerdictState::Worse } else { VerdictState::TooLittleEvidence })
}

/// Returns whether the new version hangs: several requests have stayed open, and none of the samples in `new` is a success.
/// Returns `None` while it may still answer.
pub(crate) fn is_silent(
    before: RequestCounts,
    new: &[Sample],
    open_requests: u64,
    uptime: Duration,
) -> Option<bool> {
    if open_requests == 0 || !is_healthy(before) || error_count(new) < new.len() {
        return Some(false);
    }
    (uptime >= SILENCE_TIMEOUT).then_some(open_requests >= RESPONSES_MIN as u64)
}

/// Returns the time after the start by which the next visitor is expected: one and a half of the usual intervals, unless visits
/// are rare or have ended. A visitor who has reached the old version instead restarts that wait.
fn first_request_timeout(before: &[Sample], start: Timestamp) -> Duration {
    let [.., first, _, _, latest] = before else { return Duration::ZERO };
    let three_intervals = latest.at.duration_since(first.at);
    if three_intervals.max(start.duration_since(latest.at)) > EVIDENCE_TIMEOUT {
        return Duration::ZERO;
    }
    (latest.at.duration_since(start) + three_intervals / 2).min(EVIDENCE_TIMEOUT)
}

/// Returns `true` if at most one in eight of several requests has failed.
pub(crate) fn is_healthy(counts: RequestCounts) -> bool {
    counts.requests >= RESPONSES_MIN as u64 && counts.errors * 8 <= counts.requests
}

/// Returns the counts of the last responses before an update.
pub(crate) fn baseline(before: &[Sample]) -> RequestCounts {
    counts(last(before, BASELINE_COUNT))
}

pub(crate) fn counts(samples: &[Sample]) -> RequestCounts {
    RequestCounts { requests: samples.len() as u64, errors: error_count(samples) as u64 }
}

#[cfg(test)]
mod tests {
    use model::VerdictState::{TooLittleEvidence, Worse};

    use super::*;

    #[test]
    fn few_visitors_are_awaited_and_only_lasting_errors_count() {
        let at = |seconds: i64| Timestamp(seconds * 1_000_000_000);
        let samples = |times: &[i64], is_error| {
            times.iter().map(|time| Sample { at: at(*time), source: 0, is_error }).collect()
        };
        let regular = [-50, -35, -20, -5];
        for (case, successes, errors, uptime, expected) in [
            ("a visitor is due", regular, &[][..], 5, None),
            ("the old version has got all", [-1, 1, 3, 5], &[], 6, None),
            ("it keeps getting all", [55, 57, 59, 61], &[], 61, Some(TooLittleEvidence)),
            ("nobody has come", regular, &[], 23, Some(TooLittleEvidence)),
            ("visits are rare", [-900, -600, -300, -5], &[], 5, Some(TooLittleEvidence)),
            ("visits have ended", [-950, -935, -920, -905], &[], 5, Some(TooLittleEvidence)),
            ("a first error", regular, &[10], 23, None),
            ("warming up", regular, &[1, 1, 1], 60, Some(TooLittleEvidence)),
            ("an outage", regular, &[10, 25, 40], 60, Some(Worse)),
        ] {
            let samples =
                Samples { old: samples(&successes, false), new: samples(errors, true), ..Samples::default() };
            let before = RequestCounts { requests: 16, errors: 1 };

            assert_eq!(judge(before, &samples, at(0), at(uptime)), expected, "{case}");
        }
    }
}
