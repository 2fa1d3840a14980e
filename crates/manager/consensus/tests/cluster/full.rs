//! A full disk, as a small tmpfs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus::ProposeError;
use tokio::time::Instant;

use crate::support::{CONDITION_TIMEOUT, Hosts, Start, leader_of};

struct Tmpfs(PathBuf);

impl Tmpfs {
    fn mount(at: &Path, size: &str) -> Self {
        fs::create_dir_all(at).unwrap();
        let options = format!("size={size}");
        let done = Command::new("mount").args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(at).status();
        assert!(done.unwrap().success(), "mounting a tmpfs needs root: run this test as root");
        Self(at.to_path_buf())
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn full_disk_refuses_writes_and_loses_none() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.segment_bytes = 256 << 10;
        config.propose_timeout = Duration::from_secs(3);
    };
    let _disk = Tmpfs::mount(&hosts.dir(1), "4m");
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    let ballast_file = hosts.dir(1).join("ballast");
    fs::write(&ballast_file, vec![1; 2 << 20]).unwrap();

    let mut acknowledged = 0;
    let refused = loop {
        let entry = format!("{acknowledged} {}", "x".repeat(10_000));
        match manager.raft.propose(entry.into_bytes()).await {
            Ok(_) => acknowledged += 1,
            Err(refused) => break refused,
        }
        assert!(acknowledged < 1_000, "the disk is never full");
    };

    assert_eq!(refused, ProposeError::DiskFull);
    assert!(refused.to_string().contains("no space left"), "{refused}");
    assert!(acknowledged > 10);
    assert_eq!(manager.raft.views().borrow().len(), acknowledged);
    fs::remove_file(&ballast_file).unwrap();
    let deadline = Instant::now() + CONDITION_TIMEOUT;
    while manager.raft.propose(b"room again".to_vec()).await.is_err() {
        assert!(Instant::now() < deadline, "writes never go on");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    manager.crash().await;
    let restarted = hosts.start(1, Start::Resume).await.unwrap();
    let view = restarted.raft.read_index().await.unwrap();
    assert_eq!(view.len(), acknowledged + 1);
    restarted.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn leader_without_space_hands_over_and_takes_part_again_with_space() {
    let mut hosts = Hosts::new();
    hosts.configure = |config| config.segment_bytes = 256 << 10;
    let _disk = Tmpfs::mount(&hosts.dir(1), "4m");
    let managers = hosts.three().await;
    if leader_of(&managers) != 1 {
        managers[&leader_of(&managers)].raft.transfer_leadership(Some(1)).await.unwrap();
        managers[&1].wait_until(|status| status.is_leader()).await;
    }
    let ballast_file = hosts.dir(1).join("ballast");
    let filled = fs::write(&ballast_file, vec![1; 8 << 20]).unwrap_err();
    assert_eq!(filled.kind(), std::io::ErrorKind::StorageFull);

    for count in 0..60 {
        managers[&2].write(&format!("{count} {}", "x".repeat(20_000))).await;
    }
    managers[&3].write("last").await;

    let leads_elsewhere =
        |status: &consensus::Status| status.leader.as_ref().is_some_and(|leader| leader.raft_id != 1);
    managers[&2].wait_until(leads_elsewhere).await;
    assert!(!managers[&1].raft.status().borrow().is_leader());
    assert!(!managers[&1].holds("last"), "its disk never was full");
    fs::remove_file(&ballast_file).unwrap();
    managers[&1].wait_until_holds("last").await;
    managers[&1].write("from the one that has space again").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn manager_stops_although_a_write_waits_for_space() {
    const SEGMENT_BYTES: usize = 256 << 10;
    let mut hosts = Hosts::new();
    hosts.configure = |config| {
        config.segment_bytes = SEGMENT_BYTES;
        config.propose_timeout = Duration::from_secs(1);
    };
    let _disk = Tmpfs::mount(&hosts.dir(1), "4m");
    let manager = hosts.start(1, Start::Bootstrap).await.unwrap();
    manager.wait_until(|status| status.is_leader()).await;
    let _may_time_out = manager.raft.propose(b"before".to_vec()).await;
    manager.wait_until_holds("before").await;
    let has_spare = || {
        let spare = fs::metadata(hosts.dir(1).join("log.spare"));
        spare.is_ok_and(|file| file.len() == SEGMENT_BYTES as u64)
    };
    let deadline = Instant::now() + CONDITION_TIMEOUT;
    while !has_spare() {
        assert!(Instant::now() < deadline, "the next segment is never preallocated");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let filled = fs::write(hosts.dir(1).join("ballast"), vec![1; 8 << 20]).unwrap_err();
    assert_eq!(filled.kind(), std::io::ErrorKind::StorageFull);

    // It is larger than the preallocated segment.
    let write = manager.raft.propose(vec![b'x'; 1 << 20]).await;
    let stopped = tokio::time::timeout(CONDITION_TIMEOUT, manager.stop()).await;

    assert_eq!(write, Err(ProposeError::Unknown));
    assert!(stopped.is_ok(), "it waits for space for ever");
}
