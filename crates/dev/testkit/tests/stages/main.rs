//! Property tests: the invariants of the planning stages hold for any sequence of events.

mod capacity;
mod events;
mod graceful_drain;
mod invariants;
mod maintenance;
mod one_off;
mod protected_version;
mod rebalance;
mod scheduled_jobs;
mod volumes;

use std::sync::Arc;
use std::time::Duration;

use model::*;
use proptest::prelude::*;
use store::{Change, Plan, Touched, View, Wakeups};
use testkit::{Stage, TestCluster, notation};

use events::{Event, Report, any_event, apply_event, change_node, create_service, report_state};

/// The stages in the order of the leader's loop.
const STAGES: &[Stage] = &[orchestrator::plan, allocator::plan, scheduler::plan];

const START: &str = "ingress | net back ask=10.0.9.0/29 \
    | node a cpu=4 label.rack=r1 gpu=card1 gpu=card2 | node b cpu=4 label.rack=r2 | node c cpu=2 label.rack=r1 gpu=card1";

/// Plans until nothing changes, as a newly elected leader does.
fn plan_as_new_leader(cluster: &mut TestCluster, before: &View) {
    plan_as_leader(cluster, before, &mut Wakeups::default());
}

/// Plans until nothing changes, as a leader does that has planned the former view and has pending wakeups. Checks
/// that an incremental pass equals a full one, and that a second pass is not needed.
fn plan_as_leader(cluster: &mut TestCluster, before: &View, wakeups: &mut Wakeups) {
    let full = cluster.plan_stages(STAGES, &Touched::Everything);
    let mut touched = Touched::between(before, &cluster.view);
    touched.merge(wakeups.due(cluster.now));
    let incremental = cluster.plan_stages(STAGES, &touched);
    wakeups.advance(cluster.now, incremental.wakeups);
    assert_eq!(full.changes, incremental.changes, "a full pass and an incremental one differ");
    // Like a new leader that has loaded its state from disk.
    let mut restored = cluster.clone();
    restored.view = View::restore(cluster.view.index(), cluster.view.objects()).expect("the view was valid");
    let again = restored.plan_stages(STAGES, &Touched::Everything);
    assert_eq!(full, again, "equal input gives different plans");
    let planned_view = cluster.view.clone();
    cluster.apply(&full);
    let second: Plan = cluster.plan_stages(STAGES, &Touched::Everything);
    // The leader's next pass covers the objects of its own plan.
    let next_pass = cluster.plan_stages(STAGES, &Touched::between(&planned_view, &cluster.view));
    assert_eq!(next_pass.changes, second.changes, "a full pass and one over the last plan differ");
    wakeups.advance(cluster.now, next_pass.wakeups);
    // Earlier stages see only in the next pass whether a task has got a place.
    let has_stopped_waiting =
        |old: &Arc<Task>| !cluster.view.task(old.id).is_some_and(|task| task.is_pending());
    let has_begun_to_wait =
        |new: &Arc<Task>| planned_view.task(new.id).is_none_or(|old| old.status != new.status);
    let is_deletion = |change: &Change| matches!(change, Change::Delete { .. });
    if !second.changes.is_empty()
        && (planned_view.pending_tasks().any(has_stopped_waiting)
            || cluster.view.pending_tasks().any(has_begun_to_wait)
            || second.changes.iter().all(is_deletion))
    {
        return plan_as_leader(cluster, &planned_view, wakeups);
    }
    assert_eq!(second.changes, [], "a plan applied twice is not empty");
    assert!(second.wakeups.next_at().is_none_or(|time| time > cluster.now), "a wakeup is due immediately");
}

fn check_events(actions: &[Event]) {
    let mut cluster = TestCluster::parse(START);
    let mut wakeups = Wakeups::default();
    plan_as_leader(&mut cluster, &View::default(), &mut wakeups);
    for action in actions {
        let before = cluster.view.clone();
        cluster.advance_clock(Duration::from_millis(1));
        apply_event(&mut cluster, action);
        let is_due = wakeups.next_at().is_some_and(|time| time <= cluster.now);
        if matches!(action, Event::AdvanceClock(_)) && !is_due {
            let early = cluster.plan_stages(STAGES, &Touched::Everything);
            assert_eq!(early.changes, [], "a change was due before the next wakeup");
        }
        plan_as_leader(&mut cluster, &before, &mut wakeups);
        invariants::check(&before, &cluster.view, cluster.now);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        // `make test-release` extends the search with `PROPTEST_CASES`.
        cases: ProptestConfig::default().cases / 4,
        max_shrink_iters: 8000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn invariants_hold_for_any_sequence_of_events(actions in prop::collection::vec(any_event(), 1..80)) {
        check_events(&actions);
    }
}

#[test]
fn rollback_of_a_task_without_a_node_lets_the_next_one_move() {
    use Event::{AdvanceClock, Constrain, Create, RemoveNode, RollBack, Update};

    check_events(&[
        Create(3),
        RemoveNode(2),
        Create(0),
        AdvanceClock(5),
        Constrain(3, 2),
        Update(3),
        AdvanceClock(5),
        RollBack(3),
    ]);
}

#[test]
fn stages_bring_a_service_up_in_one_pass() {
    let mut cluster = TestCluster::parse(START);
    plan_as_new_leader(&mut cluster, &View::default());

    let before = cluster.view.clone();
    create_service(&mut cluster, 4);
    plan_as_new_leader(&mut cluster, &before);

    let tasks: Vec<_> = cluster.view.tasks().collect();
    assert_eq!(tasks.len(), 2);
    assert!(tasks.iter().all(|task| task.status.state == TaskState::Assigned && task.addresses.len() == 1));
    assert_ne!(tasks[0].node, tasks[1].node);
}

#[test]
fn tasks_of_a_failed_node_are_rescheduled_in_one_pass() {
    let mut cluster =
        TestCluster::parse("node a | node b | web x4 : 1→a running, 2→b running, 3→a running, 4→b running");
    plan_as_new_leader(&mut cluster, &View::default());

    change_node(&mut cluster, 0, |node| node.status.state = NodeState::Down);
    plan_as_new_leader(&mut cluster, &View::default());

    let b = NodeId::from_bits(notation::id_bits("b"));
    let live: Vec<_> = cluster.view.tasks().filter(|task| task.is_live()).collect();
    assert_eq!(live.len(), 4);
    assert!(live.iter().all(|task| task.node == Some(b) && task.desired_state == TaskState::Running));
}

#[test]
fn host_port_moves_with_its_task_in_a_stop_first_update() {
    let mut cluster = TestCluster::parse("node a | web host=80:80 : 1→a running");
    plan_as_new_leader(&mut cluster, &View::default());

    let number = cluster.view.services().next().map(|service| service.id).expect("there is one");
    let before = cluster.view.service(number).cloned().expect("there is one");
    cluster.edit(|draft| {
        let mut after = (*before).clone();
        (after.spec_version, after.spec_version_max) = (SpecVersion(2), SpecVersion(2));
        draft.put(notation::spec_at(&after, SpecVersion(2)));
        draft.put(after);
    });
    plan_as_new_leader(&mut cluster, &View::default());
    let pending = notation::live_task(&cluster.view, "web", 1);
    assert_eq!(pending.node, None);
    assert_eq!(pending.status.err, "no suitable node (host-mode port already in use on 1 node)");

    report_state(&mut cluster, 0, Report::NextState);
    plan_as_new_leader(&mut cluster, &View::default());
    let new_task = notation::live_task(&cluster.view, "web", 1);
    assert_eq!(new_task.desired_state, TaskState::Running);
    assert!(new_task.node.is_some());
}
