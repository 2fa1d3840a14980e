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

pub async fn cluster_at_format_4() -> Cluster {
    Cluster::with_format(FormatVersion::V4, || model::Timestamp(1_000)).await
}

async fn admit_version_4(cluster: &Cluster, id: u128, role: identity::Role) -> Result<(), tonic::Status> {
    let node = NewNode { format_version: FormatVersion::V4, ..newcomer(NodeId::from_bits(id), role, "") };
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
    cluster.propose_notation("node old format=4 | node new format=6").await;

    let worker = admit_version_4(&cluster, 100, identity::Role::Worker).await.unwrap_err();
    let manager = admit_version_4(&cluster, 101, identity::Role::Manager).await.unwrap_err();
    let promotion = promote(&cluster, "old").await.unwrap_err();

    let message = |node| {
        format!("the active format of the cluster is 6, and {node} supports up to 4: upgrade Drover on it")
    };
    assert_eq!([worker.message(), manager.message()], [message("this node"), message("this node")]);
    assert_eq!(promotion.message, message("node old"));
    assert_eq!(cluster.view().node_count(), 3);
    promote(&cluster, "new").await.unwrap();
}

#[tokio::test]
async fn cluster_accepts_older_nodes_that_support_its_active_format() {
    let cluster = cluster_at_format_4().await;
    cluster.propose_notation("node old format=4").await;

    admit_version_4(&cluster, 100, identity::Role::Manager).await.unwrap();
    promote(&cluster, "old").await.unwrap();

    assert_eq!(cluster.view().format(), FormatVersion::V4);
}

#[tokio::test]
async fn many_older_nodes_join_at_once() {
    let cluster = cluster_at_format_4().await;
    let admission = Admission::new(cluster.control.proposer().clone());
    let join = |id| {
        let (admission, node) =
            (admission.clone(), newcomer(NodeId::from_bits(id), identity::Role::Worker, ""));
        async move { admission.admit(NewNode { format_version: FormatVersion::V4, ..node }).await }
    };

    let results = tokio::task::JoinSet::from_iter((100..200).map(join)).join_all().await;

    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(cluster.view().node_count(), 101);
}

#[tokio::test]
async fn rise_that_was_decided_before_the_join_of_an_older_node_conflicts() {
    let cluster = cluster_at_format_4().await;
    let raised =
        model::Cluster { format: FormatVersion::V5, ..(**cluster.view().cluster().unwrap()).clone() };

    admit_version_4(&cluster, 100, identity::Role::Worker).await.unwrap();
    let result = cluster.control.proposer().propose(vec![Change::Put(raised.into())]).await;

    assert!(matches!(result, Err(consensus::UpdateError::Conflict(_))), "{result:?}");
    assert_eq!(cluster.view().format(), FormatVersion::V4);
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
