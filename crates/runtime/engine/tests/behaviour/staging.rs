//! Tests of freezes and staging copies.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use engine::{StagingRequest, StagingSource};
use serde_json::json;
use tokio::time::Instant;

use crate::host::TestHost;

const LONG: Duration = Duration::from_secs(600);

/// Starts a container that appends to the files `a` and `z` in turn.
fn run_writer(host: &TestHost) -> String {
    let script = "while :; do echo >> /data/a; echo >> /data/z; done";
    let id = host.run("writer", script, json!({ "HostConfig": { "Binds": ["data:/data"] } }));
    wait_for_writes(host);
    id
}

fn length(directory: &Path, name: &str) -> u64 {
    fs::metadata(directory.join(name)).map_or(0, |file| file.len())
}

fn wait_for_writes(host: &TestHost) {
    let directory = host.dependencies().volumes.mount_point("data").unwrap();
    let before = length(&directory, "z");
    host.wait_until("the container writes", || length(&directory, "z") > before);
}

pub fn staging_copy_is_of_one_instant_and_keeps_a_pause(host: &TestHost) {
    run_writer(host);
    let volumes = vec![StagingSource { name: "data".to_owned(), id: None, unchanged_since: None }];
    let request = StagingRequest { volumes, max_pause: LONG, copied_bytes: Arc::default() };

    let staged = host.block_on(host.engine().stage_volumes(request.clone())).unwrap();

    let copy = staged.volumes[0].path.clone().unwrap();
    assert!(length(&copy, "z") > 0 && length(&copy, "a").abs_diff(length(&copy, "z")) <= 1);
    wait_for_writes(host);
    drop(staged);
    host.wait_until("the copy is removed", || !copy.exists());

    host.block_on(host.engine().pause("writer")).unwrap();
    // The second one fails if the first has thawed the cgroup.
    for _ in 0..2 {
        host.block_on(host.engine().stage_volumes(request.clone())).unwrap();
    }
    host.block_on(host.engine().unpause("writer")).unwrap();
}

/// Kills the freeze guard of a container, unless it has exited.
fn kill_guard(id: &str) {
    for process in fs::read_dir("/proc").unwrap().flatten() {
        let line = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
        if line.contains("--freeze") && line.contains(id) {
            let status = Command::new("sh").args(["-c", "kill -KILL $0"]).arg(process.file_name()).status();
            assert!(status.unwrap().success());
        }
    }
}

pub fn freeze_ends_at_the_deadline_and_without_its_daemon(host: &TestHost) {
    let (id, engine) = (run_writer(host), host.engine());
    let freeze =
        |limit: Duration| host.block_on(engine.containers().freeze(&id, Instant::now() + limit)).unwrap();

    let expiring = freeze(Duration::from_secs(2));
    assert!(!host.inspect("writer").state.paused);
    wait_for_writes(host);
    assert!(!expiring.thaw());

    // Like a dead daemon, this one does nothing until the freeze is dropped.
    let unguarded = freeze(Duration::from_secs(3));
    kill_guard(&id);
    wait_for_writes(host);
    assert!(!unguarded.thaw());

    drop(freeze(LONG));
    wait_for_writes(host);

    // Its guard notices no restart, like one that was killed with the daemon.
    let _abandoned = freeze(LONG);
    drop(engine);
    host.restart_daemon();
    assert!(!host.inspect("writer").state.paused);
    wait_for_writes(host);
}
