//! Reasons and remedies of nodes that refuse a task.

use testkit::notation::{NOW, name_from_id_bits, parse};

/// Checks the reasons why the nodes of a cluster refuse another task of the service `web`.
#[track_caller]
fn says(cluster: &str, expected: &[&str]) {
    let view = parse(cluster);
    let spec = view.service_by_name("web").expect("the cluster has a web").template_id();

    let refusals = scheduler::refusals(&view, spec, 1, NOW);

    let name = |refusal: &scheduler::NodeRefusal| name_from_id_bits(refusal.node.bits());
    let actual =
        refusals.iter().map(|refusal| format!("{} {}: {}", name(refusal), refusal.reason, refusal.help));
    assert_eq!(actual.collect::<Vec<_>>(), expected);
}

#[test]
fn unavailable_nodes_report_the_reason() {
    says(
        "node a | node b drain | node c pause | node d down | web",
        &[
            "b is drained: make it active",
            "c is paused: make it active",
            "d is down: check its daemon and its connection to the managers, or remove it",
        ],
    );
}

#[test]
fn free_and_requested_resources_are_reported() {
    says(
        "node a cpu=2 mem=4gb | node b cpu=8 | node c blank | db cpu=0.5 : 1→a running | web cpu=4 mem=8gb",
        &[
            "a has 1.5 of 2 CPUs free (4 asked for) and 4GiB of 4GiB memory free (8GiB asked for): \
             lower --reserve-cpu and --reserve-memory, or add a node with that much free",
            "c has not reported its resources yet: wait until its daemon has connected to a manager",
        ],
    );
    says(
        "node a gpu=2 | web gpu=2 : 1→a running",
        &["a has 0 of 2 gpu free (2 asked for): \
           lower --generic-resource, or add a node with that much free"],
    );
}

#[test]
fn bound_replica_gets_no_advice_to_add_a_node() {
    says(
        "node a cpu=1 volume=data:x | bound data a:x=web.1 | web cpu=2 volume=data",
        &["a has 1 of 1 CPUs free (2 asked for): lower --reserve-cpu, or move its data to a node with \
           that much free"],
    );
}

#[test]
fn missing_label_is_reported_with_a_hint_to_add_it() {
    says(
        "node a label.disk=hdd | node b | node c label.disk=ssd | web where=node.labels.disk==ssd",
        &[
            "a has node.labels.disk hdd, and node.labels.disk==ssd is asked for: give a node the label \
             disk=ssd, or remove the constraint: --constraint-rm 'node.labels.disk==ssd'",
            "b has no node.labels.disk, and node.labels.disk==ssd is asked for: give a node the label \
             disk=ssd, or remove the constraint: --constraint-rm 'node.labels.disk==ssd'",
        ],
    );
    says(
        "node a | web where=node.colour==red",
        &["a cannot fulfil node.colour==red: there is no attribute node.colour: \
           remove the constraint: --constraint-rm 'node.colour==red'"],
    );
}

#[test]
fn owner_of_a_conflicting_host_port_is_named() {
    says(
        "node a | node b | db host=80:80 : 3→a running | web host=80:80",
        &["a is full: port 80/tcp is taken by db.3: publish another port, without mode=host, or add a node"],
    );
}

#[test]
fn advice_for_a_down_node_with_data_states_the_data_loss() {
    says(
        "node a | node b volume=data down | node c volume=data | bound data b=web.1 | web volume=data",
        &[
            "a lacks volume data, which is on b: wait for b; if it is lost for good, first restore a backup here with \
             `volume import`: `volume bind --force` to a gives up its data, and starts here on an empty volume",
            "b is down, and has the data of volume data: the task returns with this node: check its daemon and \
             its connection to the managers",
            "c has another copy of volume data, which is on b: wait for b; if it is lost for good, first restore a backup here with \
             `volume import`: `volume bind --force` to c gives up its data, and starts here on the files that it has now",
        ],
    );
    for cluster in ["node a volume=other down | web", "node a mounted=data down | web volume=data"] {
        says(cluster, &["a is down: check its daemon and its connection to the managers"]);
    }
}

#[test]
fn advice_for_a_node_with_an_empty_copy_keeps_the_data() {
    let view =
        testkit::notation::parse("node a empty=data | node b drain | bound data b=web.1 | web volume=data");

    let refusals = scheduler::refusals(&view, view.templates().next().unwrap().id, 1, testkit::notation::NOW);

    assert!(refusals[0].help.ends_with("`volume move` to a then moves the volume with its data"));
}

#[test]
fn advice_names_the_source_among_several_bound_copies() {
    let view =
        testkit::notation::parse("node a | node b drain | bound data b=web.1 c=web.2 | web volume=data");

    let refusals = scheduler::refusals(&view, view.templates().next().unwrap().id, 1, testkit::notation::NOW);

    assert_eq!(refusals[0].help, "`volume move` to a with --from b moves it with its data");
}

#[test]
fn volume_of_a_reachable_node_can_be_moved() {
    says(
        "node a | node b volume=data drain | web volume=data",
        &[
            "a lacks volume data, which is on b: `volume move` to a moves it with its data",
            "b is drained, and has the data of volume data: the task returns with this node: make it active",
        ],
    );
}

#[test]
fn other_placement_limits_are_reported() {
    says(
        "node a | web max=1 : 1→a running",
        &[
            "a already has 1 of the service's tasks, and the limit per node is 1: raise --replicas-max-per-node, or add a node",
        ],
    );
    says(
        "node a | web platform=linux/arm64",
        &["a is linux/amd64, and the image is for linux/arm64: \
           use an image that supports its platform, or add a node"],
    );
    says("node a | web log=loki", &["a has no log driver loki: use a driver that the nodes have"]);
}
