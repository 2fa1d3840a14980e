use serde_json::json;
use swarm_import::Replica;

use super::*;

const NODES: [&str; 3] = ["a", "b", "c"];

fn service(mode: Value) -> Value {
    json!({"Name": "db", "Labels": {}, "Mode": mode, "Future": 1,
        "TaskTemplate": {"Placement": {"Constraints": ["node.id!=c"]}}})
}

fn replicated(replicas: usize) -> Value {
    service(json!({"Replicated": {"Replicas": replicas}}))
}

/// Returns a stopped service whose replicas had volumes of their own on these nodes.
fn stopped(nodes: &[&str]) -> Value {
    let volumes = nodes.iter().zip(1..).map(|(node, slot)| Volume {
        name: format!("data-{slot}"),
        node: (*node).to_owned(),
        replicas: vec![Replica { service: "db".into(), slot }],
    });
    let record = Record { volumes: volumes.collect(), running: nodes.len() as u64, ..Record::default() };
    stop(&replicated(nodes.len()), record).unwrap()
}

fn next(spec: &Value, assigned: u64, ready: u64, nodes: &[&str]) -> Start {
    start(spec, &read(spec).unwrap().unwrap(), TaskCounts { assigned, ready }, nodes).unwrap()
}

fn updated(spec: &Value, tasks: u64) -> Value {
    match next(spec, tasks, tasks, &NODES) {
        Start::Update(spec) | Start::RemoveConstraints(spec, _) => spec,
        other => panic!("{other:?}"),
    }
}

#[test]
fn start_restores_a_spec_that_was_stopped_twice() {
    for original in [replicated(3), replicated(0), service(json!({"Global": {}}))] {
        let stopped = stop(&stop(&original, Record::default()).unwrap(), Record::default()).unwrap();

        assert!(is_stopped(&stopped) && !is_stopped(&original));
        assert_eq!(updated(&stopped, 0), original);
    }
}

#[test]
fn replicas_start_in_turn_on_the_nodes_of_their_volumes() {
    let first = updated(&stopped(&["b", "a"]), 0);
    let second = updated(&first, 1);

    assert_eq!(replicas(&first), Some(1));
    assert_eq!(constraints(&first), ["node.id!=c", "node.id!=a"]);
    assert_eq!(next(&first, 0, 0, &NODES), Start::Wait);
    assert_eq!(constraints(&second), ["node.id!=c"]);
    assert_eq!(next(&second, 2, 1, &NODES), Start::Wait);
    assert_eq!(updated(&second, 2), replicated(2));
}

#[test]
fn switch_during_a_revert_keeps_the_original_replicas() {
    let mut spec = stop(&updated(&stopped(&["b", "a"]), 0), Record::default()).unwrap();

    undo(&mut spec).unwrap();

    assert_eq!(replicas(&spec), Some(2));
    assert_eq!(constraints(&spec), ["node.id!=c"]);
}

#[test]
fn replica_that_could_miss_its_volume_waits_until_other_nodes_are_paused() {
    let second = updated(&updated(&stopped(&["a", "b", "a"]), 0), 1);

    assert_eq!(next(&second, 2, 2, &NODES), Start::Ambiguous(3, "a".into()));
    assert!(matches!(next(&second, 2, 2, &["a", "c"]), Start::Update(_)));
}

#[test]
fn global_service_is_restored_on_the_remaining_nodes() {
    let is_restored = |replicas, assigned, ready| {
        Record { replicas, running: 3, ..Record::default() }.is_restored(TaskCounts { assigned, ready })
    };

    assert!(is_restored(None, 2, 2) && is_restored(Some(3), 3, 3));
    assert!(!is_restored(None, 0, 0) && !is_restored(None, 2, 1) && !is_restored(Some(3), 2, 2));
}

#[test]
fn volume_that_all_nodes_have_does_not_hide_that_of_a_slot() {
    let mut record = Record { running: 3, ..Record::default() };
    for (slot, node) in [(1, "a"), (2, "b"), (3, "b")] {
        for name in [format!("data-{slot}"), "logs".to_owned()] {
            let replicas = vec![Replica { service: "db".into(), slot }];
            record.volumes.push(Volume { name, node: node.into(), replicas });
        }
    }
    let stopped = stop(&json!({"Name": "db", "Mode": {"Replicated": {"Replicas": 3}}}), record).unwrap();

    assert!(needs_paused_nodes(&stopped, &read(&stopped).unwrap().unwrap(), &["a", "b"]).unwrap());
}

#[test]
fn constraints_of_a_replica_with_a_volume_are_removed_only_after_monitoring() {
    let started = updated(&stopped(&["a"]), 0);

    assert_eq!(next(&started, 1, 1, &NODES), Start::RemoveConstraints(replicated(1), 1));
}
