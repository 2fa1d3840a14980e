use std::time::Duration;

use consensus::Start;
use wire::pb;
use wire::pb::raft_client::RaftClient;

use crate::support::{Hosts, voters};

/// With a second voter that cannot be reached, the only manager would have no quorum.
#[tokio::test(flavor = "multi_thread")]
async fn manager_unreachable_from_the_leader_cannot_join() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    manager.wait_until(|status| status.is_leader()).await;
    let tls = hosts.tls("node-2", identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(1), &tls));

    let member = pb::Member { raft_id: 2, node_id: "node-2".into(), address: "127.0.0.1:1".into() };
    let answer = client.add_member(pb::AddMemberRequest { member: Some(member) }).await.unwrap().into_inner();

    assert!(answer.refused.contains("cannot connect to 127.0.0.1:1"), "{}", answer.refused);
    assert!(answer.refused.contains("--advertise-addr"), "{}", answer.refused);
    assert_eq!(manager.raft.status().borrow().members.len(), 1);
    manager.write("unharmed").await;
}

/// A manager that is rejected gives up its log and its raft id, although it may have been added.
#[tokio::test(flavor = "multi_thread")]
async fn join_that_cannot_be_committed_now_is_not_rejected() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.propose_timeout = Duration::from_secs(1);
        // The leader remains one without a quorum for longer than the change may take.
        (config.election_ticks, config.election_ticks_max) = (100, 160);
    };
    let leader = hosts.start(1, Start::Bootstrap).await.unwrap();
    leader.wait_until(|status| status.is_leader()).await;
    let other = hosts.join(2, 1).await;
    leader.wait_until(|status| voters(status) == 2).await;
    other.crash().await;
    let tls = hosts.tls("node-3", identity::Role::Manager);
    let mut client = RaftClient::new(identity::channel(&hosts.address(1), &tls));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();

    let member = pb::Member { raft_id: 3, node_id: "node-3".into(), address };
    let result = client.add_member(pb::AddMemberRequest { member: Some(member) }).await;

    assert_eq!(result.unwrap_err().code(), tonic::Code::Unavailable);
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_leaves_through_any_other() {
    let mut hosts = Hosts::without_election_timeout();
    let managers = hosts.three().await;
    let tls = hosts.tls("node-3", identity::Role::Manager);

    consensus::leave(3, &[hosts.address(2)], &tls).await.unwrap();
    consensus::leave(3, &[hosts.address(1)], &tls).await.unwrap();

    managers[&1].wait_until(|status| voters(status) == 2).await;
    managers[&1].write("without it").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_catches_up_with_a_leader_that_joined_while_it_was_away() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    managers.remove(&3).unwrap().stop().await;
    let newcomer = hosts.join(4, 1).await;
    newcomer.wait_until(|status| voters(status) == 4).await;
    while !newcomer.raft.status().borrow().is_leader() {
        for manager in managers.values() {
            let _retried = manager.raft.transfer_leadership(Some(4)).await;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    newcomer.write("meanwhile").await;

    let returned = hosts.start(3, Start::Resume).await.unwrap();

    returned.wait_until_holds("meanwhile").await;
}
