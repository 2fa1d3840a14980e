//! One-off tasks in all planning stages.

use control::OneOffCommand;
use model::{NodeId, NodeState, OneOff, ServiceId, Task, TaskId, TaskState};
use store::{Change, View};
use testkit::{TestCluster, apply_event, notation};

use crate::events::change_node;
use crate::plan_as_new_leader;

const ID_BITS: u128 = 987_654_321;

/// Returns a planned cluster with a one-off task of the service `db`.
fn with_one_off(text: &str, slot: Option<u32>) -> Result<TestCluster, control::Error> {
    let mut cluster = TestCluster::parse(text);
    plan_as_new_leader(&mut cluster, &View::default());
    let before = cluster.view.clone();
    let command = OneOffCommand { args: vec!["true".into()], slot, ..OneOffCommand::default() };
    let ids = (TaskId::from_bits(ID_BITS), ServiceId::from_bits(ID_BITS));
    let changes = command.changes(&before, control::find::service(&before, "db")?, ids, cluster.now)?;
    cluster.edit(|draft| {
        for change in changes {
            if let Change::Put(object) = change {
                draft.put(object);
            }
        }
    });
    plan_as_new_leader(&mut cluster, &before);
    Ok(cluster)
}

fn one_off(cluster: &TestCluster) -> &Task {
    cluster.view.task(TaskId::from_bits(ID_BITS)).expect("its node has not reported its end")
}

#[test]
fn one_off_task_runs_on_the_node_with_the_data_of_its_slot() {
    let shards = "node a volume=data-1 | node b volume=data-2 | db x2 volume=data-{{.Task.Slot}}";
    for (text, slot, node) in [
        ("node a | node b volume=data | db x0 volume=data", None, Some("b")),
        ("node a | node b volume=data | db x1 volume=data", None, Some("b")),
        ("node a | node b drain volume=data | db x0 volume=data", None, None),
        (shards, None, Some("a")),
        (shards, Some(2), Some("b")),
    ] {
        let cluster = with_one_off(text, slot).unwrap();

        assert_eq!(
            one_off(&cluster).node,
            node.map(|name| NodeId::from_bits(notation::id_bits(name))),
            "{text}"
        );
    }
    assert!(with_one_off(shards, Some(3)).is_err());
}

#[test]
fn one_off_task_is_removed_and_not_replaced() {
    let events: [fn(&mut TestCluster); 3] = [
        |cluster| cluster.advance_clock(OneOff::TIME_TO_LIVE),
        |cluster| change_node(cluster, 0, |node| node.status.state = NodeState::Down),
        |cluster| {
            let id = cluster.view.service_by_name("db").unwrap().id;
            cluster.edit(|draft| draft.delete(id));
        },
    ];
    for event in events {
        let mut cluster = with_one_off("node a | db x0", None).unwrap();
        assert_eq!(one_off(&cluster).desired_state, TaskState::Ready);

        event(&mut cluster);
        plan_as_new_leader(&mut cluster, &View::default());

        assert_eq!((one_off(&cluster).desired_state, cluster.view.tasks().count()), (TaskState::Remove, 1));
    }
}

#[test]
fn failed_command_is_not_restarted_and_only_a_graceful_drain_waits_for_a_running_one() {
    for (state, event, desired) in [
        (TaskState::Failed, "pass 30s", TaskState::Complete),
        (TaskState::Running, "node a drain graceful", TaskState::Complete),
        (TaskState::Running, "node a drain", TaskState::Remove),
    ] {
        let mut cluster = with_one_off("node a | db x0", None).unwrap();
        cluster.change_tasks(
            |_| true,
            |task| (task.desired_state, task.status.state) = (TaskState::Complete, state),
        );

        apply_event(&mut cluster, event);
        plan_as_new_leader(&mut cluster, &View::default());

        let task = one_off(&cluster);
        assert_eq!((task.status.state, task.desired_state), (state, desired), "{event}");
        assert_eq!(cluster.view.tasks().count(), 1, "{event}");
    }
}
