//! Managers over loopback TCP and mutual TLS, with directories on disk.

#![allow(clippy::unwrap_used)]

mod crash;
mod formats;
mod former_members;
mod full;
mod group;
mod joining;
mod recovery;
mod support;

use std::time::{Duration, Instant};

use consensus::{ProposeError, ReadError};
use support::{CONDITION_TIMEOUT, Hosts, Role, Start, leader_of, voters};

#[tokio::test(flavor = "multi_thread")]
async fn single_manager_accepts_writes_and_returns_the_outcome() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();

    let applied = manager.raft.propose(b"abc".to_vec()).await.unwrap();

    assert_eq!(applied.outcome, b"cba");
    assert!(manager.holds("abc"));
    assert_eq!(manager.raft.status().borrow().role, Role::Leader);
    manager.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joined_managers_become_voters_and_all_accept_writes() {
    let mut hosts = Hosts::without_election_timeout();
    let managers = hosts.three().await;

    for (raft_id, manager) in &managers {
        let entry = format!("from {raft_id}");
        manager.write(&entry).await;
        assert!(manager.holds(&entry), "a write is in the view of the manager that took it");
        let view = managers[&(raft_id % 3 + 1)].raft.read_index().await.unwrap();
        assert!(view.values().any(|value| value == entry.as_bytes()), "a current read shows it elsewhere");
    }

    let status = managers[&2].raft.status().borrow().clone();
    assert_eq!(voters(&status), 3);
    for manager in managers.into_values() {
        manager.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_leader_is_replaced_and_the_next_write_succeeds() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    managers[&2].write("before").await;
    let leader = leader_of(&managers);

    managers.remove(&leader).unwrap().crash().await;
    let survivor = managers.values().next().unwrap();
    let after = async {
        loop {
            match survivor.raft.propose(b"after".to_vec()).await {
                // It was sent before the connection was seen to have closed.
                Err(ProposeError::Unknown) => {}
                answered => break answered,
            }
        }
    };
    let after = tokio::time::timeout(CONDITION_TIMEOUT, after).await.expect("another manager leads");

    after.unwrap();
    assert!(survivor.holds("before") && survivor.holds("after"));
    let restarted = hosts.start(leader, Start::Resume).await.unwrap();
    restarted.wait_until_holds("after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_whose_process_has_ended_is_replaced_before_the_election_timeout() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.tick = Duration::from_millis(20);
        (config.election_ticks, config.election_ticks_max) = (100_000, 100_001);
        // What is left of the timeout depends on this, so that the vote is not split.
        config.heartbeat_ticks = if config.raft_id == 3 { 20 } else { 2 };
    };
    let mut managers = hosts.three().await;

    managers.remove(&1).unwrap().crash().await;

    managers[&2].wait_until(|status| status.leader.as_ref().is_some_and(|leader| leader.raft_id != 1)).await;
    managers[&2].write("after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_shutdown_transfers_leadership_without_an_election_timeout() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    let leader = leader_of(&managers);
    let term = managers[&leader].raft.status().borrow().term;

    managers.remove(&leader).unwrap().stop().await;

    // The manager that is not the successor may learn of it later.
    assert!(managers.values().any(|manager| manager.raft.status().borrow().term > term));
    let survivor = managers.values().next().unwrap();
    survivor.wait_until(|status| status.leader.as_ref().is_some_and(|next| next.raft_id != leader)).await;
    survivor.write("after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_and_reads_without_quorum_fail_with_the_docker_message() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| config.leader_timeout = Duration::from_secs(1);
    let mut managers = hosts.three().await;
    let survivor = managers.remove(&2).unwrap();
    for manager in managers.into_values() {
        manager.crash().await;
    }
    survivor.wait_until(|status| status.leader.is_none()).await;

    let write = survivor.raft.propose(b"lost".to_vec()).await.unwrap_err();
    let read = survivor.raft.read_index().await.unwrap_err();

    assert_eq!((&write, &read), (&ProposeError::NoLeader, &ReadError::NoLeader));
    assert!(write.to_string().starts_with("The swarm does not have a leader."), "{write}");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_are_empty_or_too_large_are_refused() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();

    let limit = consensus::ENTRY_BYTES_MAX;
    let large = manager.raft.propose(vec![1; limit + 1]).await;
    let empty = manager.raft.propose(Vec::new()).await;
    let result = manager.raft.propose(vec![1; limit]).await;

    assert_eq!(large, Err(ProposeError::TooLarge { size: limit + 1, limit }));
    assert_eq!(empty, Err(ProposeError::Empty));
    assert!(result.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_proposals_get_their_own_outcomes() {
    let mut hosts = Hosts::without_election_timeout();
    let managers = hosts.three().await;
    let mut writers = tokio::task::JoinSet::new();

    for number in 0..300 {
        let raft = managers[&leader_of(&managers)].raft.clone();
        let padding = "x".repeat(if number % 100 == 50 { 300_000 } else { 1 });
        let entry = format!("{number}{padding}");
        writers.spawn(async move { (raft.propose(entry.clone().into_bytes()).await.unwrap(), entry) });
    }

    for (applied, entry) in writers.join_all().await {
        assert!(applied.outcome.into_iter().eq(entry.bytes().rev()), "entry {}", applied.index);
        for manager in managers.values() {
            manager.wait_until_holds(&entry).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_entry_reaches_followers() {
    let mut hosts = Hosts::new();
    let managers = hosts.three().await;

    for count in 0..8 {
        let start = Instant::now();
        let done = managers[&3].raft.propose(vec![b'x'; 1 << 20]).await.map(|applied| applied.index);
        let states: Vec<_> =
            managers.values().map(|manager| manager.raft.status().borrow().clone()).collect();
        assert!(done.is_ok(), "entry {count}: {done:?} after {:?}: {states:#?}", start.elapsed());
    }

    managers[&2].write("behind it").await;
}

#[tokio::test]
async fn entries_are_replicated_while_the_main_runtime_is_blocked() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.raft_runtime = Some(consensus::raft_runtime().unwrap());
        // An election would need new connections, which the main runtime accepts.
        (config.election_ticks, config.election_ticks_max) = (100_000, 100_001);
    };
    let managers = hosts.three().await;
    let leader = managers[&leader_of(&managers)].raft.clone();

    let write = move || tokio::runtime::Runtime::new().unwrap().block_on(leader.propose(b"abc".to_vec()));
    let applied = std::thread::spawn(write).join().unwrap();

    assert_eq!(applied.unwrap().outcome, b"cba");
}
