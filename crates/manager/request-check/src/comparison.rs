//! The statistical test: whether a new version has clearly more errors than the old one.
//!
//! Each response of the new version is a trial against the error rate that the old one had nearest in time. The shares of
//! the versions therefore do not matter, and an outage that affects both is no evidence. The likelihood ratios of the trials
//! add up as in a CUSUM test.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{RequestCounts, Timestamp, VerdictState};

/// The logarithm of the likelihood ratio that proves more errors: about 5,000 to 1.
const THRESHOLD: f64 = 8.5;
/// The same for an error rate that has risen since the start of a version. It is low, since a doubt must fail no update.
const RISE_THRESHOLD: f64 = 2.5;
/// The hypotheses: the shares of the otherwise successful requests that a bad version fails.
const FAILING_SHARES: [f64; 3] = [0.1, 0.5, 0.95];
/// The tolerated odds of an error, as a multiple of those of the old version.
const TOLERATED_ODDS: f64 = 3.0;
const TOLERATED_RATE_MIN: f64 = 0.01;
/// The numbers of responses of the old version, before and after a trial, that may show an outage.
const NEIGHBOUR_COUNTS: [usize; 2] = [1, 8];
const ERRORS_MIN: usize = 5;
/// The same if the versions have never served at the same time. An outage may have begun between their responses, which is
/// the more likely the fewer requests there are.
const SEQUENTIAL_ERRORS_MIN: usize = 8;
const BASELINE_MIN: usize = 5;
const SUCCESSES_MIN: usize = 10;
/// The number and the age of the responses that show whether requests fail at present.
const RECENT_COUNT: usize = 64;
const RECENT_AGE: Duration = Duration::from_secs(5 * 60);
/// So many errors in a row are reported without a comparison.
const CONSECUTIVE_ERRORS: usize = 20;

/// A response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub at: Timestamp,
    /// The hash of the client and the path.
    pub source: u32,
    pub is_error: bool,
}

/// The responses of both versions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    pub old: Vec<Sample>,
    pub new: Vec<Sample>,
    /// Nodes have dropped earlier samples of the old version, which may have shown an outage.
    pub complete_since: Timestamp,
}

#[derive(Clone, Copy)]
struct Trial {
    is_error: bool,
    tolerated_rate: f64,
    /// The number of earlier responses of the old version.
    position: usize,
}

impl Samples {
    /// Returns the result if the update ended now.
    pub fn compare(&self) -> VerdictState {
        let (old, new) = self.without_repetitions(self.old.iter());
        let errors = error_count(&new);
        let tolerated_errors = 1.0 + new.len() as f64 * tolerated(error_rate(&old));
        if is_worse(&old, &new, self.complete_since) {
            VerdictState::Worse
        } else if new.len() - errors >= SUCCESSES_MIN && errors as f64 <= tolerated_errors {
            VerdictState::Passed
        } else {
            VerdictState::TooLittleEvidence
        }
    }

    /// Returns whether requests to the new version fail at present, whatever the cause. `None` between both answers, so
    /// that they do not alternate.
    pub fn is_failing(&self, now: Timestamp) -> Option<bool> {
        let (old, new) = self.without_repetitions(self.old.iter().chain(&self.new));
        let latest = recent(&new, RECENT_COUNT, now);
        let last_errors = error_count(recent(&self.new, CONSECUTIVE_ERRORS, now));
        let tolerated_rate = tolerated(if old.is_empty() { 0.0 } else { estimated_rate(&old) });
        let trials: Vec<_> =
            latest.iter().map(|it| Trial { is_error: it.is_error, tolerated_rate, position: 0 }).collect();
        let has_never_worked = last_errors >= ERRORS_MIN && last_errors == self.new.len();
        // This test is repeated much more often than that of an update.
        if has_never_worked
            || last_errors == CONSECUTIVE_ERRORS
            || proof_length(&trials, 2.0 * THRESHOLD).is_some()
        {
            return Some(true);
        }
        (last_errors < CONSECUTIVE_ERRORS / 2 && error_rate(latest) <= tolerated_rate).then_some(false)
    }

    /// Compares the new responses with the error rate before an update. Returns `None` if they have more errors, but that is
    /// not proven, or the errors have ended.
    pub fn compare_with_counts(&self, before: RequestCounts) -> Option<VerdictState> {
        let (_, new) = self.without_repetitions(self.old.iter().chain(&self.new));
        let tolerated_rate = tolerated((before.errors as f64 + 0.5) / (before.requests as f64 + 1.0));
        if before.requests < BASELINE_MIN as u64 || new.is_empty() {
            return Some(VerdictState::TooLittleEvidence);
        }
        if error_rate(&new) <= tolerated_rate {
            let has_passed = new.len() - error_count(&new) >= SUCCESSES_MIN;
            return Some(if has_passed { VerdictState::Passed } else { VerdictState::TooLittleEvidence });
        }
        let trial = |sample: &Sample| Trial { is_error: sample.is_error, tolerated_rate, position: 0 };
        let trials: Vec<Trial> = new.iter().map(trial).collect();
        let is_lasting = error_rate(last(&new, CONSECUTIVE_ERRORS)) > tolerated_rate;
        (is_lasting && proof_length(&trials, THRESHOLD).is_some()).then_some(VerdictState::Worse)
    }

    /// Keeps one error per version of each source that has no success among `known`: such a client may repeat a request
    /// that has never worked.
    pub fn without_repetitions<'a>(
        &self,
        known: impl Iterator<Item = &'a Sample>,
    ) -> (Vec<Sample>, Vec<Sample>) {
        let working: BTreeSet<u32> = known.filter(|it| !it.is_error).map(|it| it.source).collect();
        let filter = |samples: &[Sample]| -> Vec<Sample> {
            let mut seen = BTreeSet::new();
            let counts = |it: &Sample| !it.is_error || working.contains(&it.source) || seen.insert(it.source);
            samples.iter().copied().filter(counts).collect()
        };
        (filter(&self.old), filter(&self.new))
    }
}

fn is_worse(old: &[Sample], new: &[Sample], complete_since: Timestamp) -> bool {
    let has_overlap = old.last().zip(new.first()).is_some_and(|(old, new)| new.at < old.at);
    let errors_min = if has_overlap { ERRORS_MIN } else { SEQUENTIAL_ERRORS_MIN };
    if old.len() < BASELINE_MIN || error_count(new) < errors_min {
        return false;
    }
    let usual_rate = estimated_rate(old);
    let trial = |sample: &Sample| {
        let position = old.partition_point(|it| it.at <= sample.at);
        let (before, after) = old.split_at(position);
        let rates = NEIGHBOUR_COUNTS
            .map(|count| error_rate(last(before, count)).max(error_rate(&after[..count.min(after.len())])));
        let tolerated_rate = tolerated(rates.into_iter().fold(usual_rate, f64::max));
        Trial { is_error: sample.is_error, tolerated_rate, position }
    };
    let first = new.partition_point(|it| it.at < complete_since);
    let mut trials: Vec<Trial> = new[first..].iter().map(trial).collect();
    let Some(length) = proof_length(&trials, THRESHOLD) else { return false };
    if !has_risen(&new[..first + length]) {
        return true;
    }
    // The version has worked at first, so that the cause may be elsewhere. Only responses that alternate with those of
    // the old version rule that out.
    trials.retain(|trial| trial.position < old.len());
    trials.dedup_by_key(|trial| trial.position);
    proof_length(&trials, THRESHOLD).is_some()
}

/// Returns the number of trials after which a hypothesis first reaches the threshold.
fn proof_length(trials: &[Trial], threshold: f64) -> Option<usize> {
    let ends = FAILING_SHARES.into_iter().filter_map(|share| {
        let (mut score, mut errors) = (0.0_f64, 0);
        trials.iter().position(|trial| {
            let rate = trial.tolerated_rate;
            let ratio = if trial.is_error { 1.0 + share * (1.0 - rate) / rate } else { 1.0 - share };
            score = (score + ratio.ln()).max(0.0);
            errors = if score > 0.0 { errors + usize::from(trial.is_error) } else { 0 };
            score >= threshold && errors >= ERRORS_MIN
        })
    });
    ends.min().map(|index| index + 1)
}

/// Returns `true` if a low and then a high error rate explain the samples better than a constant one.
fn has_risen(samples: &[Sample]) -> bool {
    let likelihood = |errors: usize, count: usize| -> f64 {
        let parts = [errors, count - errors].into_iter().filter(|part| *part > 0);
        parts.map(|part| part as f64 * (part as f64 / count as f64).ln()).sum()
    };
    let (count, errors, mut early) = (samples.len(), error_count(samples), 0);
    (1..count).any(|split| {
        early += usize::from(samples[split - 1].is_error);
        let separate = likelihood(early, split) + likelihood(errors - early, count - split);
        early * count < errors * split && separate - likelihood(errors, count) > RISE_THRESHOLD
    })
}

fn tolerated(rate: f64) -> f64 {
    (TOLERATED_ODDS * rate / (TOLERATED_ODDS * rate + 1.0 - rate)).max(TOLERATED_RATE_MIN)
}

/// Returns an error rate that is not 0 merely because there are few samples.
fn estimated_rate(samples: &[Sample]) -> f64 {
    (error_count(samples) as f64 + 0.5) / (samples.len() as f64 + 1.0)
}

fn error_rate(samples: &[Sample]) -> f64 {
    error_count(samples) as f64 / samples.len().max(1) as f64
}

pub(crate) fn error_count(samples: &[Sample]) -> usize {
    samples.iter().filter(|sample| sample.is_error).count()
}

fn recent(samples: &[Sample], count: usize, now: Timestamp) -> &[Sample] {
    last(&samples[samples.partition_point(|it| it.at.plus(RECENT_AGE) < now)..], count)
}

pub(crate) fn last(samples: &[Sample], count: usize) -> &[Sample] {
    &samples[samples.len().saturating_sub(count)..]
}

#[cfg(test)]
mod tests;
