use control::{Admission, Rotation};
use identity::{CaSource, JoinToken, NewNode, RootCa};
use model::{Availability, NodeId, NodeState, Role};

use crate::support::Cluster;

fn admission(cluster: &Cluster) -> Admission {
    Admission::new(cluster.control.proposer().clone())
}

pub fn newcomer(id: NodeId, role: identity::Role, availability: &str) -> NewNode {
    NewNode {
        node_id: id.to_string(),
        role,
        availability: availability.into(),
        format_version: model::FormatVersion::CURRENT,
    }
}

#[tokio::test]
async fn admitted_node_exists_before_its_first_heartbeat() {
    let cluster = Cluster::new().await;
    let cases = [
        ("", identity::Role::Worker, Availability::Active, Role::Worker),
        ("active", identity::Role::Manager, Availability::Active, Role::Manager),
        ("pause", identity::Role::Worker, Availability::Pause, Role::Worker),
        ("drain", identity::Role::Worker, Availability::Drain, Role::Worker),
    ];

    for (place, (word, role, availability, in_cluster)) in cases.into_iter().enumerate() {
        let id = NodeId::from_bits(100 + place as u128);
        admission(&cluster).admit(newcomer(id, role, word)).await.unwrap();

        let view = cluster.view();
        let node = view.node(id).unwrap();
        assert_eq!(
            (node.spec.availability, node.spec.role, node.role),
            (availability, in_cluster, in_cluster)
        );
        assert_eq!(node.status.state, NodeState::Unknown);
        assert_eq!(admission(&cluster).role(&id.to_string()).await.unwrap(), role);
        assert!(admission(&cluster).is_down(&id.to_string()).await.unwrap());
    }
}

#[tokio::test]
async fn repeated_admission_leaves_the_node_unchanged() {
    let cluster = Cluster::new().await;
    let id = NodeId::from_bits(100);
    admission(&cluster).admit(newcomer(id, identity::Role::Worker, "drain")).await.unwrap();
    let version = cluster.view().node(id).unwrap().meta.version;

    admission(&cluster).admit(newcomer(id, identity::Role::Manager, "")).await.unwrap();

    let view = cluster.view();
    let node = view.node(id).unwrap();
    assert_eq!((node.meta.version, node.spec.role), (version, Role::Worker));
}

#[tokio::test]
async fn invalid_admission_requests_are_refused() {
    let cluster = Cluster::new().await;
    let id = NodeId::from_bits(100);

    let word = admission(&cluster).admit(newcomer(id, identity::Role::Worker, "lazy")).await.unwrap_err();
    let name = NewNode { node_id: "?".into(), ..newcomer(id, identity::Role::Worker, "") };
    let name = admission(&cluster).admit(name).await.unwrap_err();
    let unknown = admission(&cluster).role(&id.to_string()).await.unwrap_err();

    assert_eq!(word.message(), "invalid availability: \"lazy\"");
    assert_eq!(name.code(), tonic::Code::InvalidArgument);
    assert_eq!(unknown.code(), tonic::Code::PermissionDenied);
    assert!(cluster.view().node(id).is_none());
}

#[tokio::test]
async fn token_rotation_takes_effect_immediately() {
    let cluster = Cluster::new().await;
    let before = admission(&cluster).authority().await.unwrap();
    let found = (**cluster.view().cluster().unwrap()).clone();
    let root = RootCa::from_pem(&found.root_ca.certificate_pem, None).unwrap();
    let fresh = JoinToken::generate(&root);
    let rotate = Rotation { worker: Some(fresh.to_string()), ..Rotation::default() };

    cluster.control.update_cluster(found.meta.version, found.spec, rotate).await.unwrap();

    let after = admission(&cluster).authority().await.unwrap();
    assert!(after.tokens.worker.matches(&fresh) && !after.tokens.worker.matches(&before.tokens.worker));
    assert!(after.tokens.manager.matches(&before.tokens.manager));
    assert_eq!(after.cluster_id, found.id.to_string());
}

#[tokio::test]
async fn only_a_node_that_has_just_been_admitted_can_cancel_its_join() {
    let cluster = Cluster::new().await;
    let [recent, earlier] = [100, 101].map(NodeId::from_bits);
    for id in [recent, earlier] {
        admission(&cluster).admit(newcomer(id, identity::Role::Manager, "")).await.unwrap();
    }
    let raft = cluster.control.proposer().raft().clone();
    let an_hour_later = || model::Timestamp(1_000).plus(std::time::Duration::from_secs(3600));
    let later = Admission::new(consensus::Proposer::new(raft, an_hour_later, 1 << 20));

    admission(&cluster).cancel_join(&recent.to_string()).await.unwrap();
    let member = admission(&cluster).cancel_join(&cluster.node.to_string()).await.unwrap_err();
    let late = later.cancel_join(&earlier.to_string()).await.unwrap_err();

    let view = cluster.view();
    assert!(view.node(recent).is_none() && view.cluster().unwrap().removed_nodes.contains_key(&recent));
    assert_eq!(
        [member.message(), late.message()],
        ["it is a member of the Raft group", "it has not just joined"]
    );
    assert_eq!(view.node_count(), 2);
}
