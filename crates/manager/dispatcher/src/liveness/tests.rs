use super::*;
use model::{Availability, Meta, NodeSpec, NodeStatus, Version};

const SECOND: i64 = 1_000_000_000;

fn view(state: NodeState) -> View {
    let spec = NodeSpec {
        name: String::new(),
        labels: Default::default(),
        role: Role::Worker,
        availability: Availability::Active,
    };
    let status = NodeStatus { state, message: String::new(), address: None, restart_deadline: None };
    let id = NodeId::from_bits(1);
    let node = Node {
        id,
        meta: Meta::default(),
        spec,
        spec_based_on: Version(0),
        drain_mode: model::DrainMode::Immediate,
        drain_delay_end: None,
        role: Role::Worker,
        description: None,
        status,
        number: None,
    };
    let mut view = View::default();
    view.apply(1, Timestamp(0), [Change::Put(node.into())]).unwrap();
    view
}

#[test]
fn node_is_silent_from_a_missed_heartbeat_until_it_has_had_time_to_report() {
    let (view, node) = (view(NodeState::Ready), NodeId::from_bits(1));
    let mut liveness = Liveness::new(Timestamp(0));

    let silent_since = [1, 2, 3, 4, 5, 6, 7, 8, 9].map(|second| {
        let now = Timestamp(second * SECOND);
        if ![1, 5, 6].contains(&second) {
            liveness.record_heartbeat(node, now);
        }
        liveness.silent_nodes(&view, now).get(&node).map(|since| since.0 / SECOND)
    });

    assert_eq!(silent_since, [Some(0), Some(0), Some(0), None, None, Some(4), Some(4), Some(4), None]);
}

#[test]
fn nodes_get_the_time_to_leave_a_manager_that_has_failed() {
    let view = testkit::notation::parse("node m manager | node w");
    let mut liveness = Liveness::new(Timestamp(0));
    view.node_ids().for_each(|node| liveness.record_heartbeat(node, Timestamp(10 * SECOND)));
    let mut down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

    assert_eq!([13, 14, 16, 17].map(&mut down_at), [0, 1, 1, 2]);
}

#[test]
fn return_of_a_manager_does_not_shorten_the_failover_of_its_nodes() {
    let view = testkit::notation::parse("node m manager | node w");
    let manager = view.managers().next().unwrap().id;
    let first_down = |last_heartbeat_of_worker| {
        let mut liveness = Liveness::new(Timestamp(0));
        (1..99).find(|&second| {
            let now = Timestamp(second * SECOND);
            let is_heard = |node: &NodeId| {
                if *node == manager {
                    ![11, 12].contains(&second)
                } else {
                    second <= last_heartbeat_of_worker
                }
            };
            view.node_ids().filter(is_heard).for_each(|node| liveness.record_heartbeat(node, now));
            !liveness.changes(&view, now).is_empty()
        })
    };

    assert_eq!([10, 30].map(first_down), [Some(17), Some(34)]);
}

#[test]
fn nodes_get_the_time_to_try_each_failed_manager() {
    // Each case: the number of managers, the silent seconds of two of them, and when the worker is down.
    let cases = [
        (5, [31..99, 0..0], 37),
        (5, [31..99, 31..99], 42),
        (5, [31..35, 31..99], 42),
        (5, [31..99, 5..99], 42),
        (5, [31..99, 0..99], 42),
        (5, [31..99, 5..9], 37),
        (5, [0..99, 5..99], 34),
        (3, [31..99, 31..99], 37),
    ];
    for (count, silences, expected) in cases {
        let managers: String = (0..count).map(|number| format!("node m{number} manager\n")).collect();
        let view = testkit::notation::parse(&format!("{managers}node w"));
        let worker = NodeId::from_bits(testkit::notation::id_bits("w"));
        let silent: BTreeMap<_, _> =
            view.node_ids().zip(silences.clone()).chain([(worker, 31..99)]).collect();
        let mut liveness = Liveness::new(Timestamp(0));

        let first_down = (1..99).find(|second| {
            let now = Timestamp(second * SECOND);
            let is_heard = |node: &NodeId| silent.get(node).is_none_or(|seconds| !seconds.contains(second));
            view.node_ids().filter(is_heard).for_each(|node| liveness.record_heartbeat(node, now));
            let changes = liveness.changes(&view, now);
            changes
                .iter()
                .any(|change| matches!(change, Change::Put(Object::Node(node)) if node.id == worker))
        });

        assert_eq!(first_down, Some(expected), "{count} {silences:?}");
    }
}

/// Assumes that this leader stays the leader, and that the cluster has at most 1,000 nodes.
#[test]
fn first_leader_after_an_outage_waits_until_nodes_have_tried_the_failed_managers() {
    let view = view(NodeState::Ready);
    let first_down = |managers| {
        let mut liveness = Liveness::after_outage(Timestamp(0), managers);
        (1..99).find(|second| !liveness.changes(&view, Timestamp(second * SECOND)).is_empty())
    };

    assert_eq!([1, 2, 3, 5].map(first_down), [11, 11, 16, 25].map(Some));
}

#[test]
fn heartbeat_from_before_an_outage_does_not_shorten_the_wait() {
    let view = view(NodeState::Ready);
    let first_down = |received: i64| {
        let mut liveness = Liveness::after_outage(Timestamp(100 * SECOND), 5);
        liveness.record_heartbeat(NodeId::from_bits(1), Timestamp(received * SECOND));
        (received..200).find(|second| !liveness.changes(&view, Timestamp(second * SECOND)).is_empty())
    };

    assert_eq!([101, 104].map(first_down), [Some(126), Some(108)]);
}

#[test]
fn only_a_node_that_joins_later_has_no_stale_heartbeat_whatever_the_time_of_the_log() {
    let [empty, new, ready] = ["", "node w unknown", "node w"].map(testkit::notation::parse);
    let node = ready.nodes().next().unwrap();
    for log_lead in [-60, 0, 60] {
        let at = |second: i64| Timestamp(node.meta.created_at.0 + (second - log_lead) * SECOND);
        let first_down = |first_view: &View| {
            let mut liveness = Liveness::after_outage(at(0), 3);
            liveness.changes(first_view, at(0));
            liveness.record_heartbeat(node.id, at(1));
            liveness.changes(if first_view.node_count() == 0 { &new } else { first_view }, at(1));
            (2..99).find(|second| !liveness.changes(&ready, at(*second)).is_empty())
        };

        assert_eq!([&empty, &new, &ready].map(first_down), [5, 17, 17].map(Some), "{log_lead}");
    }
}

#[test]
fn heartbeat_period_and_timeouts_grow_with_the_cluster() {
    for (nodes, seconds) in [(499, 1), (500, 2), (2500, 5)] {
        let view = testkit::notation::parse(
            &(0..nodes).map(|number| format!("node n{number}\n")).collect::<String>(),
        );
        let mut liveness = Liveness::new(Timestamp(0));
        let down = [6, 7].map(|periods| liveness.changes(&view, Timestamp(periods * seconds * SECOND)).len());

        assert_eq!((heartbeat_period(&view).as_secs(), down), (seconds as u64, [0, nodes]));
    }
}

#[test]
fn failover_of_a_large_cluster_lasts_while_nodes_return_but_not_forever() {
    let nodes: String = (0..2000).map(|number| format!("node n{number}\n")).collect();
    let view = testkit::notation::parse(&nodes);
    let seconds_until_down = |returning_seconds: i64| {
        // The log is ahead of the leader's clock.
        let start = view.nodes().next().unwrap().meta.created_at.0 - 60 * SECOND;
        let mut liveness = Liveness::new(Timestamp(start));
        (1..100).find(|&second| {
            let (now, returned) =
                (Timestamp(start + second * SECOND), 20 * second.min(returning_seconds) as usize);
            view.node_ids().take(returned).for_each(|node| liveness.record_heartbeat(node, now));
            !liveness.changes(&view, now).is_empty()
        })
    };

    assert_eq!([10, 40, 99].map(seconds_until_down), [Some(33), Some(46), Some(53)]);
}

#[test]
fn new_node_whose_description_precedes_its_first_heartbeat_is_not_down() {
    let view = testkit::notation::parse("node a unknown");
    let mut liveness = Liveness::new(Timestamp(0));
    let down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

    assert!(view.nodes().all(|node| node.description.is_some()));
    assert_eq!([100, 130, 131].map(down_at), [0, 0, 1]);
}

#[test]
fn only_a_distant_node_gets_more_time() {
    let view = testkit::notation::parse("node near | node far | node unheard");
    let mut liveness = Liveness::new(Timestamp(0));
    liveness.set_round_trip_max(Duration::from_millis(600));
    for (node, milliseconds) in view.node_ids().zip([0, 600]) {
        liveness.set_round_trip(node, Duration::from_millis(milliseconds));
        liveness.record_heartbeat(node, Timestamp(10 * SECOND));
    }
    let down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

    assert_eq!([13, 14, 19, 20, 24, 25].map(down_at), [0, 1, 1, 2, 2, 3]);
}

/// Each case: state in the view, seconds of the last heartbeat (leader since 0), now, expected state.
#[test]
fn node_state_follows_heartbeats() {
    let cases = [
        (NodeState::Ready, Some(10), 13, None),
        (NodeState::Ready, Some(10), 14, Some(NodeState::Down)),
        (NodeState::Down, Some(10), 11, Some(NodeState::Ready)),
        (NodeState::Down, None, 99, None),
        (NodeState::Ready, None, 6, None),
        (NodeState::Ready, None, 7, Some(NodeState::Down)),
        (NodeState::Unknown, Some(1), 2, Some(NodeState::Ready)),
    ];

    for (state, last_heartbeat, now, expected) in cases {
        let mut liveness = Liveness::new(Timestamp(0));
        if let Some(last_heartbeat) = last_heartbeat {
            liveness.record_heartbeat(NodeId::from_bits(1), Timestamp(last_heartbeat * SECOND));
        }

        let changes = liveness.changes(&view(state), Timestamp(now * SECOND));

        let new_state = changes.first().map(|change| match change {
            Change::Put(Object::Node(node)) => node.status.state,
            other => panic!("{other:?}"),
        });
        assert_eq!(new_state, expected, "{state:?} {last_heartbeat:?} {now}");
    }
}

#[test]
fn period_shorter_than_managers_forward_heartbeats_takes_no_node_down() {
    let mut view = testkit::notation::parse("node a");
    let mut cluster = (**view.cluster().unwrap()).clone();
    cluster.spec.heartbeat_period = Duration::from_millis(10);
    view.apply_unchecked(&Change::Put(cluster.into()));
    let mut liveness = Liveness::new(Timestamp(0));
    liveness.record_heartbeat(view.nodes().next().unwrap().id, Timestamp(10 * SECOND));

    assert_eq!(liveness.changes(&view, Timestamp(11 * SECOND)).len(), 0);
    assert_eq!(liveness.changes(&view, Timestamp(14 * SECOND)).len(), 1);
}

#[test]
fn shorter_heartbeat_period_applies_once_agents_can_have_received_it() {
    let with_period = |seconds| {
        let mut view = testkit::notation::parse("node a");
        let mut cluster = (**view.cluster().unwrap()).clone();
        cluster.spec.heartbeat_period = Duration::from_secs(seconds);
        view.apply_unchecked(&Change::Put(cluster.into()));
        view
    };
    let (slow, fast) = (with_period(5), with_period(1));
    let node = slow.nodes().next().unwrap().id;
    let at = |seconds: i64| Timestamp(seconds * SECOND);
    let mut liveness = Liveness::new(at(0));
    liveness.record_heartbeat(node, at(10));

    assert_eq!(liveness.changes(&slow, at(14)).len(), 0);
    assert_eq!(liveness.changes(&fast, at(14)).len(), 0, "it sends a heartbeat every five seconds");
    liveness.record_heartbeat(node, at(25));
    assert_eq!(liveness.changes(&fast, at(28)).len(), 0);
    assert_eq!(liveness.changes(&fast, at(30)).len(), 1, "it has had the time to learn of the new period");
}

#[test]
fn tasks_of_a_node_that_is_down_for_a_day_are_orphaned() {
    let tasks = "web x5 : 1→a running, 2→a assigned, 3→a complete, 4→a running to-shutdown, 5→b running";
    let view = testkit::notation::parse(&format!("node a down | node b | {tasks}"));
    let down_since = view.nodes().next().unwrap().meta.updated_at;
    let orphans = |hours: u32| {
        let now = down_since.plus(Duration::from_secs(3600) * hours);
        let changes = Liveness::new(now).changes(&view, now);
        let slot = |change: &Change| match change {
            Change::Put(Object::Task(task)) if task.status.state == TaskState::Orphaned => task.slot,
            other => panic!("{other:?}"),
        };
        changes.iter().map(slot).collect::<Vec<_>>()
    };

    assert_eq!(orphans(23), [0u32; 0]);
    assert_eq!(orphans(24), [1, 2, 4]);
}

#[test]
fn overload_of_the_leader_excuses_silence_but_not_forever() {
    let view = testkit::notation::parse("node m manager | node w");
    // Both are last heard at 10. Each case: the overloaded seconds, and when the manager and its worker are down.
    let cases = [
        ([0..0, 0..0], [14, 17]),
        ([2..10, 0..0], [14, 17]),
        ([2..11, 0..0], [16, 19]),
        ([11..12, 13..14], [18, 21]),
        ([12..72, 0..0], [26, 29]),
        ([0..999, 0..0], [26, 29]),
    ];
    for (overloads, expected) in cases {
        let first_down = |nodes: usize| {
            let mut liveness = Liveness::new(Timestamp(0));
            (1..999).find(|&second: &i64| {
                let now = Timestamp(second * SECOND);
                if second <= 10 {
                    view.node_ids().for_each(|node| liveness.record_heartbeat(node, now));
                }
                if overloads.iter().any(|seconds| seconds.contains(&(second - 1))) {
                    liveness.record_overload(Timestamp(now.0 - SECOND)..now, [Manager::Local].into());
                }
                liveness.changes(&view, now).len() >= nodes
            })
        };

        assert_eq!([1, 2].map(first_down), expected.map(Some), "{overloads:?}");
    }
}
