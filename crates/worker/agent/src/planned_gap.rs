//! Orders the changes of a planned gap. Pure.
//!
//! Managers send the start and the end of a gap together with the endpoints, but packet filters and the proxy cannot apply both
//! at once. So the hold begins before the last endpoint is removed, and ends after the next one is added.

use wire::assignment::{AssignmentItem, AssignmentItems, differences};

use crate::network_reconciler::NetworkSnapshot;

/// Returns the snapshots to apply between these two: each side with the holds of the other one, if it lacks any.
pub(crate) fn intermediate_snapshots(
    before: &NetworkSnapshot,
    after: &NetworkSnapshot,
) -> Vec<NetworkSnapshot> {
    let sides = [(before, after), (after, before)].into_iter();
    let extended = sides.filter_map(|(side, other)| {
        let items = with_holds_of(&side.items, &other.items)?;
        Some(NetworkSnapshot { log_index: side.log_index, items })
    });
    extended.collect()
}

/// Adds the policies of the gaps that only `other` has. Returns `None` if there are none.
fn with_holds_of(items: &AssignmentItems, other: &AssignmentItems) -> Option<AssignmentItems> {
    let has_gap = |item: &AssignmentItem| matches!(item, AssignmentItem::Policy(it) if it.has_planned_gap);
    let mut extended: Option<AssignmentItems> = None;
    for difference in differences(items, other) {
        if let (own, Some(policy)) = difference
            && has_gap(policy)
            && !own.is_some_and(has_gap)
        {
            extended.get_or_insert_with(|| items.clone()).insert(policy.key(), policy.clone());
        }
    }
    extended
}

#[cfg(test)]
mod tests {
    use model::{ServiceId, TrafficPolicy};
    use wire::assignment::AssignedPolicy;

    use super::*;

    fn snapshot(log_index: u64, services_with_gaps: &[u128]) -> NetworkSnapshot {
        let policies = services_with_gaps.iter().map(|service| {
            AssignmentItem::Policy(AssignedPolicy {
                service: ServiceId::from_bits(*service),
                traffic: TrafficPolicy::default(),
                is_autoscaled: false,
                scales_from_zero: false,
                has_several_replicas: false,
                has_planned_gap: true,
            })
        });
        NetworkSnapshot { log_index, items: policies.map(|item| (item.key(), item)).collect() }
    }

    #[test]
    fn hold_begins_in_the_earlier_snapshot_and_lasts_into_the_later_one() {
        for (before, after, expected) in [
            (vec![], vec![1], vec![(7, 1)]),
            (vec![1], vec![1], vec![]),
            (vec![1], vec![], vec![(8, 1)]),
            (vec![1], vec![2], vec![(7, 2), (8, 2)]),
        ] {
            let steps = intermediate_snapshots(&snapshot(7, &before), &snapshot(8, &after));

            let holds: Vec<(u64, usize)> =
                steps.iter().map(|step| (step.log_index, step.items.len())).collect();
            assert_eq!(holds, expected, "{before:?} {after:?}");
        }
    }
}
