//! The reports that the leader has, and those that it lacks. Times count from its election.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use node_client::Error;
use problem::node_report::{EMPTY_DIGEST, NodeReport, Reports};
use store::View;

/// The number of heartbeat periods for which a report stays valid. A silent node is down before that.
const VALID_PERIODS: u32 = 10;

/// The last report of each node.
#[derive(Default)]
pub(crate) struct ReportCache {
    reports: Arc<Reports>,
    /// The digest of each report, and the last time at which its node had the same.
    confirmed: BTreeMap<NodeId, (u64, Duration)>,
    changed: BTreeSet<NodeId>,
    errors: BTreeMap<NodeId, Error>,
}

/// What is known about the nodes that are not down.
#[derive(Default)]
pub(crate) struct Coverage {
    pub reports: Arc<Reports>,
    /// The nodes without a valid report, with the error of the last attempt to fetch it.
    pub missing: BTreeMap<NodeId, Option<Error>>,
}

impl ReportCache {
    pub fn record_heartbeat(&mut self, node: NodeId, digest: u64, now: Duration) {
        match self.confirmed.get_mut(&node) {
            Some((known, at)) if *known == digest => *at = now,
            _ if digest == EMPTY_DIGEST => self.record_fetch(node, Ok((NodeReport::default(), digest)), now),
            _ => drop(self.changed.insert(node)),
        }
    }

    /// Returns the nodes whose reports have to be fetched. After a failure, the next heartbeat adds the node again.
    pub fn take_changed(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.changed)
    }

    pub fn record_fetch(&mut self, node: NodeId, result: Result<(NodeReport, u64), Error>, now: Duration) {
        let (report, digest) = match result {
            Ok(fetched) => fetched,
            Err(error) => return drop(self.errors.insert(node, error)),
        };
        self.errors.remove(&node);
        self.confirmed.insert(node, (digest, now));
        let reports = Arc::make_mut(&mut self.reports);
        match digest {
            EMPTY_DIGEST => reports.remove(&node),
            _ => reports.insert(node, report),
        };
    }

    /// Forgets the nodes that are down or removed, and returns what is known about the others.
    pub fn coverage(&mut self, view: &View, now: Duration) -> Coverage {
        let is_up = |id: &NodeId| view.is_node_up(*id);
        let validity = validity(view);
        let down: BTreeSet<NodeId> = view.down_nodes().map(|node| node.id).collect();
        let (mut up, mut missing) =
            (view.node_ids().filter(|id| !down.contains(id)).peekable(), Vec::<NodeId>::new());
        // Both are ordered by id, so that a merge needs no lookup per node.
        self.confirmed.retain(|id, (_, at)| {
            missing.extend(std::iter::from_fn(|| up.next_if(|other| other < id)));
            now.saturating_sub(*at) <= validity && up.next_if_eq(id).is_some()
        });
        self.errors.retain(|id, _| is_up(id));
        Arc::make_mut(&mut self.reports).retain(|id, _| self.confirmed.contains_key(id));
        let missing = missing.into_iter().chain(up);
        Coverage {
            reports: self.reports.clone(),
            missing: missing.map(|id| (id, self.errors.get(&id).cloned())).collect(),
        }
    }
}

/// Returns the time for which a report counts without a heartbeat that confirms it.
pub(crate) fn validity(view: &View) -> Duration {
    dispatcher::heartbeat_period(view).max(Duration::from_secs(1)).saturating_mul(VALID_PERIODS)
}

#[cfg(test)]
mod tests {
    use testkit::notation::{node, parse};

    use super::*;

    #[test]
    fn reports_stay_valid_for_longer_with_the_heartbeat_period_of_a_large_cluster() {
        let view = |nodes| parse(&(0..nodes).map(|number| format!("node n{number}\n")).collect::<String>());

        assert_eq!([1, 500].map(|nodes| validity(&view(nodes)).as_secs()), [10, 20]);
    }

    #[test]
    fn only_changed_reports_are_fetched() {
        let (mut cache, a) = (ReportCache::default(), node("a").id);

        let fetches = [EMPTY_DIGEST, 7, 7, 8, EMPTY_DIGEST].map(|digest| {
            cache.record_heartbeat(a, digest, Duration::ZERO);
            let changed = cache.take_changed();
            for node in &changed {
                cache.record_fetch(*node, Ok((NodeReport::default(), digest)), Duration::ZERO);
            }
            changed.len()
        });

        assert_eq!(fetches, [0, 1, 0, 1, 0]);
        assert!(cache.reports.is_empty());
    }

    #[test]
    fn nodes_that_are_up_have_a_valid_report_or_are_missing() {
        let view = parse("node a | node b | node c | node d down | node f | node g");
        let mut cache = ReportCache::default();
        for (name, second) in [("b", 0), ("c", 20), ("d", 20), ("e", 20), ("f", 20)] {
            cache.record_fetch(node(name).id, Ok((NodeReport::default(), 7)), Duration::from_secs(second));
        }

        let Coverage { reports, missing } = cache.coverage(&view, Duration::from_secs(20));

        let ids = |names: &str| names.split(' ').map(|name| node(name).id).collect::<BTreeSet<_>>();
        assert_eq!(reports.keys().copied().collect::<BTreeSet<_>>(), ids("c f"));
        assert_eq!(missing.into_keys().collect::<BTreeSet<_>>(), ids("a b g"));
    }

    #[test]
    fn report_that_cannot_be_fetched_expires() {
        let (mut cache, a, view) = (ReportCache::default(), node("a").id, parse("node a | node b down"));
        cache.record_heartbeat(a, EMPTY_DIGEST, Duration::ZERO);

        let missing = [5, 11].map(Duration::from_secs).map(|now| {
            cache.record_heartbeat(a, 7, now);
            cache.record_fetch(a, Err(Error::Timeout(now)), now);
            cache.coverage(&view, now).missing.len()
        });

        assert_eq!(missing, [0, 1]);
    }
}
