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
    // Only the later half of the time counts, so that the update ends soon after the errors.
    let uptime = now.duration_since(start);
    let (early, late): (Vec<Sample>, _) =
        samples.new.iter().partition(|sample| sample.at < start.plus(uptime / 2));
    let later_half = Samples { old: [&samples.old[..], &early].concat(), new: late, ..Samples::default() };
    let was_healthy = before.requests >= RESPONSES_MIN as u64 && before.errors == 0;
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
    let has_never_worked = is_failing && new.len() >= RESPONSES_MIN && error_count(&new) == new.len();
    Some(if has_never_worked { VerdictState::Worse } else { VerdictState::TooLittleEvidence })
}

/// Returns the counts of the last responses before an update.
pub(crate) fn baseline(before: &[Sample]) -> RequestCounts {
    counts(last(before, BASELINE_COUNT))
}

pub(crate) fn counts(samples: &[Sample]) -> RequestCounts {
    RequestCounts { requests: samples.len() as u64, errors: error_count(samples) as u64 }
}
