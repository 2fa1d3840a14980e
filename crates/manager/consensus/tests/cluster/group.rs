//! Membership changes, and the errors of those that are rejected.

use std::time::Duration;

use consensus::MemberError;
use wire::pb;
use wire::pb::raft_client::RaftClient;

use crate::support::{Hosts, Role, Start, leader_of, voters};

#[tokio::test(flavor = "multi_thread")]
async fn removal_that_would_lose_quorum_is_refused_with_member_counts() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    let leader = leader_of(&managers);
    let (stopped_id, remaining_id) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    managers.remove(&stopped_id).unwrap().crash().await;
    let is_reported_unreachable =
        |member: &consensus::Member| member.raft_id == stopped_id && !member.is_reachable;
    managers[&leader].wait_until(|status| status.members.iter().any(is_reported_unreachable)).await;

    let refused = managers[&remaining_id].raft.remove_member(remaining_id).await.unwrap_err();

    let MemberError::Refused(reason) = refused else { panic!("{refused}") };
    assert!(reason.contains("of the 2 managers left 2 must be reachable, and 1 is"), "{reason}");
    managers[&remaining_id].raft.remove_member(stopped_id).await.unwrap();
    managers[&remaining_id].wait_until(|status| voters(status) == 2).await;
    managers[&remaining_id].write("two are enough for two").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn last_manager_cannot_be_removed() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();

    let refused = manager.raft.remove_member(1).await.unwrap_err();

    assert!(refused.to_string().contains("last manager"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_leader_transfers_leadership_and_learns_of_its_removal() {
    let mut hosts = Hosts::new();
    let managers = hosts.three().await;
    let leader = leader_of(&managers);

    managers[&leader].raft.remove_member(leader).await.unwrap();

    managers[&leader].wait_until(|status| status.role == Role::Removed).await;
    let other = &managers[&(leader % 3 + 1)];
    other.wait_until(|status| voters(status) == 2).await;
    other.write("without it").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_manager_cannot_rejoin_with_its_raft_id() {
    let mut hosts = Hosts::without_election_timeout();
    let mut managers = hosts.three().await;
    managers[&1].raft.remove_member(3).await.unwrap();
    managers.remove(&3).unwrap().crash().await;
    std::fs::remove_dir_all(hosts.dir(3)).unwrap();

    let addresses = vec![hosts.address(1), hosts.address(2)];
    let refused = hosts.start(3, Start::Join { via: addresses }).await.err().unwrap();

    assert!(refused.to_string().contains("was removed from the cluster"), "{refused}");
}

/// They learn of the removal from their logs at first, and from their snapshots later.
#[tokio::test(flavor = "multi_thread")]
async fn removed_manager_is_refused_after_restarts_of_the_others() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.snapshot_every = 20;
        config.keep_for_slow_followers = 0;
    };
    let mut managers = hosts.three().await;
    let leader = leader_of(&managers);
    let stopped_id = leader % 3 + 1;
    managers.remove(&stopped_id).unwrap().crash().await;
    managers[&leader].raft.remove_member(stopped_id).await.unwrap();
    for manager in managers.values() {
        manager.wait_until(|status| voters(status) == 2).await;
    }

    for round in 0..2 {
        let others: Vec<u64> = managers.keys().copied().collect();
        for manager in std::mem::take(&mut managers).into_values() {
            manager.crash().await;
        }
        for raft_id in others {
            managers.insert(raft_id, hosts.start(raft_id, Start::Resume).await.unwrap());
        }

        let restarted = hosts.start(stopped_id, Start::Resume).await.unwrap();

        restarted.wait_until(|status| status.role == Role::Removed).await;
        restarted.stop().await;
        for count in 0..30 {
            managers[&leader].write(&format!("{count} of round {round}")).await;
        }
        assert!(managers.values().all(|manager| voters(&manager.raft.status().borrow()) == 2));
    }
}

/// Its messages are refused while the status of the one it talks to changes all the time.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_from_a_removed_manager_do_not_disrupt_the_group() {
    let mut hosts = Hosts::without_election_timeout();
    let mut managers = hosts.three().await;
    managers[&1].raft.remove_member(3).await.unwrap();
    managers.remove(&3).unwrap().crash().await;
    let client =
        RaftClient::new(identity::channel(&hosts.address(1), &hosts.tls("node-3", identity::Role::Manager)));
    let mut message = raft::eraftpb::Message { to: 1, from: 3, ..Default::default() };
    message.set_msg_type(raft::eraftpb::MessageType::MsgRequestPreVote);
    let data: bytes::Bytes = protobuf::Message::write_to_bytes(&message).unwrap().into();

    let senders: Vec<_> = (0..4)
        .map(|_| {
            let (mut client, data) = (client.clone(), data.clone());
            tokio::spawn(async move {
                for _ in 0..2_000 {
                    let message = pb::RaftMessage { data: data.clone(), disk_full: false };
                    client.step(tokio_stream::iter([message])).await.unwrap_err();
                }
            })
        })
        .collect();
    while !senders.iter().all(|task| task.is_finished()) {
        managers[&1].write("unharmed").await;
    }
}

/// A demoted node has a manager's certificate until that expires.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_is_no_member_deposes_no_leader() {
    let mut hosts = Hosts::without_election_timeout();
    let managers = hosts.three().await;
    let tls = hosts.tls("node-9", identity::Role::Manager);

    for (raft_id, manager) in &managers {
        let mut client = RaftClient::new(identity::channel(&hosts.address(*raft_id), &tls));
        let mut message = raft::eraftpb::Message { to: *raft_id, from: 9, term: 1000, ..Default::default() };
        message.set_msg_type(raft::eraftpb::MessageType::MsgHeartbeat);
        let data = protobuf::Message::write_to_bytes(&message).unwrap().into();
        manager.wait_until(|status| status.leader.as_ref().is_some_and(|leader| leader.is_reachable)).await;

        let refused = client.step(tokio_stream::iter([pb::RaftMessage { data, disk_full: false }])).await;

        assert_eq!(refused.unwrap_err().code(), tonic::Code::PermissionDenied, "manager {raft_id}");
    }
    managers[&1].write("unharmed").await;
    assert!(managers.values().all(|manager| manager.raft.status().borrow().term < 1000));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_cannot_join_with_the_raft_id_of_another() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    manager.wait_until(|status| status.is_leader()).await;
    let tls = hosts.tls("node-9", identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(1), &tls));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();

    let member = pb::Member { raft_id: 1, node_id: "node-9".into(), address };
    let response =
        client.add_member(pb::AddMemberRequest { member: Some(member) }).await.unwrap().into_inner();

    assert!(response.refused.contains("raft id 1 belongs to manager node-1"), "{}", response.refused);
    assert_eq!(manager.raft.status().borrow().members[0].node_id, "node-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_an_unreachable_address_fails_with_the_address_and_the_cause() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| config.join_timeout = Duration::from_millis(500);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable_address = listener.local_addr().unwrap().to_string();
    drop(listener);

    let refused = hosts.start(2, Start::Join { via: vec![unreachable_address.clone()] }).await.err().unwrap();

    let text = refused.to_string();
    assert!(text.contains(&unreachable_address) && text.contains("refused"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_is_refused() {
    let mut hosts = Hosts::new();
    let _manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    let tls = hosts.tls("a-worker", identity::Role::Worker);
    let mut client = RaftClient::new(identity::channel(&hosts.address(1), &tls));

    let refused = client.propose(pb::ProposeRequest { entry: b"x".to_vec().into() }).await.unwrap_err();

    assert_eq!(refused.code(), tonic::Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_cannot_join_under_another_identity_or_send_invalid_messages() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    let tls = hosts.tls("node-9", identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(1), &tls));

    let member = pb::Member { raft_id: 8, node_id: "node-8".into(), address: "127.0.0.1:1".into() };
    let join_error = client.add_member(pb::AddMemberRequest { member: Some(member) }).await.unwrap_err();
    let invalid_message = pb::RaftMessage { data: vec![0xff; 100].into(), disk_full: false };
    let step_error = client.step(tokio_stream::iter([invalid_message])).await.unwrap_err();

    assert_eq!(join_error.code(), tonic::Code::PermissionDenied);
    assert_eq!(step_error.code(), tonic::Code::InvalidArgument);
    manager.write("unharmed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejoining_node_replaces_its_former_raft_member() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    let leader = leader_of(&managers);
    let removed_id = leader % 3 + 1;
    managers.remove(&removed_id).unwrap().crash().await;
    let node_id = format!("node-{removed_id}");
    let tls = hosts.tls(&node_id, identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(leader), &tls));

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let member = pb::Member { raft_id: 8, node_id, address: listener.local_addr().unwrap().to_string() };
    let response =
        client.add_member(pb::AddMemberRequest { member: Some(member) }).await.unwrap().into_inner();

    assert_eq!(response.refused, "");
    let is_moved = |status: &consensus::Status| {
        let has_member = |raft_id| status.members.iter().any(|member| member.raft_id == raft_id);
        has_member(8) && !has_member(removed_id) && status.removed.contains(&removed_id)
    };
    managers[&leader].wait_until(is_moved).await;
    managers[&leader].write("as before").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_announces_its_new_address() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    managers.remove(&3).unwrap().stop().await;
    let before = hosts.forget_address(3);

    let moved_manager = hosts.start(3, Start::Resume).await.unwrap();

    let after = hosts.address(3);
    assert_ne!(before, after);
    let has_new_address = |member: &consensus::Member| member.raft_id == 3 && member.address == after;
    managers[&1].wait_until(|status| status.members.iter().any(has_new_address)).await;
    moved_manager.write("from the new place").await;
}
