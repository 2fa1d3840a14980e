use std::time::Duration;

use control::{Admission, Error, ErrorKind, ImageRegistry};
use identity::{CaSource, NewNode};
use model::{FormatVersion, Node, NodeId, NodeSpec, Plugin, Role, UserRole};
use store::Change;
use testkit::notation;

use crate::admission::newcomer;
use crate::image_registry::manifest;
use crate::support::Cluster;

fn node(cluster: &Cluster, name: &str) -> Node {
    (**cluster.view().node(NodeId::from_bits(notation::id_bits(name))).unwrap()).clone()
}

async fn change_node(cluster: &Cluster, name: &str, change: impl FnOnce(&mut Node)) {
    let mut node = node(cluster, name);
    change(&mut node);
    cluster.put(vec![Change::Put(node.into())]).await;
}

async fn upgrade(cluster: &Cluster, name: &str) {
    let plugin = Plugin::format(FormatVersion::CURRENT);
    change_node(cluster, name, |node| node.description.as_mut().unwrap().engine.plugins.push(plugin)).await;
}

async fn create_user(cluster: &Cluster, name: &str) -> Result<(), Error> {
    cluster.control.create_user(name, UserRole::View, Vec::new(), Duration::from_secs(3600)).await.map(drop)
}

#[tokio::test]
async fn new_features_wait_for_all_managers_and_name_the_older_ones() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node a manager | node b manager | node c | node w").await;
    change_node(&cluster, "b", |node| node.description = None).await;
    change_node(&cluster, "c", |node| node.spec.role = Role::Manager).await;
    let registry = ImageRegistry::new(cluster.control.proposer().clone());
    let index = cluster.view().index();

    let user = create_user(&cluster, "ci").await.unwrap_err();
    let push = registry.put_manifest(&manifest("shop", "1", None)).await.unwrap_err();

    let managers = format!(
        "requires format version 2 on all managers: upgrade Drover on a (format version 1), {} (has not reported \
         its version), c (format version 1)",
        node(&cluster, "b").id
    );
    assert_eq!(user, Error::new(ErrorKind::FailedPrecondition, format!("creating users {managers}")));
    assert_eq!(push.message, format!("pushing to the registry of the cluster {managers}"));
    assert_eq!((cluster.view().index(), cluster.view().format_version()), (index, FormatVersion::V1));

    upgrade(&cluster, "a").await;
    upgrade(&cluster, "c").await;
    change_node(&cluster, "b", |node| (node.role, node.spec.role) = (Role::Worker, Role::Worker)).await;
    create_user(&cluster, "ci").await.unwrap();
    registry.put_manifest(&manifest("shop", "1", None)).await.unwrap();
    assert_eq!(cluster.view().format_version(), FormatVersion::V2);
}

#[tokio::test]
async fn releases_of_version_2_that_do_not_announce_it_are_recognized() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node a manager route=192.0.2.0/24").await;

    create_user(&cluster, "ci").await.unwrap();

    assert_eq!(node(&cluster, "a").format_version(), Some(FormatVersion::V2));
}

#[tokio::test]
async fn objects_that_use_a_feature_remain_writable_beside_an_older_manager() {
    let cluster = Cluster::new().await;
    create_user(&cluster, "ci").await.unwrap();
    cluster.propose_notation("node a manager | node w").await;

    cluster.control.remove_node("w", true).await.unwrap();
    cluster.control.remove_user("ci").await.unwrap();

    assert!(create_user(&cluster, "ci").await.is_err());
}

#[tokio::test]
async fn older_nodes_become_managers_only_until_a_new_feature_was_used() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node w").await;
    let admission = Admission::new(cluster.control.proposer().clone());
    let older =
        |id, role| NewNode { format_version: FormatVersion::V1, ..newcomer(NodeId::from_bits(id), role, "") };
    let promote = async || {
        let Node { id, meta, spec, .. } = node(&cluster, "w");
        cluster.control.update_node(id, meta.version, NodeSpec { role: Role::Manager, ..spec }).await
    };
    admission.admit(older(100, identity::Role::Manager)).await.unwrap();
    cluster.control.remove_node(&NodeId::from_bits(100).to_string(), true).await.unwrap();
    create_user(&cluster, "ci").await.unwrap();
    // The log still has the entry with the user.
    cluster.control.remove_user("ci").await.unwrap();

    let join = admission.admit(older(101, identity::Role::Manager)).await.unwrap_err();
    let promotion = promote().await.unwrap_err();

    let message = |node| {
        format!(
            "managers of this cluster require format version 2, and {node} supports up to 1: upgrade Drover on it"
        )
    };
    assert_eq!(join.message(), message("this node"));
    assert_eq!(promotion.message, message("node w"));
    assert!(cluster.view().node(NodeId::from_bits(101)).is_none());
    admission.admit(older(102, identity::Role::Worker)).await.unwrap();
    upgrade(&cluster, "w").await;
    promote().await.unwrap();
}

#[tokio::test]
async fn new_spellings_of_labels_wait_for_the_nodes_that_would_misread_them() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node old").await;
    let labeled = |name: &str, timeout: &str, privileged: &str| {
        let mut spec = crate::support::spec(name);
        spec.labels.insert("drover.drain.timeout".into(), timeout.into());
        spec.task.container.labels.insert("drover.privileged".into(), privileged.into());
        spec
    };

    for spec in [labeled("a", "1.5s", "true"), labeled("a", "1500ms", "yes")] {
        let error = cluster.control.create_service(spec).await.unwrap_err();
        assert!(error.message.ends_with("or upgrade Drover on old"), "{error}");
    }
    cluster.control.create_service(labeled("a", "1500ms", "true")).await.unwrap();
    assert_eq!(cluster.view().format_version(), FormatVersion::V1);

    upgrade(&cluster, "old").await;
    cluster.control.create_service(labeled("b", "1.5s", "yes")).await.unwrap();
    assert_eq!(cluster.view().format_version(), FormatVersion::V4);

    cluster.propose_notation("node late").await;
    let service = cluster.service("b");
    cluster
        .control
        .update_service(service.id, service.meta.version, labeled("b x2", "1.5s", "yes"))
        .await
        .unwrap();
}

#[tokio::test]
async fn new_spellings_of_cluster_labels_wait_for_all_managers() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node old manager format=3").await;
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    settings.spec.labels.insert("drover.traefik_labels".into(), "yes".into());

    let result =
        cluster.control.update_cluster(settings.meta.version, settings.spec, Default::default()).await;

    assert!(result.unwrap_err().message.contains("requires format version 4 on all managers"));
}
