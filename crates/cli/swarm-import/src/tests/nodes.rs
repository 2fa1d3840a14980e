//! Nodes whose labels or availability differ between the clusters.

use super::*;

#[test]
fn task_whose_node_is_not_eligible_in_drover_is_refused() {
    let mut for_managers = mounting("v");
    for_managers["TaskTemplate"]["Placement"] = json!({"Constraints": ["node.role==manager"]});
    for (spec, expected) in [
        (mounting("v"), "a task needs b, which is paused or drained"),
        (json!({"Mode": {"Global": {}}}), "a task needs b, which is paused or drained"),
        (for_managers, "a task needs b, which does not meet its constraints"),
        (json!({}), "1 ready"),
    ] {
        let mut sides = Sides::new();
        sides.service("db", spec);
        sides.tasks("db", "1:a:running 2:b:running");
        sides.volumes("v@a v@b");
        sides.cluster.nodes[0]["Spec"]["Role"] = "manager".into();
        sides.cluster.nodes[1]["Spec"]["Availability"] = "pause".into();

        sides.assert_prints(&[expected]);
    }
}

#[test]
fn label_that_a_constraint_in_drover_names_no_longer_follows_swarm() {
    let mut sides = Sides::new();
    sides.state.nodes[0].json["Spec"]["Labels"] = json!({"data": "1", "other": "1"});
    for (index, node) in sides.plan().nodes.into_iter().enumerate() {
        sides.cluster.nodes[index]["Spec"] = node.update.unwrap().1;
    }
    let placement = json!({"Constraints": ["node.labels.data == 1"]});
    sides.cluster.services.push(json!({"Spec": {"Name": "db", "TaskTemplate": {"Placement": placement}}}));

    sides.state.nodes[1].json["Spec"]["Labels"] = sides.state.nodes[0].json["Spec"]["Labels"].take();

    let has_labels = |node: Node| {
        let (_, spec) = node.update.unwrap();
        ["data", "other"].map(|name| spec["Labels"][name] == "1")
    };
    assert_eq!(
        Vec::from_iter(sides.plan().nodes.into_iter().map(has_labels)),
        [[true, false], [false, true]]
    );
    sides.assert_prints(&["node a: Labels.data is null in Swarm", "node b: Labels.data is \"1\" in Swarm"]);
}

#[test]
fn node_that_cannot_be_asked_is_not_said_to_have_an_outdated_copy() {
    let mut sides = Sides::new();
    sides.service("db", mounting("v"));
    sides.volumes("v@a");

    sides.cluster.dockerds.remove("new-b");
    sides.assert_prints(&["start both daemons on b first"]);
    sides.cluster.nodes.pop();
    sides.assert_prints(&["run 'drover swarm join' on b first"]);
}

#[test]
fn global_service_that_loses_a_node_gets_a_warning() {
    let mut sides = Sides::new();
    let placement = json!({"Constraints": ["Node.Role==manager"]});
    sides.service("agent", json!({"Mode": {"Global": {}}, "TaskTemplate": {"Placement": placement}}));
    sides.tasks("agent", "0:a:running 0:b:running");
    sides.cluster.nodes[0]["Spec"]["Role"] = "manager".into();

    sides.assert_prints(&["b does not meet its constraints in Drover, and gets no task", "1 ready"]);
}
