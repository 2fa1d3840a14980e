//! Hosts that have left the cluster and joined it again.

use std::sync::atomic::{AtomicI64, Ordering};

use control::{find, former_nodes};
use model::{Meta, Node, NodeId, Timestamp};
use store::{Change, View};
use testkit::notation;

use crate::support::Cluster;

/// Returns a node with the hostname `w1`, which has joined at this time.
fn entry(words: &str, joined_at: i64) -> Node {
    let mut node = notation::node(words);
    node.description.as_mut().unwrap().hostname = "w1".into();
    node.status.address.get_or_insert([192, 0, 2, 1].into());
    node.meta = Meta { created_at: Timestamp(joined_at), ..Meta::default() };
    node
}

/// Returns a cluster in which the node `new` has joined after the node `old`.
fn view(old: &str, new: &str, services: &str) -> View {
    let mut view = notation::parse(services);
    for node in [entry(&format!("old {old}"), 1), entry(&format!("new {new}"), 2)] {
        view.apply_unchecked(&Change::Put(node.into()));
    }
    view
}

fn id(name: &str) -> NodeId {
    NodeId::from_bits(notation::id_bits(name))
}

#[test]
fn node_name_resolves_to_the_node_that_is_up() {
    let other_host = "address=192.0.2.2";
    for (old, new, expected) in [
        ("down", "", Some("new")),
        ("down", other_host, Some("new")),
        ("", "down", Some("old")),
        // The old entry has not missed enough heartbeats yet.
        ("", "", Some("new")),
        ("down", "down", Some("new")),
        ("", other_host, None),
    ] {
        let found = find::node(&view(old, new, ""), "w1").map(|node| node.id);

        assert_eq!(found.ok(), expected.map(id), "{old} | {new}");
    }
}

#[test]
fn losses_from_removing_a_former_node_are_listed() {
    let pinned = format!("db where=node.id=={}", id("old"));
    for (old, new, services, expected) in [
        ("down", "", "", Some("")),
        ("down label.rack=a volume=data drain", "label.rack=b volume=data drain", "", Some("")),
        (
            "down label.rack=a volume=data drain",
            "",
            "",
            Some("label rack=a, availability drain, volume data"),
        ),
        ("down manager", "manager", "", Some("a place among the managers")),
        ("down", "", &pinned, Some("the id in a constraint of service db")),
        ("", "", "", None),
        ("down", "address=192.0.2.2", "", None),
    ] {
        let view = view(old, new, services);

        let losses = former_nodes(&view).first().map(|former| former.losses.join(", "));

        assert_eq!(losses.as_deref(), expected, "{old} | {new}");
    }
}

#[test]
fn former_node_with_a_bound_copy_is_kept_despite_a_same_named_volume() {
    let mut view = view("down volume=data", "volume=data", "");
    let mut binding = model::VolumeBinding::new("data");
    binding.copies.entry(id("old")).or_default();

    view.apply_unchecked(&Change::Put(binding.into()));

    assert_eq!(former_nodes(&view)[0].losses, ["volume data"]);
}

#[tokio::test]
async fn only_former_entries_with_which_nothing_is_lost_are_removed() {
    static TIME: AtomicI64 = AtomicI64::new(1);
    let cluster = Cluster::with_clock(|| Timestamp(TIME.fetch_add(1, Ordering::Relaxed))).await;
    for words in ["labelled down label.rack=a", "plain down", "new"] {
        cluster.put(vec![Change::Put(entry(words, 0).into())]).await;
    }
    let mut views = cluster.control.proposer().views();

    tokio::select! {
        () = cluster.control.clone().remove_former_nodes() => panic!("the manager has stopped"),
        removed = views.wait_for(|view| view.node(id("plain")).is_none()) => drop(removed.unwrap()),
        () = tokio::time::sleep(std::time::Duration::from_secs(20)) => panic!("the entry is not removed"),
    }

    let view = cluster.view();
    assert!(view.cluster().unwrap().removed_nodes.keys().eq([&id("plain")]));
    let warning = former_nodes(&view)[0].warning().unwrap();
    assert!(warning.contains(&format!("former entry {} has: label rack=a.", id("labelled"))), "{warning}");
    let refused = cluster.control.remove_node("w1", false).await.unwrap_err();
    assert!(refused.message.ends_with(&format!("by their ids: {}", id("labelled"))), "{refused}");
}
