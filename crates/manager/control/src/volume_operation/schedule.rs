//! Which operations run, and which are removed. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{OperationOutcome, Timestamp, VolumeAction, VolumeOperation, VolumeOperationId};

/// The time for which an outcome stays if no user has got it, and otherwise for a second command that waits for it.
const RETENTION: Duration = Duration::from_secs(24 * 60 * 60);
const REPORTED_RETENTION: Duration = Duration::from_secs(60);

type Operations = Vec<Arc<VolumeOperation>>;

/// Returns the first unfinished operation of each batch.
pub(super) fn due(all: &[Arc<VolumeOperation>]) -> Operations {
    let mut batches = BTreeSet::new();
    all.iter()
        .filter(|operation| operation.outcome.is_none() && batches.insert(operation.batch))
        .cloned()
        .collect()
}

/// Returns the operations whose outcomes are no longer needed.
pub(super) fn expired(all: &[Arc<VolumeOperation>], now: Timestamp) -> Operations {
    let is_expired = |outcome: &OperationOutcome| {
        outcome.ended_at.plus(if outcome.is_reported { REPORTED_RETENTION } else { RETENTION }) < now
    };
    of_ended_batches(all, |operation| operation.outcome.as_ref().is_some_and(is_expired))
}

/// Returns the earlier operations whose outcomes no user has got, and which a command has repeated.
pub(super) fn unreported(all: &[Arc<VolumeOperation>], own: &[Arc<VolumeOperation>]) -> Operations {
    let names = BTreeSet::from_iter(own.iter().flat_map(|operation| operation.action.volume_names()));
    let parts = Vec::from_iter(own.iter().map(|it| &it.action).filter(|it| it.volume_names().is_empty()));
    of_ended_batches(all, |operation| {
        let has_volume = operation.action.volume_names().iter().any(|name| names.contains(name));
        (has_volume || parts.contains(&&operation.action))
            && own.first().is_some_and(|first| first.batch != operation.batch)
            && operation.outcome.as_ref().is_some_and(|outcome| !outcome.is_reported)
    })
}

/// Returns the ids of an unfinished batch that does the same as these actions.
pub(super) fn same_batch(
    all: &[Arc<VolumeOperation>],
    actions: &[VolumeAction],
) -> Option<Vec<VolumeOperationId>> {
    let is_same = |(stored, action): (&&Arc<VolumeOperation>, &VolumeAction)| {
        let mut requested = stored.action.clone();
        if let VolumeAction::Restore(restore) = &mut requested {
            // The controller has added these.
            restore.volumes.retain(|volume| !volume.source.is_empty());
        }
        requested == *action && !stored.is_cancelled
    };
    due(all).iter().find_map(|current| {
        let batch = Vec::from_iter(all.iter().filter(|operation| operation.batch == current.batch));
        let is_repeated = batch.len() == actions.len() && batch.iter().zip(actions).all(is_same);
        is_repeated.then(|| batch.iter().map(|operation| operation.id).collect())
    })
}

/// Leaves out the batches that still run, whose later operations depend on the earlier outcomes.
fn of_ended_batches(
    all: &[Arc<VolumeOperation>],
    is_selected: impl Fn(&VolumeOperation) -> bool,
) -> Operations {
    let running = BTreeSet::from_iter(due(all).iter().map(|operation| operation.batch));
    all.iter()
        .filter(|operation| !running.contains(&operation.batch) && is_selected(operation))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use model::NodeId;
    use testkit::notation::NOW;

    use super::*;

    /// Parses words such as `12:data!`: the move of `data` is operation 2 of batch 1, and has ended.
    fn parse(text: &str) -> Operations {
        let parse_one = |word: &str| {
            let (number, name) = word.trim_end_matches('!').split_once(':').unwrap();
            let number: u128 = number.parse().unwrap();
            let [id, batch] = [number, number / 10].map(VolumeOperationId::from_bits);
            let node = NodeId::from_bits(1);
            let action = VolumeAction::Move { name: name.into(), source: node, target: node };
            let outcome = word.ends_with('!').then_some(OperationOutcome {
                ended_at: NOW,
                failure: None,
                is_reported: false,
            });
            Arc::new(VolumeOperation { outcome, ..VolumeOperation::new(id, batch, action) })
        };
        text.split(' ').map(parse_one).collect()
    }

    fn numbers(operations: &Operations) -> Vec<u128> {
        operations.iter().map(|operation| operation.id.bits()).collect()
    }

    #[test]
    fn operations_of_a_batch_run_in_turn_beside_those_of_others() {
        assert_eq!(numbers(&due(&parse("11:a! 12:b 13:c 21:d 31:e!"))), [12, 21]);
    }

    #[test]
    fn command_prints_the_earlier_outcomes_of_its_volumes() {
        let all = parse("11:a! 12:b! 21:a! 22:c 31:a!");

        assert_eq!(numbers(&unreported(&all, &all[4..])), [11]);
    }

    #[test]
    fn repeated_command_waits_for_the_operations_of_the_first() {
        let all = parse("11:a! 21:a! 22:b 31:c");

        for (repeated, expected) in [("1:a 2:b", Some(vec![21, 22])), ("1:a", None), ("1:b", None)] {
            let actions = Vec::from_iter(parse(repeated).iter().map(|operation| operation.action.clone()));

            let found = same_batch(&all, &actions).map(|ids| Vec::from_iter(ids.iter().map(|id| id.bits())));

            assert_eq!(found, expected, "{repeated}");
        }
    }

    #[test]
    fn outcome_stays_for_a_day_and_while_its_batch_runs() {
        let all = parse("11:a! 21:b! 22:c");

        assert!(expired(&all, NOW.plus(RETENTION)).is_empty());
        assert_eq!(numbers(&expired(&all, NOW.plus(RETENTION * 2))), [11]);
    }
}
