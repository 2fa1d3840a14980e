//! `volume bind`, and the removal of nodes with bound copies.

use control::{BindRequest, Error, InUsePolicy};
use model::CopyState;

use crate::volume_nodes::{NAME, Nodes, id};

/// Runs `volume bind` with the arguments `NODE [from=NODE] [force]`, and returns its warnings.
async fn bind(nodes: &Nodes, arguments: &str) -> Result<String, Error> {
    let words: Vec<&str> = arguments.split(' ').collect();
    let from = words.iter().find_map(|word| word.strip_prefix("from=")).unwrap_or_default();
    let force = words.contains(&"force");
    let request = BindRequest { name: NAME.into(), node: words[0].into(), from: from.into(), force };
    Ok(nodes.cluster.control.bind_volume(nodes, &request).await?.join("; "))
}

#[tokio::test]
async fn leaving_a_bound_copy_needs_force_and_names_the_data() {
    let nodes =
        Nodes::new("node a down volume=data | node b volume=data | db volume=data : 1→a running").await;
    nodes.place(1, "a").await;

    let refused = bind(&nodes, "b").await.unwrap_err();
    assert_eq!(nodes.describe(), "a=a db.1 | b=b");
    let warnings = bind(&nodes, "b force").await.unwrap();

    assert!(warnings.starts_with("the data of db.1 in volume data on node a is left behind"), "{warnings}");
    assert_eq!(refused.message, format!("binding volume data to node b needs --force: {warnings}"));
    assert_eq!(nodes.describe(), "a=a | b=b db.1");
    assert_eq!(bind(&nodes, "b").await.unwrap(), "", "a repetition changes nothing");
}

#[tokio::test]
async fn binding_a_same_named_replacement_of_a_lost_copy_needs_force() {
    let nodes = Nodes::new("node a volume=data").await;
    nodes.place(1, "a").await;
    nodes.replace("a", "restored").await;

    let refused = bind(&nodes, "a").await.unwrap_err();
    bind(&nodes, "a force").await.unwrap();

    assert!(refused.message.contains("db.1 is left behind: node a no longer has the copy"), "{refused}");
    assert_eq!(nodes.describe(), "a=restored db.1");
}

#[tokio::test]
async fn node_without_a_copy_needs_force() {
    let nodes = Nodes::new("node a volume=data | node b").await;

    let refused = bind(&nodes, "b").await.unwrap_err();
    bind(&nodes, "b force").await.unwrap();

    assert!(
        refused.message.contains("an empty one is created; the copy of volume data on node a"),
        "{refused}"
    );
    assert_eq!(nodes.binding().unwrap().copies[&id("b")].state, CopyState::Created(None));
}

#[tokio::test]
async fn choosing_among_unbound_copies_names_the_others() {
    let nodes = Nodes::new("node a volume=data | node b volume=data").await;

    let warnings = bind(&nodes, "b").await.unwrap();

    assert_eq!(warnings, "the copy of volume data on node a has files, and is not used");
    assert!(nodes.binding().unwrap().copies.keys().eq([&id("b")]));
}

#[tokio::test]
async fn one_of_several_bound_copies_is_chosen_and_none_is_left_while_in_use() {
    let cluster = "node a volume=data | node b volume=data | node c volume=data | db x2 : 1→a running";
    let nodes = Nodes::new(cluster).await;
    nodes.place(1, "a").await;
    nodes.place(2, "b").await;

    let ambiguous = bind(&nodes, "c force").await.unwrap_err();
    let in_use = bind(&nodes, "c from=a force").await.unwrap_err();
    bind(&nodes, "c from=b force").await.unwrap();

    assert!(ambiguous.message.ends_with("choose one of a (db.1), b (db.2) with --from"), "{ambiguous}");
    assert!(in_use.message.starts_with("volume data is in use on node a by db.1."), "{in_use}");
    assert_eq!(nodes.describe(), "a=a db.1 | b=b | c=c db.2");
}

#[tokio::test]
async fn removing_a_node_with_a_bound_copy_needs_force_and_keeps_the_binding() {
    for cluster in
        ["node a down volume=data", "node a volume=data", "node a down volume=data | node b volume=data"]
    {
        let nodes = Nodes::new(cluster).await;
        nodes.place(1, "a").await;
        let before = nodes.binding();

        let refused = nodes.cluster.control.remove_node("a", false).await.unwrap_err();
        let warnings = nodes.cluster.control.remove_node("a", true).await.unwrap();

        let volume = "volume data has the data of db.1, which would then wait until that data is restored or discarded";
        assert!(refused.message.contains(volume) && refused.message.ends_with("--force"), "{refused}");
        assert_eq!(warnings, [format!("data is left behind on node a: {volume}")]);
        assert_eq!(nodes.binding(), before);
    }
}

#[tokio::test]
async fn copy_of_a_removed_node_is_left_only_by_force() {
    let nodes = Nodes::new("node a volume=data | node b volume=data").await;
    nodes.place(1, "a").await;
    nodes.cluster.control.remove_node("a", true).await.unwrap();

    let refused = bind(&nodes, "b").await.unwrap_err();
    bind(&nodes, &format!("b from={} force", id("a"))).await.unwrap();

    assert!(refused.message.contains("needs --force: the data of db.1"), "{refused}");
    assert_eq!(nodes.describe(), "removed=a | b=b db.1");
}

#[tokio::test]
async fn removing_the_volume_discards_the_copy_of_a_removed_node() {
    let nodes = Nodes::new("node a volume=data").await;
    let control = &nodes.cluster.control;
    nodes.place(1, "a").await;
    control.remove_node("a", true).await.unwrap();

    let node = control.locate_volume(&nodes, NAME, "", None).await.unwrap().unwrap();
    control.remove_volume(&nodes, NAME, node, InUsePolicy::Refuse).await.unwrap();

    assert_eq!(nodes.binding(), None);
}

#[tokio::test]
async fn unbound_copies_that_services_would_use_need_force_too() {
    let cluster = crate::support::Cluster::new().await;
    cluster
        .propose_notation(
            "node a down volume=data-2 volume=idle volume=other | node b down volume=logs \
             | db x1 volume=data-{{.Task.Slot}} | idle x0 volume=idle | agent global volume=logs : 0→b running",
        )
        .await;

    let refused = cluster.control.remove_node("a", false).await.unwrap_err();
    let warnings = cluster.control.remove_node("b", false).await.unwrap();

    for text in ["volume data-2 has the data of db,", "volume idle has the data of idle,"] {
        assert!(refused.message.contains(text) && !refused.message.contains("other"), "{refused}");
    }
    assert!(warnings.is_empty());
}

#[tokio::test]
async fn last_node_with_the_mount_options_of_a_volume_needs_force() {
    let cluster = crate::support::Cluster::new().await;
    cluster
        .propose_notation("node a down mounted=share | node b down mounted=share | db x1 volume=share")
        .await;

    let warnings = cluster.control.remove_node("a", false).await.unwrap();
    let refused = cluster.control.remove_node("b", false).await.unwrap_err();

    assert!(warnings.is_empty());
    let text = "volume share mounts the data of db, which would then start on an empty volume";
    assert!(refused.message.contains(text), "{refused}");
}

#[tokio::test]
async fn volume_with_mount_options_is_not_replaced_by_an_empty_one() {
    let nodes = Nodes::new("node a").await;
    nodes.cluster.propose_notation("node b mounted=data").await;

    let refused = bind(&nodes, "a force").await.unwrap_err();

    assert!(refused.message.contains("has mount options"), "{refused}");
}

#[tokio::test]
async fn task_that_started_before_its_binding_is_a_user_too() {
    let nodes = Nodes::new("node b volume=data").await;
    let cluster = "node a volume=data:x | bound data a:x=db.1 | db volume=data : 1→a running";
    nodes.cluster.propose_notation(cluster).await;

    let refused = bind(&nodes, "b force").await.unwrap_err();

    assert!(refused.message.starts_with("volume data is in use on node a by db.1."), "{refused}");
}

#[tokio::test]
async fn binding_to_the_copy_of_another_replica_names_it() {
    let nodes = Nodes::new("node a volume=data | node b volume=data").await;
    nodes.place(1, "a").await;
    nodes.place(2, "b").await;
    let request = BindRequest { name: "data".into(), node: "b".into(), from: "a".into(), force: false };

    let refused = nodes.cluster.control.bind_volume(&nodes, &request).await.unwrap_err();

    assert!(refused.message.contains("further writers of the copy of db.2"), "{refused}");
}

#[tokio::test]
async fn name_that_no_node_has_is_not_bound() {
    let nodes = Nodes::new("node a").await;

    let refused = bind(&nodes, "a force").await.unwrap_err();

    assert_eq!((refused.message.as_str(), nodes.binding().is_none()), ("get data: no such volume", true));
}

#[tokio::test]
async fn reservation_binds_each_future_replica_to_one_existing_copy() {
    let nodes = Nodes::new("node a volume=data | node b volume=data | node c").await;
    let reserve = async |node, slot| {
        let replicas = [("db".to_owned(), [slot].into())].into();
        nodes.cluster.control.reserve_volume(&nodes, NAME, node, &replicas).await
    };

    for (node, slot) in [("a", 1), ("b", 1), ("a", 2), ("a", 2)] {
        reserve(node, slot).await.unwrap();
    }

    assert_eq!(reserve("c", 1).await.unwrap_err().message, "node c has no volume data");
    assert_eq!(nodes.describe(), "a=a db.2 | b=b db.1");
}
