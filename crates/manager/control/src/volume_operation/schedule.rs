//! Which operations run, and which are removed. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Timestamp, VolumeOperation};

/// The time for which the outcome of an operation stays if its command has not fetched it.
const RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

type Operations = Vec<Arc<VolumeOperation>>;

/// Returns the first unfinished operation of each batch.
pub(super) fn due(all: &[Arc<VolumeOperation>]) -> Operations {
    let mut batches = BTreeSet::new();
    all.iter()
        .filter(|operation| operation.outcome.is_none() && batches.insert(operation.batch))
        .cloned()
        .collect()
}

/// Returns the operations whose outcomes nobody has fetched in time.
pub(super) fn expired(all: &[Arc<VolumeOperation>], now: Timestamp) -> Operations {
    let is_expired = |operation: &VolumeOperation| {
        operation.outcome.as_ref().is_some_and(|it| it.ended_at.plus(RETENTION) < now)
    };
    of_ended_batches(all, is_expired)
}

/// Returns the operations of a command that has ended, and the earlier ones that it has repeated.
pub(super) fn reported(all: &[Arc<VolumeOperation>], own: &[Arc<VolumeOperation>]) -> Operations {
    let names = BTreeSet::from_iter(own.iter().flat_map(|operation| operation.action.volume_names()));
    let parts = Vec::from_iter(own.iter().map(|it| &it.action).filter(|it| it.volume_names().is_empty()));
    let is_reported = |operation: &VolumeOperation| {
        let has_volume = operation.action.volume_names().iter().any(|name| names.contains(name));
        has_volume || parts.contains(&&operation.action)
    };
    of_ended_batches(all, is_reported)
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
    use model::{NodeId, OperationOutcome, VolumeAction, VolumeOperationId};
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
            let outcome = word.ends_with('!').then_some(OperationOutcome { ended_at: NOW, failure: None });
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
    fn command_removes_its_outcomes_and_the_earlier_ones_of_its_volumes() {
        let all = parse("11:a! 12:b! 21:a! 22:c 31:a!");

        assert_eq!(numbers(&reported(&all, &all[4..])), [11, 31]);
    }

    #[test]
    fn outcome_stays_for_a_day_and_while_its_batch_runs() {
        let all = parse("11:a! 21:b! 22:c");

        assert!(expired(&all, NOW.plus(RETENTION)).is_empty());
        assert_eq!(numbers(&expired(&all, NOW.plus(RETENTION * 2))), [11]);
    }
}
