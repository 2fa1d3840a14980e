//! Recovery from a directory after a stop, a crash, or damage.

use std::fs;
use std::path::PathBuf;

use consensus::StopReason;

use crate::support::{Hosts, Role, Start, leader_of, voters};

fn newest(hosts: &Hosts, raft_id: u64, prefix: &str) -> PathBuf {
    let mut found: Vec<PathBuf> = fs::read_dir(hosts.dir(raft_id))
        .unwrap()
        .map(|item| item.unwrap().path())
        .filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(prefix))
        .collect();
    found.sort();
    found.pop().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_of_all_managers_loses_no_data() {
    let mut hosts = Hosts::new();
    let managers = hosts.three().await;
    for count in 0..50 {
        managers[&(count % 3 + 1)].write(&format!("entry {count}")).await;
    }
    for manager in managers.into_values() {
        manager.crash().await;
    }

    let mut restarted = Vec::new();
    for raft_id in 1..=3 {
        restarted.push(hosts.start(raft_id, Start::Resume).await.unwrap());
    }

    for manager in &restarted {
        let view = manager.raft.read_index().await.unwrap();
        assert_eq!(view.len(), 50);
    }
    restarted[0].write("and goes on").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_behind_the_compacted_log_gets_a_snapshot() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.snapshot_every = 50;
        config.keep_for_slow_followers = 5;
    };
    let mut managers = hosts.three().await;
    let leader = leader_of(&managers);
    let stopped_id = leader % 3 + 1;
    managers.remove(&stopped_id).unwrap().crash().await;
    for count in 0..200 {
        // A state of several megabytes is sent in several chunks.
        managers[&leader].write(&format!("{count} {}", "x".repeat(20_000))).await;
    }
    managers[&leader].write("last").await;

    let restarted = hosts.start(stopped_id, Start::Resume).await.unwrap();

    restarted.wait_until_holds("last").await;
    assert_eq!(restarted.raft.views().borrow().len(), 201);
    restarted.write("and goes on").await;
    restarted.crash().await;
    let restarted_again = hosts.start(stopped_id, Start::Resume).await.unwrap();
    restarted_again.wait_until_holds("and goes on").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn torn_tail_is_truncated_and_acknowledged_writes_are_kept() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    for count in 0..20 {
        manager.write(&format!("entry {count}")).await;
    }
    manager.crash().await;
    let log = newest(&hosts, 1, "log-0");
    let bytes = fs::read(&log).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    fs::OpenOptions::new().write(true).open(&log).unwrap().set_len(end as u64 - 10).unwrap();

    let restarted = hosts.start(1, Start::Resume).await.unwrap();

    restarted.wait_until_holds("entry 18").await;
    assert!(!restarted.holds("entry 19"));
    restarted.write("and goes on").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_log_fails_startup_and_names_the_file() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    for count in 0..20 {
        manager.write(&format!("entry {count}")).await;
    }
    manager.crash().await;
    let log = newest(&hosts, 1, "log-0");
    let mut bytes = fs::read(&log).unwrap();
    bytes[700] ^= 1;
    fs::write(&log, bytes).unwrap();

    let refused = hosts.start(1, Start::Resume).await.err().unwrap().to_string();

    assert!(refused.contains(log.to_str().unwrap()) && refused.contains("damaged"), "{refused}");
    assert!(refused.contains("backup"), "it says what to do: {refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_manager_recovers_the_entries_before_the_corruption() {
    fn last_byte(bytes: &[u8]) -> usize {
        bytes.iter().rposition(|byte| *byte != 0).unwrap()
    }
    /// In the header, which takes the whole file with it.
    fn salt(_bytes: &[u8]) -> usize {
        20
    }
    type Position = fn(&[u8]) -> usize;

    for (position, kept_count) in [(last_byte as Position, 19), (salt, 0)] {
        let mut hosts = Hosts::new();
        let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
        for count in 0..20 {
            manager.write(&format!("entry {count}")).await;
        }
        manager.crash().await;
        let log = newest(&hosts, 1, "log-0");
        let mut damaged = fs::read(&log).unwrap();
        let position = position(&damaged);
        damaged[position] ^= 1;
        fs::write(&log, &damaged).unwrap();

        let refused = hosts.start(1, Start::Resume).await.err().unwrap().to_string();
        let forced = hosts.start(1, Start::ForceNewCluster).await.unwrap();

        assert!(refused.contains("`drover swarm init --force-new-cluster`, which loses"), "{refused}");
        forced.write("and goes on").await;
        assert_eq!(forced.raft.views().borrow().len(), kept_count + 1);
        assert!(!forced.holds("entry 19"));
        let copy = log.with_file_name(format!("{}.damaged-1", log.file_name().unwrap().to_string_lossy()));
        assert!(fs::read(copy).unwrap() == damaged);
        forced.crash().await;
        let restarted = hosts.start(1, Start::Resume).await.unwrap();
        restarted.wait_until_holds("and goes on").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_manager_recovers_from_its_snapshot_without_a_log() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| config.snapshot_every = 1;
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    let index = manager.write("entry").await;
    let snapshot = |at: u64| format!("snapshot-{at:020}");
    while *newest(&hosts, 1, "snapshot-").file_name().unwrap().to_string_lossy() < *snapshot(index) {
        manager.write("another").await;
    }
    manager.stop().await;
    for item in fs::read_dir(hosts.dir(1)).unwrap().map(Result::unwrap) {
        if item.file_name().to_string_lossy().starts_with("log-") {
            fs::remove_file(item.path()).unwrap();
        }
    }

    let forced = hosts.start(1, Start::ForceNewCluster).await.unwrap();

    forced.write("and goes on").await;
    assert!(forced.holds("entry"));
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_snapshot_fails_startup_and_names_the_file() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    manager.write("entry").await;
    manager.crash().await;
    let snapshot = newest(&hosts, 1, "snapshot-");
    let mut bytes = fs::read(&snapshot).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&snapshot, bytes).unwrap();

    let refused = hosts.start(1, Start::Resume).await.err().unwrap().to_string();

    assert!(refused.contains(snapshot.to_str().unwrap()) && refused.contains("damaged"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_is_exclusive_to_one_process_and_one_cluster() {
    let mut hosts = Hosts::new();
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();

    let error_while_running = hosts.start_second_process(1, Start::Resume).await.err().unwrap().to_string();
    manager.crash().await;
    let bootstrap_error = hosts.start(1, Start::Bootstrap).await.err().unwrap().to_string();
    let absent = hosts.start(2, Start::Resume).await.err().unwrap().to_string();

    assert!(error_while_running.contains("in use by another process"), "{error_while_running}");
    assert!(bootstrap_error.contains("holds a manager's log already"), "{bootstrap_error}");
    assert!(absent.contains("holds no log"), "{absent}");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_encrypted_on_disk() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| config.snapshot_every = 1;
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    for _ in 0..3 {
        manager.write("a secret of the cluster").await;
    }
    manager.crash().await;

    for item in fs::read_dir(hosts.dir(1)).unwrap() {
        let bytes = fs::read(item.unwrap().path()).unwrap();
        assert!(!bytes.windows(8).any(|window| window == b"a secret"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_survivor_becomes_a_new_cluster_with_every_object_kept() {
    let mut hosts = Hosts::new();
    let managers = hosts.three().await;
    for count in 0..20 {
        managers[&2].write(&format!("entry {count}")).await;
    }
    for manager in managers.into_values() {
        manager.crash().await;
    }

    let forced = hosts.start(2, Start::ForceNewCluster).await.unwrap();

    let status = forced.wait_until(|status| status.is_leader()).await;
    assert_eq!(voters(&status), 1);
    assert_eq!(forced.raft.views().borrow().len(), 20);
    forced.write("and goes on").await;
    let new_manager = hosts.join(4, 2).await;
    new_manager.wait_until(|status| voters(status) == 2).await;
    new_manager.wait_until_holds("and goes on").await;
    forced.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn surviving_majority_keeps_its_log_when_another_manager_forces_a_new_cluster() {
    let mut hosts = Hosts::new();
    let mut managers = hosts.three().await;
    managers[&1].write("before").await;
    managers.remove(&1).unwrap().crash().await;
    managers[&2].wait_until(|status| status.leader.as_ref().is_some_and(|leader| leader.raft_id != 1)).await;
    managers[&2].write("acknowledged by two").await;

    let forced = hosts.start(1, Start::ForceNewCluster).await.unwrap();
    forced.write("alone").await;
    // Each of them becomes the leader once, and receives messages from the first manager.
    for _ in 0..2 {
        let leader = leader_of(&managers);
        for count in 0..20 {
            managers[&leader].write(&format!("{count}")).await;
        }
        managers[&leader].raft.transfer_leadership(None).await.unwrap();
        managers[&(5 - leader)].wait_until(|status| status.is_leader()).await;
    }

    for manager in managers.values() {
        assert_ne!(manager.raft.status().borrow().role, Role::Removed);
        assert!(manager.holds("acknowledged by two") && !manager.holds("alone"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn managers_removed_by_force_learn_it_and_their_logs_are_archived() {
    let mut hosts = Hosts::new();
    let managers = hosts.three().await;
    managers[&2].write("entry").await;
    for manager in managers.values() {
        manager.wait_until_holds("entry").await;
    }
    for manager in managers.into_values() {
        manager.crash().await;
    }
    let forced = hosts.start(1, Start::ForceNewCluster).await.unwrap();
    forced.write("alone").await;
    // One of their nodes was removed from the new cluster's list.
    forced.tls.set_revoked(["node-3".to_owned()].into());

    let restarted =
        [hosts.start(2, Start::Resume).await.unwrap(), hosts.start(3, Start::Resume).await.unwrap()];

    for (manager, raft_id) in restarted.into_iter().zip([2, 3]) {
        manager.wait_until(|status| status.role == Role::Removed).await;
        manager.stop().await;
        assert!(!hosts.dir(raft_id).exists());
        assert!(hosts.dir(raft_id).with_file_name(format!("{raft_id}.former-1")).exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_directory_copy_is_reported_with_the_remedy() {
    let mut hosts = Hosts::without_election_timeout();
    let mut managers = hosts.three().await;
    let stopped_id = leader_of(&managers) % 3 + 1;
    managers.remove(&stopped_id).unwrap().crash().await;
    let copy = hosts.dir(stopped_id).with_file_name("copy");
    fs::create_dir(&copy).unwrap();
    for item in fs::read_dir(hosts.dir(stopped_id)).unwrap().map(Result::unwrap) {
        fs::copy(item.path(), copy.join(item.file_name())).unwrap();
    }
    let restarted = hosts.start(stopped_id, Start::Resume).await.unwrap();
    for count in 0..20 {
        restarted.write(&format!("entry {count}")).await;
    }
    restarted.crash().await;
    fs::remove_dir_all(hosts.dir(stopped_id)).unwrap();
    fs::rename(&copy, hosts.dir(stopped_id)).unwrap();

    let outdated = hosts.start(stopped_id, Start::Resume).await.unwrap();

    let stopped =
        tokio::time::timeout(crate::support::CONDITION_TIMEOUT, outdated.raft.stopped()).await.unwrap();
    let StopReason::Unusable(reason) = stopped else { panic!("{stopped}") };
    assert!(reason.contains("older copy") && reason.contains("drover swarm leave --force"), "{reason}");
}
