//! Decides which retained volumes are removed.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::SystemTime;

use crate::{Retention, TaskRecord};

struct Candidate<'a> {
    name: &'a str,
    created: SystemTime,
    retention: Retention,
}

type Ranking = fn(&Candidate<'_>, &Candidate<'_>) -> Ordering;

/// Each ranking keeps one more volume of a slot and target. The tasks that follow a loss of data are newer, and
/// usually run for less time and write less, so that no number of them displaces the volume with that data.
const RANKINGS: [Ranking; 5] = [
    |a, b| a.retention.run_time.cmp(&b.retention.run_time),
    |a, b| a.retention.size_bytes.cmp(&b.retention.size_bytes),
    |a, b| b.created.cmp(&a.created),
    |a, b| a.created.cmp(&b.created),
    |a, b| a.retention.run_time.cmp(&b.retention.run_time),
];

/// Returns the retained volumes that have expired, or that no ranking keeps. All tasks of a job count as one slot.
pub(crate) fn select_removals(records: &[(String, TaskRecord)], now: SystemTime) -> Vec<String> {
    let mut removals = Vec::new();
    let mut groups: BTreeMap<_, Vec<Candidate<'_>>> = BTreeMap::new();
    for (name, TaskRecord { owner, retention, .. }) in records {
        let Some(retention) = *retention else { continue };
        if retention.expires <= now {
            removals.push(name.clone());
        } else {
            let key = (&owner.service, (!owner.is_job).then_some(&owner.slot), &owner.target);
            groups.entry(key).or_default().push(Candidate { name, created: owner.created, retention });
        }
    }
    for mut group in groups.into_values() {
        for ranking in RANKINGS {
            group.sort_by(|a, b| ranking(a, b).then(a.created.cmp(&b.created)));
            group.pop();
        }
        removals.extend(group.iter().map(|candidate| candidate.name.to_owned()));
    }
    removals
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::Owner;
    use crate::anonymous::tests::owner;

    #[test]
    fn crash_loops_and_jobs_are_bounded_and_do_not_displace_the_data() {
        // The position, run time and size of the volume with the data; the others have 10 and 10.
        for (data, slots, is_job, expected) in [
            ((0, 1, 1), 1, false, 5),
            ((20, 99, 1), 1, false, 5),
            ((20, 1, 99), 1, false, 5),
            ((49, 1, 1), 50, true, 5),
            ((20, 1, 1), 50, false, 50),
        ] {
            let (now, mut records) = (SystemTime::UNIX_EPOCH, Vec::new());

            for position in 0..50_u64 {
                let (_, seconds, size_bytes) = if position == data.0 { data } else { (position, 10, 10) };
                let mut record = TaskRecord::new(Owner { is_job, ..owner(position % slots, position) });
                let run_time = Duration::from_secs(seconds);
                record.retention = Some(Retention { expires: now + run_time, run_time, size_bytes });
                records.push((position.to_string(), record));
                let removals = select_removals(&records, now);
                records.retain(|(name, _)| !removals.contains(name));
            }

            assert_eq!(records.len(), expected, "{data:?}");
            assert!(records.iter().any(|(name, _)| *name == data.0.to_string()), "{data:?}");
        }
    }
}
