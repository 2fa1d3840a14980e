//! Standbys of bank transfers through killed daemons, partitions, a full disk and an absent node. Each test ends with a
//! takeover. `FAULT_SEED` selects the kills and their times.

use std::thread;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::{
    Database, MARIADB, POSTGRES, ROUND_SECONDS_MAX, SQLITE, assert_right_sums, cut_power, restart_daemon,
    running_task, start_lab, take_over,
};
use crate::storage::postgres_faults::variable;
use crate::support::{Lab, eventually, eventually_within, repetitions};

/// The length of a partition, which interrupts several rounds.
const PARTITION_TIME: Duration = Duration::from_secs(15);

#[test]
fn postgres_keeps_its_standby_through_two_hundred_kills() {
    kill_daemons(&POSTGRES, "standby-kills-pg", 5);
}

#[test]
fn mariadb_keeps_its_standby_through_two_hundred_kills() {
    kill_daemons(&MARIADB, "standby-kills-my", 20);
}

#[test]
fn sqlite_keeps_its_standby_through_two_hundred_kills() {
    kill_daemons(&SQLITE, "standby-kills-sq", 20);
}

/// Waits for a round after each series of kills, since the backoff would otherwise leave few rounds to interrupt.
fn kill_daemons(database: &Database, name: &str, series_length: usize) {
    let lab = &start_lab(name, 3);
    let mut rng = StdRng::seed_from_u64(variable("FAULT_SEED", 1));
    database.start_bank(lab, "");
    let primary = running_task(lab, "w1");

    for kill in 1..=repetitions(200) {
        let (leader, _) = eventually("a manager leads", || lab.leader("m1"));
        let host = ["w1", "w2", leader.as_str()][rng.random_range(0..3_usize)];
        let delay = Duration::from_millis(rng.random_range(0..4000));
        println!("kill {kill}: {host} after {delay:.1?}");
        thread::sleep(delay);
        restart_daemon(lab, host);
        if kill.is_multiple_of(series_length) {
            database.wait_until_current(lab);
        }
    }

    assert_standby_takes_over(lab, database, &primary);
}

#[test]
fn standby_catches_up_after_a_partition_of_either_node() {
    let lab = &start_lab("standby-partition", 1);
    POSTGRES.start_bank(lab, "");
    let primary = running_task(lab, "w1");

    for host in ["w2", "w1"] {
        POSTGRES.wait_until_current(lab);
        lab.run_lab("partition", &[host]).success();
        thread::sleep(PARTITION_TIME);
        lab.run_lab("heal", &[]).success();
    }

    assert_standby_takes_over(lab, &POSTGRES, &primary);
}

#[test]
fn standby_catches_up_after_its_disk_was_full() {
    let lab = &start_lab("standby-full", 1);
    let data = lab.move_data_root_to_tmpfs("w2");
    POSTGRES.start_bank(lab, "");
    let primary = running_task(lab, "w1");
    POSTGRES.wait_until_current(lab);

    lab.sh("w2", &format!("mount -o remount,size=$(($(df -m --output=used {data} | tail -1) + 8))m {data}"))
        .success();
    lab.sh("w2", &format!("head -c 64M /dev/zero >{data}/filler")).fails_with(&["No space left"]);
    eventually_within(ROUND_SECONDS_MAX, "the standby is failing", || {
        let volumes = lab.drover("m1", "volume ls --all-nodes").into_result()?;
        if volumes.contains("failing") { Ok(()) } else { Err(volumes) }
    });
    lab.sh("w2", &format!("mount -o remount,size=8g {data}")).success();

    assert_standby_takes_over(lab, &POSTGRES, &primary);
}

#[test]
fn primary_keeps_no_unbounded_log_for_a_node_that_is_off() {
    let lab = &start_lab("standby-absent", 1);
    POSTGRES.start_bank(lab, "");
    let (primary, former) = (running_task(lab, "w1"), POSTGRES.wait_until_current(lab));
    let measure =
        format!("du -sm {} 2>/dev/null | cut -f1", lab.host_dir("w1").join("data/volumes").display());
    let used_megabytes = || lab.sh("w1", &measure).success().parse::<u64>().unwrap();
    let before = used_megabytes();

    lab.run_lab("kill", &["w2"]).success();
    // Segments of 16 MB, as many as half an hour at 100 transactions per second writes.
    for _ in 0..150 {
        POSTGRES.query(lab, "SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()").unwrap();
    }

    eventually_within(ROUND_SECONDS_MAX, "the log is deleted", || match used_megabytes() {
        used if used < before + 200 => Ok(()),
        used => Err(format!("{used} MB after {before} MB")),
    });
    lab.run_lab("start", &["w2"]).success();
    assert_ne!(POSTGRES.wait_until_current(lab), former);
    assert_standby_takes_over(lab, &POSTGRES, &primary);
}

/// Asserts that the primary was never restarted, and that its standby has all transactions up to now.
fn assert_standby_takes_over(lab: &Lab, database: &Database, primary: &str) {
    let count = database.replicated_transactions(lab);
    assert_eq!(running_task(lab, "w1"), primary);
    cut_power(lab);
    take_over(lab);
    assert_right_sums(lab, count);
}
