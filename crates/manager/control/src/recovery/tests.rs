use model::{RestoreKind, RestoredVolume, VolumeRestore};
use testkit::notation::{NOW, id_bits, parse};

use super::*;

/// Returns a cluster in which the nodes that are down are lost. The node `twin` has the host name `old`.
fn restored(text: &str) -> View {
    let mut view = parse(text);
    let mut cluster = model::Cluster::clone(view.cluster().expect("the notation creates it"));
    for mut node in view.clone().nodes().map(|node| Node::clone(node)) {
        if node.status.state == NodeState::Down {
            node.status.address = None;
            cluster.record_removed_node(node.id, NOW);
        } else if node.id == id("twin") {
            node.description.as_mut().expect("the node is not blank").hostname = "old".to_owned();
        }
        view.apply_unchecked(&Change::Put(node.into()));
    }
    view.apply_unchecked(&Change::Put(cluster.into()));
    view
}

fn id(name: &str) -> NodeId {
    NodeId::from_bits(id_bits(name))
}

fn unavailable(view: &View) -> Vec<PlacedCopy> {
    PlacedCopy::all(view).into_iter().filter(|copy| copy.is_unavailable(view)).collect()
}

/// Returns the node on which the data of `db.1` is restored, if there is one.
fn destination(view: &View) -> Option<NodeId> {
    let (kind, volumes) = (RestoreKind::ReplaceUnavailable, vec![volume("data")]);
    let request = VolumeRestore { kind, volumes, host: "old".to_owned(), ..VolumeRestore::default() };
    crate::restore_destination(view, &request, NOW).ok()
}

fn volume(name: &str) -> RestoredVolume {
    let replicas = [("db".to_owned(), [1].into())].into();
    RestoredVolume { name: name.to_owned(), replicas, ..RestoredVolume::default() }
}

#[test]
fn public_address_of_a_lost_node_neither_moves_nor_keeps_other_labels_from_moving() {
    let public = "label.drover.public_addresses";
    for (old_labels, new_labels, expected) in [
        ("label.db=1", format!("{public}=192.0.2.2"), &["1", "192.0.2.2"][..]),
        ("label.db=1", String::new(), &["1"]),
        ("", String::new(), &[]),
    ] {
        let mut view =
            restored(&format!("node old down {public}=192.0.2.1 {old_labels} | node a {new_labels}"));

        view.apply(2, NOW, move_labels(&view, &mut Vec::new())).unwrap();

        assert_eq!(Vec::from_iter(view.node(id("a")).unwrap().spec.labels.values()), expected);
        assert!(is_replaced(&view, view.node(id("old")).unwrap()));
    }
}

#[test]
fn labels_of_a_lost_node_move_once() {
    for (others, owner) in [
        ("node a | node twin", "twin"),
        ("node a label.rack=r1 | node b", "b"),
        ("node a | node b manager | db x1 where=node.role==manager where=node.labels.db==1", "b"),
        ("node a label.db=2 | node b drain", "old"),
    ] {
        let mut view = restored(&format!("node old down label.db=1 | {others}"));

        view.apply(2, NOW, move_labels(&view, &mut Vec::new())).unwrap();

        let owners: Vec<_> =
            view.nodes().filter(|node| meets(node, "node.labels.db==1")).map(|node| node.id).collect();
        assert_eq!(owners, [id(owner)], "{others}");
        assert!(move_labels(&view, &mut Vec::new()).is_empty(), "{others}");
    }
}

#[test]
fn only_unavailable_copies_get_a_node_that_their_services_accept() {
    for (nodes, constraint, bindings, expected) in [
        ("node a | node twin", "", "", Some("twin")),
        ("node a manager | node twin", "where=node.role==manager", "", Some("a")),
        ("node a volume=log:y | node twin", "", "| bound log a:y=db.1", Some("a")),
        ("node a | node twin volume=data:y", "", "twin:y=db.2", Some("a")),
        ("node a", "where=node.hostname==old", "", None),
    ] {
        let text = format!(
            "node old down volume=data:x | {nodes} | db x2 volume=data {constraint} | bound data old:x=db.1 {bindings}"
        );
        let view = restored(&text);

        let copies = unavailable(&view);

        assert_eq!(copies.len(), 1, "{text}");
        assert_eq!(destination(&view), expected.map(id), "{text}");
        assert_eq!(unmet_constraints(&view).is_empty(), expected.is_some(), "{text}");
        assert!(!is_replaced(&view, view.node(id("old")).unwrap()), "{text}");
    }
}

#[test]
fn copy_of_a_surviving_host_is_not_replaced_by_a_backup() {
    let mut view = restored(
        "node old down volume=data:x | node a volume=data:x | db x1 volume=data | bound data old:x=db.1",
    );
    let planned = unavailable(&view);

    view.apply(2, NOW, bind_surviving_copies(&view, &mut Vec::new())).unwrap();

    assert!(unavailable(&view).is_empty() && !planned[0].is_unavailable(&view));
    assert_eq!(destination(&view), None, "a restore that was planned earlier is refused");
    assert!(is_replaced(&view, view.node(id("old")).unwrap()));
}

#[test]
fn service_that_its_restart_policy_does_not_start_again_is_named() {
    for (task, count) in [("1→old running to-shutdown", 1), ("1→new running", 0)] {
        let view = parse(&format!("node old down | node new | db x1 restart=none : {task}"));

        assert_eq!(unreplaced_services(&view).len(), count, "{task}");
    }
}

#[test]
fn service_that_no_longer_mounts_a_volume_does_not_constrain_it() {
    let view = restored("node old down | node a | db x1 where=node.hostname==old | bound data old:x=db.1");

    assert_eq!(destination(&view), Some(id("a")));
}

#[test]
fn volume_that_another_service_has_taken_over_is_not_restored_along() {
    let [data, log] = ["data", "log"].map(volume);
    for (rest, expected) in [
        ("db x1 volume=data volume=log | bound log a:y=db.1", true),
        ("bound log a:y=db.1", true),
        ("db x1 volume=data | web x1 volume=log | bound log a:y=web.1", false),
    ] {
        let view = parse(&format!("node a | {rest} | bound data a:x=db.1"));

        assert_eq!(crate::accompanies(&view, &log, &data), expected, "{rest}");
    }
}

#[test]
fn volumes_that_services_wait_for_are_named() {
    let view = testkit::notation::parse("node a down | db volume=p | bound p a:x=db.1 | bound q a:y=gone.1");

    let warnings = crate::unrestored_volumes(&view);

    assert_eq!(warnings, ["volume p is not restored: run `drover backup restore --all`"]);
}
