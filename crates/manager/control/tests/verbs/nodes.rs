use std::time::Duration;

use control::ErrorKind;
use model::{Availability, DrainMode, NodeId, Role, TaskState, Version};
use store::Change;
use testkit::notation::id_bits;

use crate::support::Cluster;

fn id(name: &str) -> NodeId {
    NodeId::from_bits(id_bits(name))
}

#[tokio::test]
async fn draining_a_node_requires_its_latest_version() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node w1").await;
    let node = (**cluster.view().node(id("w1")).unwrap()).clone();
    let mut spec = node.spec.clone();
    spec.availability = Availability::Drain;

    // Changes of the status do not conflict with an update of the spec.
    let said = model::NodeStatus { message: "is back".into(), ..node.status.clone() };
    cluster.put(vec![Change::Put(model::Node { status: said, ..node.clone() }.into())]).await;
    cluster.control.update_node(id("w1"), node.meta.version, spec.clone()).await.unwrap();
    let stale = cluster.control.update_node(id("w1"), node.meta.version, spec.clone()).await.unwrap_err();
    let unknown = cluster.control.update_node(id("nope"), Version(1), spec).await.unwrap_err();

    assert_eq!((stale.kind, stale.message.as_str()), (ErrorKind::OutOfSequence, "update out of sequence"));
    assert_eq!(unknown.kind, ErrorKind::NotFound);
    assert_eq!(cluster.view().node(id("w1")).unwrap().spec.availability, Availability::Drain);
}

#[tokio::test]
async fn repeated_drain_can_only_shorten_its_delay() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node w1").await;
    let mut ends = Vec::new();

    for seconds in [60, 600, 0, 60] {
        cluster.control.drain_node("w1", DrainMode::Graceful, Duration::from_secs(seconds)).await.unwrap();
        ends.push(cluster.view().node(id("w1")).unwrap().drain_delay_end);
    }

    assert!(ends[0].is_some());
    assert_eq!(ends[1..], [ends[0], None, None]);
}

#[tokio::test]
async fn drain_stays_graceful_until_the_availability_changes() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node w1").await;
    let node = || (**cluster.view().node(id("w1")).unwrap()).clone();

    cluster.control.drain_node("w1", DrainMode::Graceful, Duration::ZERO).await.unwrap();

    assert_eq!(node().spec.availability, Availability::Drain);
    for (availability, expected) in [
        (Availability::Drain, DrainMode::Graceful),
        (Availability::Pause, DrainMode::Immediate),
        (Availability::Drain, DrainMode::Immediate),
    ] {
        let spec = model::NodeSpec { availability, ..node().spec };
        cluster.control.update_node(id("w1"), node().meta.version, spec).await.unwrap();
        assert_eq!(node().drain_mode, expected);
    }
}

#[tokio::test]
async fn worker_is_promoted_and_the_last_manager_cannot_be_demoted() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node w1 format=7").await;
    let update = async |id, role| {
        let node = (**cluster.view().node(id).unwrap()).clone();
        let spec = model::NodeSpec { role, ..node.spec.clone() };
        cluster.control.update_node(id, node.meta.version, spec).await
    };

    update(id("w1"), Role::Manager).await.unwrap();
    let refused = update(cluster.node, Role::Worker).await.unwrap_err();

    let node = (**cluster.view().node(id("w1")).unwrap()).clone();
    assert_eq!((node.spec.role, node.role), (Role::Manager, Role::Worker), "the role is granted later");
    assert_eq!(refused.kind, ErrorKind::FailedPrecondition);
    assert!(refused.message.starts_with("attempting to demote the last manager of the swarm"), "{refused}");
}

#[tokio::test]
async fn removing_a_live_node_requires_force() {
    let cluster = Cluster::new().await;
    cluster
        .propose_notation("node w1 | node w2 down | web x1 : 1→w1 running, 2→w1 complete, 3→w2 running")
        .await;

    let refused = cluster.control.remove_node("w1", false).await.unwrap_err();
    cluster.control.remove_node("w2", false).await.unwrap();
    cluster.control.remove_node("w1", true).await.unwrap();

    assert_eq!(refused.kind, ErrorKind::FailedPrecondition);
    let text = format!("node {} is not down and can't be removed", id("w1"));
    assert!(refused.message.starts_with(&text), "{refused}");
    let view = cluster.view();
    assert!(view.node(id("w1")).is_none() && view.node(id("w2")).is_none());
    let removed = &view.cluster().unwrap().removed_nodes;
    assert!(removed.len() == 2 && removed.contains_key(&id("w1")) && removed.contains_key(&id("w2")));
    let mut states: Vec<_> = view.tasks().map(|task| (task.slot, task.status.state)).collect();
    states.sort();
    assert_eq!(
        states,
        [(1, TaskState::Orphaned), (2, TaskState::Complete), (3, TaskState::Orphaned)],
        "active tasks are orphaned, and ended ones are unchanged"
    );
}

#[tokio::test]
async fn manager_is_not_removed() {
    let cluster = Cluster::new().await;

    let error = cluster.control.remove_node(&cluster.node.to_string(), true).await.unwrap_err();

    assert_eq!(error.kind, ErrorKind::FailedPrecondition);
    assert!(error.message.contains("is a cluster manager"), "{error}");
}

#[tokio::test]
async fn refusal_for_a_manager_names_the_down_node_with_the_same_name() {
    let cluster = Cluster::new().await;
    let mut manager = (**cluster.view().node(cluster.node).unwrap()).clone();
    manager.spec.name = "m1".into();
    manager.status.state = model::NodeState::Ready;
    cluster.put(vec![Change::Put(manager.into())]).await;
    cluster.propose_notation("node m1 down").await;

    let error = cluster.control.remove_node("m1", false).await.unwrap_err();

    assert!(error.message.ends_with(&format!("down by their ids: {}", id("m1"))), "{error}");
}
