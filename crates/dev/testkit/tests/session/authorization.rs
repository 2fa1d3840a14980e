//! Authorization: calls that a node must not make, whatever the role in its certificate.

use identity::{NODE_REMOVED_DETAILS, Role, Tls};
use tonic::{Code, Status};
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::raft_client::RaftClient;

use crate::cluster::{Cluster, Server, TIMEOUT, node_id};

/// Calls the methods that are reserved for managers, and returns the errors.
async fn manager_call_errors(server: &Server, tls: &Tls, name: &str) -> Vec<Status> {
    let channel = identity::channel(&server.address, tls);
    let (mut raft, mut dispatcher) = (RaftClient::new(channel.clone()), DispatcherClient::new(channel));
    let member =
        pb::Member { raft_id: 4242, node_id: node_id(name).to_string(), address: "127.0.0.1:1".into() };
    let entry = wire::entry::encode(
        &wire::entry::LogEntry {
            at: model::Timestamp(1),
            format: model::FormatVersion::CURRENT,
            changes: Vec::new(),
        },
        &store::View::default(),
    );
    let calls = [
        raft.propose(pb::ProposeRequest { entry: entry.into() }).await.err(),
        raft.add_member(pb::AddMemberRequest { member: Some(member) }).await.err(),
        raft.remove_member(pb::RemoveMemberRequest { raft_id: 1 }).await.err(),
        dispatcher.watch_settled(pb::WatchAppliedRequest {}).await.err(),
        dispatcher.relay(pb::RelayRequest::default()).await.err(),
        dispatcher.connect_node(tokio_stream::once(pb::ConnectionData::default())).await.err(),
        dispatcher.logs(pb::LogQuery::default()).await.err(),
    ];
    calls.into_iter().map(|refused| refused.expect("the call is refused")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_manager_is_denied_all_calls() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_node("m2", Role::Manager).await;
    let mut client = DispatcherClient::new(identity::channel(&server.address, &tls));
    let mut stream = client.watch_settled(pb::WatchAppliedRequest {}).await.unwrap().into_inner();
    assert!(stream.message().await.unwrap().is_some());

    cluster.control.remove_node(&node_id("m2").to_string(), true).await.unwrap();

    let until_end = async { while let Ok(Some(_)) = stream.message().await {} };
    tokio::time::timeout(TIMEOUT, until_end).await.expect("the stream ends");
    for refused in manager_call_errors(&server, &tls, "m2").await {
        assert_eq!(
            (refused.code(), refused.details()),
            (Code::PermissionDenied, NODE_REMOVED_DETAILS),
            "{refused}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_with_a_manager_certificate_has_no_manager_permissions() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    cluster.add_worker_node("w1").await;

    for refused in manager_call_errors(&server, &cluster.identity_as("w1", Role::Manager), "w1").await {
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
        assert!(refused.message().contains(&node_id("w1").to_string()), "{refused}");
    }
    assert_eq!(cluster.control.proposer().status().members.len(), 1);
}
