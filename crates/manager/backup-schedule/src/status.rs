//! The status of scheduled backups, as a warning, a report and metrics.

use std::time::Duration;

use engine_json::Time;
use problem::node_report::host::Backups;
use prometheus_text::{Encoder, MetricType};

/// The state of the manager of a host.
#[derive(Debug, Clone, Copy)]
pub enum ManagerState<'a> {
    Running,
    Locked,
    Failed { reason: &'a str },
}

/// The result of the last attempt.
#[derive(Debug, Clone)]
pub struct Status {
    interval: Duration,
    /// The time of the newest backup in the directory.
    pub(crate) newest: Option<Time>,
    /// The reason why the last attempt has failed, until one succeeds.
    pub(crate) error: Option<String>,
    /// The number of failures in a row.
    pub(crate) failures: u32,
}

impl Status {
    pub(crate) fn new(interval: Duration) -> Self {
        Self { interval, newest: None, error: None, failures: 0 }
    }

    /// Returns a warning for `info` while backups fail.
    pub fn warning(&self) -> Option<String> {
        let newest = self.newest.map(|time| format!(" (the newest backup is of {time})")).unwrap_or_default();
        Some(format!("scheduled backups fail: {}{newest}", self.error.as_ref()?))
    }

    /// Returns the status for the report of this node.
    pub fn report(&self) -> Backups {
        let Self { interval, newest, error, failures: _ } = self.clone();
        Backups {
            interval_seconds: interval.as_secs(),
            newest: newest.map(|time| time.nanoseconds() / 1_000_000),
            error,
        }
    }

    pub fn write_metrics(&self, encoder: &mut Encoder) {
        let newest = self.newest.map_or(0, |time| time.nanoseconds() / 1_000_000_000);
        for (name, help, value) in [
            (
                "drover_backup_last_success_timestamp_seconds",
                "The time of the newest scheduled backup, or 0 if none is known.",
                newest,
            ),
            (
                "drover_backup_interval_seconds",
                "The configured time between two backups.",
                self.interval.as_secs().cast_signed(),
            ),
            ("drover_backup_failing", "1 if the last attempt has failed.", self.error.is_some().into()),
        ] {
            encoder.single(name, MetricType::Gauge, help, value);
        }
    }
}
