use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use store::{Change, Object};
use testkit::notation;

use super::*;
use crate::liveness::Liveness;

/// The second in which the silent nodes of the model are last heard.
const SILENT_FROM: u64 = 10;

fn at(second: u64) -> Timestamp {
    Timestamp(0).plus(Duration::from_secs(second))
}

fn managers() -> [Manager; 2] {
    [Manager::Local, Manager::Follower(notation::node("b").id)]
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Dead {
    Leader,
    Follower,
    Worker,
}

/// Three managers, a node that has long been down, and one that dies. Times are seconds after its death.
#[derive(Debug)]
struct Model {
    dead: Dead,
    slow: Manager,
    overloaded_for: u64,
    /// When each healthy worker is heard again.
    returns: Vec<u64>,
}

impl Model {
    fn new(seed: u64) -> Self {
        let random = |key: u64, limit: u64| {
            let mut hasher = DefaultHasher::new();
            (seed, key).hash(&mut hasher);
            hasher.finish() % limit
        };
        let (mut returns, mut second) = (Vec::new(), random(0, 9));
        for worker in 0..random(1, 20) {
            second += random(10 + worker, 3);
            returns.push(second);
        }
        Self {
            dead: [Dead::Leader, Dead::Follower, Dead::Worker][random(2, 3) as usize],
            slow: managers()[random(3, 2) as usize],
            // The last worker may still be in its backoff when the overload ends.
            overloaded_for: second - (second / 2).min(4) + random(4, 2) * random(5, 99),
            returns,
        }
    }

    /// Returns when the dead node is down, and asserts that no other node ever is.
    fn down_after(&self) -> Option<u64> {
        let id = |name: &str| notation::node(name).id;
        let names: Vec<_> = (0..self.returns.len()).map(|index| format!("w{index}")).collect();
        let mut cluster = vec!["node a manager", "b manager", "c manager", "w", "old down"];
        cluster.extend(names.iter().map(String::as_str));
        let view = notation::parse(&cluster.join(" | node "));
        let dead = id(if self.dead == Dead::Worker { "w" } else { "c" });
        let mut returns = BTreeMap::from(["a", "b", "c", "w"].map(|name| (id(name), 0)));
        returns.extend(names.iter().map(|name| id(name)).zip(self.returns.iter().copied()));
        returns.insert(dead, 999);
        let elected = if self.dead == Dead::Leader { SILENT_FROM } else { 0 };
        let (mut liveness, mut down_after) = (Liveness::new(at(elected)), None);
        for second in elected + 1..400 {
            let elapsed = second.saturating_sub(SILENT_FROM);
            for (node, _) in returns.iter().filter(|(_, time)| elapsed == 0 || elapsed >= **time) {
                liveness.record_heartbeat(*node, at(second));
            }
            if elapsed <= self.overloaded_for {
                liveness.record_overload(at(second - 1)..at(second), [self.slow].into());
            }
            for change in liveness.changes(&view, at(second)) {
                let is_dead = matches!(change, Change::Put(Object::Node(node)) if node.id == dead);
                assert!(is_dead, "a healthy node is down after {elapsed} s: {self:?}");
                down_after = down_after.or(Some(elapsed));
            }
            if down_after.is_some() && self.returns.iter().all(|time| elapsed >= *time) {
                break;
            }
        }
        down_after
    }
}

#[test]
fn overload_delays_a_failover_in_proportion_to_the_missing_nodes() {
    let [leader, follower] = managers();
    for (dead, slow, overloaded_for, returns, expected) in [
        (Dead::Worker, leader, 0, vec![], 4),
        (Dead::Worker, leader, 999, vec![], 14),
        (Dead::Worker, follower, 999, vec![], 14),
        (Dead::Leader, follower, 999, vec![], 17),
        // Ordinary reconnections after an election add nothing.
        (Dead::Leader, follower, 999, vec![5; 150], 17),
        (Dead::Worker, leader, 999, vec![10, 12, 14], 20),
        // The last of many nodes keep their time.
        (Dead::Leader, leader, 999, (1..=150).map(|index| 2 * index).collect(), 307),
        (Dead::Worker, leader, 60, vec![60; 150], 68),
    ] {
        let model = Model { dead, slow, overloaded_for, returns };

        assert_eq!(model.down_after(), Some(expected), "{model:?}");
    }
}

#[test]
fn healthy_nodes_stay_ready_and_a_dead_one_is_down_within_the_bound() {
    for model in (0..300).map(Model::new) {
        let usual = if model.dead == Dead::Leader { 7 } else { 4 };
        let others = model.returns.iter().filter(|time| **time > 8).count() as u64;
        let bound = usual + (10 + 2 * others).min(model.overloaded_for + 4);

        assert!(model.down_after().is_some_and(|time| time <= bound), "{model:?}");
    }
}

#[test]
fn peak_before_a_silence_does_not_extend_it() {
    let mut overloads = Overloads::default();
    overloads.record(at(0)..at(99), [Manager::Local].into());
    for (second, nodes) in [(10, 150), (20, 2), (30, 6), (99, 1)] {
        overloads.record_missing(nodes, at(second));
    }

    assert_eq!([9, 19, 39].map(|start| overloads.counted_silence(at(start), at(99)).as_secs()), [0, 60, 50]);
}
