//! A few seeds. The crate `simulation` runs many. A single host tests when snapshots are due.

use super::history::encode_write;
use super::host::{Command, DiskFullAction, Host, Output};
use super::*;
use crate::config::{Config, Start};
use crate::replica::CapturedState;

#[test]
fn invariants_hold_under_all_kinds_of_faults() {
    let mut total = Statistics::default();

    for seed in 0..40 {
        total += run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }

    assert!(!format!("{total:?}").contains(": 0"), "something never happened: {total:?}");
}

#[test]
fn group_without_faults_elects_once() {
    let statistics = Group::new(7, |_| FaultMix::default()).run().unwrap();

    assert_eq!(statistics.leaders, 1);
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 40..50 {
        assert_eq!(run(seed), run(seed));
    }
}

/// Writes entries of 10 kB until a snapshot is due, and returns their number. The snapshot is reported to have this size.
fn write_until_snapshot(host: &mut Host, size_bytes: usize) -> u64 {
    for count in 1..100 {
        let mut outputs = Vec::new();
        host.process.as_mut().unwrap().queue.push(Command::Propose(count, encode_write(count, 10_000)));
        assert!(host.round(DiskFullAction::ProcessIsStopped, &mut outputs).is_ok());
        if let Some(Output::WriteSnapshot(CapturedState { meta, encode })) = outputs.pop() {
            let process = host.process.as_mut().unwrap();
            process.store.snapshot_store().write_snapshot(&meta, &encode()).unwrap();
            process.queue.push(Command::SnapshotWritten { meta, size_bytes });
            return count;
        }
    }
    panic!("no snapshot was due");
}

#[test]
fn snapshot_threshold_grows_with_the_previous_snapshot() {
    let config = Config { snapshot_log_bytes: 25_000, segment_bytes: 1 << 16, ..Config::default() };
    let mut host = Host::new(1, 0, &config, Start::Bootstrap);
    assert!(host.start(0).is_ok());
    write_until_snapshot(&mut host, 100);

    let entries = [55_000, 95_000, 100, 100].map(|size_bytes| write_until_snapshot(&mut host, size_bytes));

    assert_eq!(entries, [3, 6, 10, 3]);
}
