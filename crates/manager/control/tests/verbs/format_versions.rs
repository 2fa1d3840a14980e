use control::{Admission, Error, Rotation};
use identity::{CaSource, NewNode};
use model::{ClusterSpec, FormatVersion, Labels, NodeId, NodeSpec, Role};
use store::Change;
use testkit::notation;

use crate::admission::newcomer;
use crate::support::Cluster;

fn labels(name: &str, text: &str) -> Labels {
    [(name.to_owned(), text.to_owned())].into()
}

async fn held_cluster() -> Cluster {
    Cluster::with_format(FormatVersion::PREVIOUS, || model::Timestamp(1_000)).await
}

async fn admit_previous(cluster: &Cluster, id: u128, role: identity::Role) -> Result<(), tonic::Status> {
    let node =
        NewNode { format_version: FormatVersion::PREVIOUS, ..newcomer(NodeId::from_bits(id), role, "") };
    Admission::new(cluster.control.proposer().clone()).admit(node).await
}

async fn promote(cluster: &Cluster, name: &str) -> Result<(), Error> {
    let node = cluster.view().node(NodeId::from_bits(notation::id_bits(name))).unwrap().clone();
    let spec = NodeSpec { role: Role::Manager, ..node.spec.clone() };
    cluster.control.update_node(node.id, node.meta.version, spec).await
}

#[tokio::test]
async fn node_below_the_active_format_neither_joins_nor_is_promoted() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node old format=6 | node new format=7").await;

    let worker = admit_previous(&cluster, 100, identity::Role::Worker).await.unwrap_err();
    let manager = admit_previous(&cluster, 101, identity::Role::Manager).await.unwrap_err();
    let promotion = promote(&cluster, "old").await.unwrap_err();

    let message = |node| {
        format!("the active format of the cluster is 7, and {node} supports up to 6: upgrade Drover on it")
    };
    assert_eq!([worker.message(), manager.message()], [message("this node"), message("this node")]);
    assert_eq!(promotion.message, message("node old"));
    assert_eq!(cluster.view().node_count(), 3);
    promote(&cluster, "new").await.unwrap();
}

#[tokio::test]
async fn cluster_accepts_older_nodes_that_support_its_active_format() {
    let cluster = held_cluster().await;
    cluster.propose_notation("node old format=6").await;

    admit_previous(&cluster, 100, identity::Role::Manager).await.unwrap();
    promote(&cluster, "old").await.unwrap();

    assert_eq!(cluster.view().format(), FormatVersion::PREVIOUS);
}

#[tokio::test]
async fn many_older_nodes_join_at_once() {
    let cluster = held_cluster().await;
    let admission = Admission::new(cluster.control.proposer().clone());
    let join = |id| {
        let (admission, node) =
            (admission.clone(), newcomer(NodeId::from_bits(id), identity::Role::Worker, ""));
        async move { admission.admit(NewNode { format_version: FormatVersion::PREVIOUS, ..node }).await }
    };

    let results = tokio::task::JoinSet::from_iter((100..200).map(join)).join_all().await;

    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(cluster.view().node_count(), 101);
}

#[tokio::test]
async fn rise_that_was_decided_before_the_join_of_an_older_node_conflicts() {
    let cluster = held_cluster().await;
    let raised =
        model::Cluster { format: FormatVersion::CURRENT, ..(**cluster.view().cluster().unwrap()).clone() };

    admit_previous(&cluster, 100, identity::Role::Worker).await.unwrap();
    let result = cluster.control.proposer().propose(vec![Change::Put(raised.into())]).await;

    assert!(matches!(result, Err(consensus::UpdateError::Conflict(_))), "{result:?}");
    assert_eq!(cluster.view().format(), FormatVersion::PREVIOUS);
}

#[tokio::test]
async fn cluster_that_awaits_its_migration_refuses_writes_with_the_remedy() {
    let cluster = Cluster::with_format(FormatVersion::V5, || model::Timestamp(1_000)).await;
    let index = cluster.view().index();
    let network = model::NetworkSpec { name: "shop".into(), driver: "overlay".into(), ..Default::default() };

    let refusal = cluster.control.create_network(network).await.unwrap_err();

    assert!(
        refusal.message.contains("has format 5") && refusal.message.contains("stop the daemons"),
        "{refusal}"
    );
    assert_eq!(cluster.view().index(), index);
}

#[tokio::test]
async fn hold_ends_only_by_a_request_that_names_it() {
    let held = ClusterSpec { labels: labels(label::HOLD_FORMAT, "true").into(), ..ClusterSpec::default() };
    let cluster = Cluster::with_spec(held).await;
    let replace_labels = async |labels: Labels| {
        let current = cluster.view().cluster().unwrap().clone();
        let labels = model::LabelUpdate::Partial(labels).apply(&current.spec.labels);
        let spec = ClusterSpec { labels: labels.into(), ..current.spec.clone() };
        cluster.control.update_cluster(current.meta.version, spec, Rotation::default()).await.unwrap();
        cluster.view().cluster().unwrap().spec.labels.get(label::HOLD_FORMAT).cloned()
    };

    assert_eq!(replace_labels(labels("team", "shop")).await.as_deref(), Some("true"));
    assert_eq!(replace_labels(labels(label::HOLD_FORMAT, "false")).await, None);
}
