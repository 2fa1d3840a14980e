//! The replacement of tasks with fencing.

use store::{Draft, Env, Touched};
use testkit::scenario;

fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    orchestrator::plan(draft, touched, env);
    allocator::plan(draft, touched, env);
    scheduler::plan(draft, touched, env);
}

const CLUSTER: &str = "node a number=1 | node b number=2 | db fencing=8s allocated : 1→a running";
/// The timeout, the grace period of 10 s, a ninth of both, and the margin.
const WAITS: &str = "(waits until db.1 on a has stopped, or is fenced after 25 s)";

#[test]
fn replacement_waits_for_the_timeout_the_grace_period_and_the_margin() {
    let down = ("node a number=1 down", "db.1→a to-shutdown | +db.1 running");

    scenario(plan, CLUSTER, &[down, ("pass 24.9s", ""), ("pass 0.1s", "db.1→b")]);
    scenario(plan, CLUSTER, &[down, ("db.1→a failed", "db.1→b")]);
}

#[test]
fn removal_of_the_node_or_the_service_does_not_shorten_the_wait() {
    scenario(
        plan,
        CLUSTER,
        &[
            ("remove node a", "db.1→a to-shutdown orphaned | +db.1 running"),
            ("service db x0 fencing=8s", "db.1→a to-remove | -db.1"),
            ("service db x1 fencing=8s", "+db.1 running"),
            ("pass 24s", ""),
            ("pass 1s", "-db.1→a | db.1→b"),
        ],
    );
}

#[test]
fn task_of_a_removed_service_with_the_same_name_counts() {
    for words in ["db fencing=8s", "db"] {
        let mut cluster = testkit::TestCluster::parse(CLUSTER);
        let former = testkit::notation::service(words);
        let again = model::Service {
            id: model::ServiceId::from_bits(7),
            meta: model::Meta::default(),
            ..former.clone()
        };
        cluster.edit(|draft| {
            draft.delete(former.id);
            draft.put(testkit::notation::spec_at(&again, again.spec_version));
            draft.put(again);
        });

        cluster.run_stage(plan);

        let task = cluster.view.tasks_of_service(model::ServiceId::from_bits(7)).next().unwrap();
        assert_eq!((task.node, format!("({})", task.status.err)), (None, WAITS.to_owned()));
    }
}

#[test]
fn task_without_fencing_waits_for_a_predecessor_with_it() {
    let update = ("node a number=1 down, service db v2", "db.1→a to-shutdown | +db.1 running v2");

    scenario(plan, CLUSTER, &[update, ("pass 24s", ""), ("pass 1s", "db.1→b")]);
}

#[test]
fn other_slots_wait_only_for_a_task_whose_slot_is_gone() {
    for (desired, expected) in [("shutdown", "db.2→b".to_owned()), ("remove", format!("db.2 {WAITS}"))] {
        let tasks = format!("1→a running to-{desired}, 2 pending");
        let mut cluster =
            testkit::TestCluster::parse(&format!("node a down | node b | db x2 fencing=8s : {tasks}"));
        cluster.change_tasks(|task| task.slot == 1, |task| task.status.message = "written now".into());

        assert_eq!(cluster.run_stage(scheduler::plan), [expected]);
    }
}
