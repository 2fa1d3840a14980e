//! Nodes that were removed from the group, and still have a manager's certificate.

use std::time::Duration;

use model::NodeId;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use tonic::Code;
use wire::pb;
use wire::pb::raft_client::RaftClient;

use crate::support::{CONDITION_TIMEOUT, Hosts, Manager, Start, voters};

const NODE: NodeId = NodeId::from_bits(1 << 40);

async fn join(hosts: &mut Hosts, demotions: u32) -> Manager {
    let start = Start::Join { via: vec![hosts.address(1)] };
    let manager = hosts.start_as(NODE.to_string(), consensus::raft_id(NODE, demotions), start).await.unwrap();
    manager.wait_until(|status| voters(status) == 4).await;
    manager
}

#[tokio::test(flavor = "multi_thread")]
async fn leaderless_manager_accepts_a_demoted_node_only_after_it_has_rejoined() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    let demoted = join(&mut hosts, 0).await;
    managers[&1].raft.remove_member(consensus::raft_id(NODE, 0)).await.unwrap();
    managers[&3].wait_until(|status| !status.removed.is_empty()).await;
    demoted.stop().await;
    for raft_id in [1, 2] {
        managers.remove(&raft_id).unwrap().stop().await;
    }
    managers[&3].wait_until(|status| status.leader.is_none()).await;

    assert_refused(&hosts).await;

    managers.remove(&3).unwrap().stop().await;
    for raft_id in [1, 2] {
        managers.insert(raft_id, hosts.start(raft_id, Start::Resume).await.unwrap());
    }
    let promoted = join(&mut hosts, 1).await;
    let transfer = async {
        while !promoted.raft.status().borrow().is_leader() {
            for manager in managers.values() {
                let _retried = manager.raft.transfer_leadership(Some(consensus::raft_id(NODE, 1))).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(CONDITION_TIMEOUT, transfer).await.expect("it leads");
    promoted.write("meanwhile").await;

    let returned = hosts.start(3, Start::Resume).await.unwrap();

    returned.wait_until_holds("meanwhile").await;
}

/// Sends a heartbeat and a snapshot to manager 3, as the demoted node with an unknown Raft id.
async fn assert_refused(hosts: &Hosts) {
    let tls = hosts.tls(&NODE.to_string(), identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(3), &tls));
    let message = |msg_type| {
        Message { msg_type, from: 77, to: 3, term: 99, ..Message::default() }.write_to_bytes().unwrap().into()
    };
    let heartbeat = pb::RaftMessage { data: message(MessageType::MsgHeartbeat), disk_full: false };
    let part = Some(pb::snapshot_chunk::Part::Message(message(MessageType::MsgSnapshot)));

    let stepped = client.step(tokio_stream::iter([heartbeat])).await.unwrap_err();
    let installed = client.install(tokio_stream::iter([pb::SnapshotChunk { part }])).await.unwrap_err();

    for refusal in [stepped, installed] {
        assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal}");
        assert!(refusal.message().contains("was demoted"), "{refusal}");
    }
}
