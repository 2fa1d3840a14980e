//! Copies of a volume that Swarm has created by starting a task on another node.

use super::*;

#[test]
fn replica_that_has_run_on_another_copy_is_a_risk() {
    for (source, tasks, copies, expected) in [
        ("v", "1:a:failed 1:b:running", "v@a v@b", "--accept-risk ambiguous-volume"),
        ("v", "1:a:shutdown 1:b:running", "v@a v@b", "replica 1 has also run on a"),
        ("v{{.Task.Slot}}", "1:a:failed 1:b:running 2:a:running", "v1@a v1@b v2@a", "1 blocked"),
        ("v{{.Node.Hostname}}", "1:a:failed 1:b:running", "va@a vb@b", "replica 1 has also run on a"),
        ("v", "1:b:running 2:a:failed 2:b:running", "v@a v@b", "replica 2 has also run on a"),
        ("v", "1:a:failed 1:b:running", "v@b", "for db.1 Groups: 1 ready"),
        ("v", "1:a:failed 1:b:running 2:a:running", "v@a v@b", "for db.2 Groups: 1 ready"),
        ("v", "1:b:running", "v@a v@b", "on a, which no replica of this service gets Groups: 1 ready"),
    ] {
        Sides::with_database(source, tasks, copies).assert_prints(&[expected]);
    }
}

#[test]
fn former_node_that_cannot_be_asked_may_have_the_data() {
    let mut sides = Sides::with_database("v", "1:a:shutdown 1:b:running", "v@b");
    sides.cluster.dockerds.remove("new-a");

    sides.assert_prints(&["[ambiguous-volume]"]);
}

/// Returns a service that was switched on `a`, the only node that Drover allows, and then deployed to Swarm.
fn redeployed(mode: Value, tasks: &str) -> Sides {
    let mut sides = Sides::new();
    let spec = &mut sides.service("db", mounting("v"))["Spec"];
    spec["Mode"] = mode;
    spec["TaskTemplate"]["Placement"] = json!({"Constraints": ["node.role==manager"]});
    sides.cluster.nodes[0]["Spec"]["Role"] = "manager".into();
    sides.tasks("db", tasks);
    sides.volumes("v@a v@b");
    sides.dockerd("a").volumes[0].location = Location::Drover;
    let imported = json!({"Spec": sides.plan().groups[0].services[0].spec});
    sides.cluster.services.push(imported);
    sides
}

#[test]
fn task_of_a_later_deployment_does_not_block_the_switch_that_stops_it() {
    for tasks in ["1:b:running", "1:a:failed 1:b:running", "1:b:failed 1:b:ready"] {
        let sides = redeployed(Value::Null, tasks);

        let group = sides.plan().groups.remove(0);

        assert_eq!((group.refusals(), group.risks()), (vec![], vec![]), "{tasks}");
        sides.assert_prints(&["v on b, for db.1 (stays in Docker)"]);
    }
}

#[test]
fn copy_of_a_redeployed_global_service_stays_in_docker() {
    let plan = redeployed(json!({"Global": {}}), "0:a:shutdown 0:b:running").plan();

    let text = plan.to_text();
    assert_eq!(plan.groups[0].volumes, [Volume { name: "v".into(), node: "a".into(), replicas: Vec::new() }]);
    assert!(text.contains("copy on b that the switch did not move") && !text.contains("constrain"), "{text}");
}
