//! The results of reconciliation and the history of repairs.

use std::time::SystemTime;

use crate::drift::{CheckResult, Subject};
use crate::{Difference, Error};

/// The maximum number of differences per subject that are logged and kept; an emptied table has thousands.
const LINES_MAX: usize = 20;

/// The differences found by one check.
#[derive(Debug, Default)]
pub struct ReconcileResult {
    pub differences: Vec<(Subject, Difference)>,
    /// Failed checks and repairs; the next check retries.
    pub failures: Vec<(Subject, Error)>,
}

/// The status of one subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub subject: Subject,
    /// The present differences.
    pub differences: Vec<Difference>,
    /// The repairs since the daemon started.
    pub history: RepairHistory,
}

/// The repairs of one subject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RepairHistory {
    /// The number of checks that found differences.
    pub repairs: u64,
    /// The number of failed checks and repairs.
    pub failures: u64,
    /// The time of the last difference.
    pub last_at: Option<SystemTime>,
    /// The last differences.
    pub last: Vec<String>,
}

impl Report {
    pub(crate) fn new(subject: Subject, history: RepairHistory) -> Report {
        Report { subject, differences: Vec::new(), history }
    }
}

impl ReconcileResult {
    pub(crate) fn add(&mut self, subject: Subject, check_result: CheckResult) {
        let CheckResult { is_checked: _, differences, repaired } = check_result;
        self.differences.extend(differences.into_iter().map(|difference| (subject.clone(), difference)));
        self.failures.extend(repaired.err().map(|error| (subject, error)));
    }
}

impl CheckResult {
    pub(crate) fn failed(error: Error) -> CheckResult {
        CheckResult { repaired: Err(error), ..CheckResult::default() }
    }

    pub(crate) fn has_findings(&self) -> bool {
        !self.differences.is_empty() || self.repaired.is_err()
    }
}

impl RepairHistory {
    /// Records and logs the result of a check.
    pub(crate) fn note(&mut self, subject: &Subject, check_result: &CheckResult, now: SystemTime) {
        let CheckResult { is_checked: _, differences, repaired } = check_result;
        let found: Vec<String> = differences.iter().take(LINES_MAX).map(ToString::to_string).collect();
        self.failures += u64::from(repaired.is_err());
        if !self.is_repeated(&found, repaired.is_err()) {
            log(subject, check_result);
        }
        if !differences.is_empty() {
            self.repairs += 1;
            self.last_at = Some(now);
            self.last = found;
        }
    }

    /// Returns whether a repair failed as before. Such failures are logged ever more rarely, or a link that is gone for
    /// good would fill the log.
    fn is_repeated(&self, found: &[String], has_failed: bool) -> bool {
        has_failed && (found.is_empty() || found == self.last) && !self.failures.is_power_of_two()
    }
}

fn log(subject: &Subject, CheckResult { is_checked: _, differences, repaired }: &CheckResult) {
    for difference in differences.iter().take(LINES_MAX) {
        tracing::warn!(of = %subject, %difference, "network state was changed by other software; repairing it");
    }
    if differences.len() > LINES_MAX {
        let more = differences.len() - LINES_MAX;
        tracing::warn!(of = %subject, more, "further network state was changed by other software; repairing it");
    }
    if let Err(error) = repaired {
        tracing::warn!(of = %subject, error = error as &dyn std::error::Error, "cannot reconcile a network; the next check retries");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_are_logged_ever_more_rarely() {
        let logged = |failures: u64, found: &str, has_failed: bool| {
            let history =
                RepairHistory { failures, last: vec!["gone".to_owned()], ..RepairHistory::default() };
            let found: Vec<String> = found.split_whitespace().map(str::to_owned).collect();
            !history.is_repeated(&found, has_failed)
        };

        let same: Vec<u64> = (1..=16).filter(|failures| logged(*failures, "gone", true)).collect();
        assert_eq!(same, [1, 2, 4, 8, 16]);
        assert!(logged(3, "another", true) && logged(3, "gone", false) && !logged(3, "", true));
    }
}
