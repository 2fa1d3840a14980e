//! Selects the archived logs to delete. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::Time;
use engine_json::extension::ArchivedLog;
use model::TaskId;

/// The default size of the archive: a share of the disk, up to a maximum.
const DISK_PERCENT_DEFAULT: u64 = 5;
const SIZE_BYTES_DEFAULT_MAX: u64 = 2 << 30;
/// The size to which the archive shrinks while disk space is low. Deleting the rest would hardly help.
const LOW_DISK_BYTES: u64 = 16 << 20;
/// The number of logs on a node.
const LOGS_MAX: u64 = 5000;
/// The number of logs of a service, separately for failed tasks and for others.
const SERIES_LOGS_MAX: usize = 100;
/// The newest logs of such a series are not thinned out.
const SERIES_NEWEST: usize = 50;

/// The settings of the log archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRetention {
    /// The time for which a log is kept after its task has ended.
    pub age_max: Duration,
    /// The size of all logs; `None` for a share of the disk.
    pub size_bytes_max: Option<u64>,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self { age_max: Duration::from_secs(7 * 24 * 3600), size_bytes_max: None }
    }
}

/// A log in the archive.
#[derive(Debug)]
pub(super) struct Entry {
    pub log: ArchivedLog,
    pub size_bytes: u64,
}

pub(super) type Entries = BTreeMap<TaskId, Entry>;
/// The logs of a service's failed tasks, or of its other ones, oldest first.
type Series<'a> = Vec<(TaskId, &'a Entry)>;

/// How much free space the disk has.
#[derive(Debug, Clone, Copy)]
pub(super) enum DiskState {
    Normal,
    Low,
    Pressure,
}

impl LogRetention {
    pub(super) fn is_expired(&self, log: &ArchivedLog, now: Time) -> bool {
        now.since(log.ended_at) >= self.age_max
    }

    /// Returns the size to which a single log is cut.
    pub(super) fn log_bytes_max(&self, disk_bytes: u64) -> u64 {
        self.bytes_max(disk_bytes) / 4
    }

    fn bytes_max(&self, disk_bytes: u64) -> u64 {
        self.size_bytes_max.unwrap_or(match disk_bytes {
            0 => SIZE_BYTES_DEFAULT_MAX,
            _ => SIZE_BYTES_DEFAULT_MAX.min(disk_bytes / 100 * DISK_PERCENT_DEFAULT),
        })
    }

    /// Returns the logs to delete. While space is low, each call halves the archive.
    pub(super) fn evictions(
        &self,
        entries: &Entries,
        disk_bytes: u64,
        state: DiskState,
        now: Time,
    ) -> Vec<TaskId> {
        let mut evicted = Vec::new();
        let mut groups: BTreeMap<(&str, bool), Series<'_>> = BTreeMap::new();
        for (task, entry) in entries {
            match self.is_expired(&entry.log, now) {
                true => evicted.push(*task),
                false => {
                    groups.entry((&entry.log.service, entry.log.failed)).or_default().push((*task, entry))
                }
            }
        }
        let mut groups: Vec<Series<'_>> = groups.into_values().collect();
        for series in &mut groups {
            series.sort_by_key(|(_, entry)| entry.log.ended_at);
            evicted.extend(thin_out(series));
        }
        let available = match state {
            DiskState::Normal => u64::MAX,
            DiskState::Low => {
                LOW_DISK_BYTES.max(entries.values().map(|entry| entry.size_bytes).sum::<u64>() / 2)
            }
            DiskState::Pressure => 0,
        };
        evicted
            .extend(shrink(&mut groups, self.bytes_max(disk_bytes).min(available), |entry| entry.size_bytes));
        evicted.extend(shrink(&mut groups, LOGS_MAX, |_| 1));
        evicted
    }
}

/// Removes the logs whose neighbours are closest in time. A crash loop thus loses its repetitions, rather than its
/// beginning or the single crash of the day before.
fn thin_out(series: &mut Series<'_>) -> Vec<TaskId> {
    let mut evicted = Vec::new();
    while series.len() > SERIES_LOGS_MAX {
        let gap = |index: &usize| series[index + 1].1.log.ended_at.since(series[index - 1].1.log.ended_at);
        let densest = (1..series.len() - SERIES_NEWEST).min_by_key(gap).unwrap_or(0);
        evicted.push(series.remove(densest).0);
    }
    evicted
}

/// Removes the oldest log of the series with the highest cost, until the total is within a limit (max-min fairness).
fn shrink(groups: &mut [Series<'_>], limit: u64, cost: fn(&Entry) -> u64) -> Vec<TaskId> {
    let mut costs: Vec<u64> =
        groups.iter().map(|series| series.iter().map(|(_, entry)| cost(entry)).sum()).collect();
    let mut evicted = Vec::new();
    while costs.iter().sum::<u64>() > limit {
        let rank = |index: &usize| {
            (costs[*index], Reverse(groups[*index].first().map(|(_, entry)| entry.log.ended_at)))
        };
        let Some(largest) = (0..groups.len()).max_by_key(rank) else { break };
        let (task, entry) = groups[largest].remove(0);
        costs[largest] -= cost(entry);
        evicted.push(task);
    }
    evicted
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 3600;
    /// A disk whose archive has 100 MiB.
    const DISK_BYTES: u64 = 2000 << 20;

    fn time(second: i64) -> Time {
        Time::from_nanoseconds(second * 1_000_000_000)
    }

    /// Returns an entry whose id is its time. `!` after the service marks a failure.
    fn entry(service: &str, second: i64, size_bytes: u64) -> (TaskId, Entry) {
        let (failed, service) = (service.ends_with('!'), service.trim_end_matches('!').to_owned());
        let log = ArchivedLog { service, failed, ended_at: time(second), ..ArchivedLog::default() };
        (TaskId::from_bits(second as u128), Entry { log, size_bytes })
    }

    fn evictions(entries: &Entries, state: DiskState, now: i64) -> Vec<TaskId> {
        LogRetention::default().evictions(entries, DISK_BYTES, state, time(now))
    }

    #[test]
    fn logs_are_evicted_by_age_size_and_free_space() {
        use DiskState::{Low, Normal, Pressure};
        for (logs, state, now, expected) in [
            ([("a", 1), ("a", 1), ("b", 98)], Normal, 7 * DAY, vec![]),
            ([("a!", 1), ("a", 1), ("b", 1)], Normal, 7 * DAY + 2, vec![1, 2]),
            ([("a", 40), ("b", 35), ("b", 35)], Normal, 9, vec![2]),
            ([("a!", 40), ("a", 35), ("a", 35)], Normal, 9, vec![2]),
            ([("b", 40), ("a", 40), ("c", 40)], Normal, 9, vec![1]),
            ([("a", 1), ("b", 30), ("b", 20)], Low, 9, vec![2]),
            ([("a", 1), ("b", 5), ("b", 5)], Low, 9, vec![]),
            ([("a", 1), ("b", 5), ("b", 5)], Pressure, 9, vec![2, 3, 1]),
        ] {
            let entries =
                (1..).zip(logs).map(|(second, (service, mib))| entry(service, second, mib << 20)).collect();

            let evicted: Vec<u128> = evictions(&entries, state, now).into_iter().map(TaskId::bits).collect();

            assert_eq!(evicted, expected, "{logs:?} {state:?}");
        }
    }

    #[test]
    fn size_is_capped_on_a_large_disk_unless_it_is_configured() {
        let entries: Entries = (1..=10).map(|second| entry("web", second, 512 << 20)).collect();
        for (size_bytes_max, disk_bytes, kept_count) in [
            (None, 1 << 40, 4),
            (None, 0, 4),
            (None, 25 << 30, 2),
            (Some(4 << 30), 25 << 30, 8),
            (Some(0), 1 << 40, 0),
        ] {
            let retention = LogRetention { size_bytes_max, ..LogRetention::default() };

            let evicted = retention.evictions(&entries, disk_bytes, DiskState::Normal, time(DAY));

            assert_eq!(entries.len() - evicted.len(), kept_count, "{retention:?} {disk_bytes}");
        }
    }

    #[test]
    fn archive_has_room_for_four_logs_of_the_largest_size() {
        let (retention, disk_bytes) = (LogRetention::default(), 25 << 30);
        let size_bytes = retention.log_bytes_max(disk_bytes);
        let entries: Entries = (1..=5).map(|second| entry("web", second, size_bytes)).collect();

        let evicted = retention.evictions(&entries, disk_bytes, DiskState::Normal, time(DAY));

        assert_eq!(evicted.len(), 1);
    }

    #[test]
    fn crash_loop_displaces_only_its_own_repetitions() {
        let mut entries = Entries::from([
            entry("db!", 1, 9),
            entry("web", 2, 9),
            entry("web!", 3, 9),
            entry("web!", 3600, 9),
        ]);

        for second in DAY..DAY + 1000 {
            entries.extend([entry("web!", second, 9)]);
            for task in evictions(&entries, DiskState::Normal, second) {
                entries.remove(&task);
            }
        }

        assert_eq!(entries.len(), 2 + SERIES_LOGS_MAX);
        for second in [1, 2, 3, 3600, DAY].into_iter().chain(DAY + 950..DAY + 1000) {
            assert!(entries.contains_key(&TaskId::from_bits(second as u128)), "{second}");
        }
    }

    #[test]
    fn number_of_logs_on_a_node_is_limited() {
        let entries = (1..=5002).map(|second| entry(&second.to_string(), second, 1)).collect();

        assert_eq!(evictions(&entries, DiskState::Normal, DAY), [1, 2].map(TaskId::from_bits));
    }
}
