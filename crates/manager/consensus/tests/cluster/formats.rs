//! Entries that this release cannot apply.

use consensus::{ClusterState, Config, Proposer, Raft, StopReason};
use model::Timestamp;
use store::View;
use wire::pb;
use wire::pb::raft_client::RaftClient;

use crate::support::{CONDITION_TIMEOUT, Hosts, Start};

/// An entry without changes, whose field 3 states format version 99.
const NEWER_ENTRY: [u8; 2] = [0x18, 99];
/// An entry without a version, with one change of the unknown kind 15.
const INVALID_ENTRY: [u8; 4] = [0x12, 2, 0x7a, 0];

async fn start(hosts: &Hosts, start: Start) -> Result<Raft<View>, consensus::StartError> {
    let (node_id, address) = ("node-1".to_owned(), "127.0.0.1:1".to_owned());
    let tls = hosts.tls(&node_id, identity::Role::Manager);
    let config = Config { dir: hosts.dir(1), raft_id: 1, node_id, address, ..Config::default() };
    Raft::start(config, ClusterState::default(), start, tls).await
}

fn rejection(outcome: &[u8]) -> String {
    wire::outcome::decode(outcome).unwrap_err().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_entry_is_not_acknowledged() {
    let hosts = Hosts::new();
    let raft = start(&hosts, Start::Bootstrap).await.unwrap();

    let applied = raft.propose(INVALID_ENTRY.into()).await.unwrap();

    assert!(rejection(&applied.outcome).starts_with("the managers rejected the change: changes[0].kind"));
    assert_eq!(raft.read_index().await.unwrap().index(), applied.index);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_keeps_a_forwarded_entry_of_a_later_release_out_of_its_log() {
    let hosts = Hosts::new();
    let raft = start(&hosts, Start::Bootstrap).await.unwrap();
    let routes = tonic::service::Routes::new(Proposer::new(raft.clone(), || Timestamp(0), 1024).service());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tls = hosts.tls("node-1", identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&address, &tls));
    let serving = tokio::spawn(identity::serve(listener, tls, routes, std::future::pending()));
    raft.read_index().await.unwrap();

    let response = client.propose(pb::ProposeRequest { entry: NEWER_ENTRY.to_vec().into() }).await.unwrap();

    assert!(rejection(&response.get_ref().outcome).contains("requires format version 99"));
    raft.propose(INVALID_ENTRY.into()).await.expect("the log goes on");
    serving.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_stops_before_an_entry_of_a_later_release_and_keeps_it() {
    let hosts = Hosts::new();
    let stops = async |raft: Raft<View>| {
        let reason = tokio::time::timeout(CONDITION_TIMEOUT, raft.stopped()).await.unwrap();
        assert!(
            matches!(&reason, StopReason::Unusable(text) if text.contains("format version 99")),
            "{reason}"
        );
    };
    let raft = start(&hosts, Start::Bootstrap).await.unwrap();

    raft.propose(NEWER_ENTRY.into()).await.unwrap_err();

    stops(raft).await;
    let forced = start(&hosts, Start::ForceNewCluster).await.err().unwrap();
    assert!(forced.to_string().contains("requires format version 99"), "{forced}");
    stops(start(&hosts, Start::Resume).await.unwrap()).await;
}
