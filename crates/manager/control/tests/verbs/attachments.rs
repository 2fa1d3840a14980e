use allocator::AttachedContainer;
use control::{Attachments, ErrorKind};
use model::{AttachmentId, NodeId};

use crate::support::Cluster;

const NETWORKS: &str =
    "net open attachable subnet=10.0.1.0/29 vni=4097 | net shut subnet=10.0.2.0/24 vni=4098";

fn guest(number: u128, node: NodeId) -> AttachedContainer {
    let container = format!("box{number}");
    let names = vec![container.clone()];
    AttachedContainer { id: AttachmentId::from_bits(number), node, container, names, address: None }
}

#[tokio::test]
async fn nodes_find_attachable_networks() {
    let cluster = Cluster::new().await;
    cluster.propose_notation(NETWORKS).await;
    let attachments = Attachments::new(cluster.control.proposer().clone());

    let open = attachments.find("open").await.unwrap();
    let shut = attachments.find("shut").await.unwrap_err();
    let none = attachments.find("nope").await.unwrap_err();
    let shut_id = cluster.view().network_by_name("shut").unwrap().id;
    let joined = attachments.attach(shut_id, guest(1, cluster.node)).await.unwrap_err();

    assert_eq!(open.spec.name, "open");
    assert_eq!(
        (shut.kind, shut.message.as_str()),
        (ErrorKind::PermissionDenied, "network shut not manually attachable")
    );
    assert_eq!((none.kind, none.message.as_str()), (ErrorKind::NotFound, "network nope not found"));
    assert_eq!(
        (joined.kind, joined.message),
        (ErrorKind::PermissionDenied, format!("network {shut_id} not manually attachable"))
    );
    assert!(cluster.view().network(shut_id).unwrap().attachments.is_empty());
}

#[tokio::test]
async fn network_with_an_attached_container_cannot_be_removed() {
    let cluster = Cluster::new().await;
    cluster.propose_notation(NETWORKS).await;
    let attachments = Attachments::new(cluster.control.proposer().clone());
    let network = attachments.find("open").await.unwrap().id;

    let given = attachments.attach(network, guest(1, cluster.node)).await.unwrap();
    let again = attachments.attach(network, guest(1, cluster.node)).await.unwrap();
    let in_use = cluster.control.remove_network("open").await.unwrap_err();
    let stranger = attachments.attach(network, guest(2, NodeId::from_bits(77))).await.unwrap_err();
    attachments.detach(NodeId::from_bits(77), &[given.id]).await.unwrap();
    assert_eq!(cluster.view().network(network).unwrap().attachments.len(), 1, "it is another node's");
    attachments.detach(cluster.node, &[given.id, AttachmentId::from_bits(9)]).await.unwrap();
    cluster.control.remove_network("open").await.unwrap();

    assert_eq!((given.address.to_string().as_str(), &given), ("10.0.1.2", &again));
    assert_eq!(stranger.kind, ErrorKind::NotFound);
    assert!(in_use.message.starts_with("network open is in use by container box1 on node "), "{in_use}");
    let gone = attachments.attach(network, guest(1, cluster.node)).await.unwrap_err();
    assert_eq!(gone.kind, ErrorKind::NotFound);
}

#[tokio::test]
async fn concurrent_attachments_get_different_addresses() {
    let cluster = Cluster::new().await;
    cluster.propose_notation(NETWORKS).await;
    let attachments = Attachments::new(cluster.control.proposer().clone());
    let network = attachments.find("open").await.unwrap().id;

    let joining = (1..=6).map(|number| {
        let (attachments, guest) = (attachments.clone(), guest(number, cluster.node));
        tokio::spawn(async move { attachments.attach(network, guest).await })
    });
    let mut given = Vec::new();
    for joined in joining.collect::<Vec<_>>() {
        given.push(joined.await.unwrap());
    }

    let mut last: Vec<u8> = given.iter().flatten().map(|held| held.address.octets()[3]).collect();
    last.sort_unstable();
    assert_eq!(last, [2, 3, 4, 5, 6]);
    let refused = given.into_iter().find_map(Result::err).unwrap();
    assert!(refused.message.contains("has no free address"), "{refused}");
}
