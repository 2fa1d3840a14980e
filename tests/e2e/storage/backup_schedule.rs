//! Scheduled backups: retention, restarts of the daemon, and failures.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::{Lab, eventually};

const LAST_SUCCESS: &str = "drover_backup_last_success_timestamp_seconds";

#[test]
fn backups_follow_their_schedule_and_failures_are_visible() {
    let lab = Lab::start("backup-schedule", 1, 0);
    let (dir, passphrase) = (lab.host_dir("m1").join("backups"), lab.host_dir("m1").join("passphrase"));

    restart(&lab, &dir, "1h");
    wait_for_warning(&lab, "read the passphrase file");
    assert_eq!((metric(&lab, LAST_SUCCESS), metric(&lab, "drover_backup_failing")), (Some(0), Some(1)));
    fs::write(&passphrase, "secret\r\n").unwrap();
    let time = wait_for_success(&lab, 0);
    let first = files(&lab, &dir);
    assert!(!lab.drover("m1", "info").stderr.contains("backups"));

    restart(&lab, &dir, "1h");
    assert_eq!((wait_for_success(&lab, 0), files(&lab, &dir)), (time, first.clone()), "none is due");

    restart(&lab, &dir, "1s");
    eventually("two newer backups are kept", || {
        let files = files(&lab, &dir);
        if files.len() == 2 && !files.contains(&first[0]) { Ok(()) } else { Err(format!("{files:?}")) }
    });

    full_disk_leaves_existing_backups_valid(&lab, &passphrase);
}

fn full_disk_leaves_existing_backups_valid(lab: &Lab, passphrase: &Path) {
    let dir = lab.host_dir("m1").join("small-disk");
    lab.sh("m1", &format!("mkdir {0} && mount -t tmpfs -o size=256k tmpfs {0}", dir.display())).success();
    restart(lab, &dir, "1s");
    wait_for_success(lab, 0);

    // Each new backup is larger than the disk.
    lab.sh("m1", "head -c 400000 /dev/urandom | drover config create large -").success();
    wait_for_warning(lab, "No space left on device");

    let kept = files(lab, &dir);
    assert!(!kept.is_empty());
    for file in kept {
        let verify =
            format!("swarm verify-backup {} --passphrase-file {}", file.display(), passphrase.display());
        lab.drover("m1", &verify).prints(&["The backup is valid"]);
    }
    let time = metric(lab, LAST_SUCCESS).unwrap();
    lab.drover("m1", "config rm large").success();
    wait_for_success(lab, time);
}

/// Restarts the daemon of `m1` with scheduled backups.
pub fn restart(lab: &Lab, dir: &Path, interval: &str) {
    let settings = json!({
        "backup-dir": dir,
        "backup-passphrase-file": lab.host_dir("m1").join("passphrase"),
        "backup-interval": interval,
        "backup-keep": 2,
    });
    fs::write(lab.host_dir("m1").join("daemon.json"), settings.to_string()).unwrap();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
}

/// Returns the backups in a directory, without one that is being written.
fn files(lab: &Lab, dir: &Path) -> Vec<PathBuf> {
    lab.sh("m1", &format!("ls {}", dir.display())).success().lines().map(|name| dir.join(name)).collect()
}

fn metric(lab: &Lab, name: &str) -> Option<u64> {
    let curl = format!("curl -sSf --unix-socket {} http://localhost/metrics", lab.socket("m1").display());
    lab.sh("m1", &curl).success().lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

/// Waits for a backup after a time, and returns its time.
fn wait_for_success(lab: &Lab, after: u64) -> u64 {
    let (time, _) = eventually("a backup succeeds", || {
        metric(lab, LAST_SUCCESS).filter(|time| *time > after).ok_or_else(|| lab.drover("m1", "info").stderr)
    });
    time
}

fn wait_for_warning(lab: &Lab, expected: &str) {
    eventually("info has a warning", || {
        let warnings = lab.drover("m1", "info").stderr;
        let is_found = warnings.contains("scheduled backups fail") && warnings.contains(expected);
        if is_found { Ok(()) } else { Err(warnings) }
    });
}
