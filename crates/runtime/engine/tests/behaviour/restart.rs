//! Tests of restart policies, and of waiting for containers.

use std::time::Duration;

use engine::{RemoveOptions, WaitCondition};
use serde_json::{Value, json};

use crate::host::TestHost;

fn policy(name: &str, retries_max: u32) -> Value {
    json!({ "HostConfig": { "RestartPolicy": { "Name": name, "MaximumRetryCount": retries_max } } })
}

fn count(host: &TestHost, name: &str) -> i64 {
    i64::from(host.inspect(name).restart_count)
}

/// Kills the init process of a container from outside, so that the engine sees no user action.
fn kill_program(host: &TestHost, name: &str) {
    let pid = host.inspect(name).state.pid.to_string();
    assert!(std::process::Command::new("kill").args(["-9", &pid]).status().unwrap().success());
}

pub fn failed_containers_restart_up_to_the_retry_limit(host: &TestHost) {
    host.run("box", "echo run; exit 4", policy("on-failure", 2));

    host.wait_until("it is given up", || host.inspect("box").state.status == "exited");

    let inspect = host.inspect("box");
    assert_eq!((inspect.restart_count, inspect.state.exit_code), (2, 4));
    assert_eq!(host.logs("box"), "run\n".repeat(3));
    host.run("well", "exit 0", policy("on-failure", 0));
    host.wait_until("it ends", || host.inspect("well").state.status == "exited");
    assert_eq!(count(host, "well"), 0);
}

pub fn manually_stopped_container_stays_stopped(host: &TestHost) {
    host.run("box", "exec sleep 1000", policy("always", 0));

    kill_program(host, "box");
    host.wait_until("it runs again", || count(host, "box") == 1 && host.inspect("box").state.pid > 0);
    host.stop("box");

    assert_eq!(host.inspect("box").state.status, "exited");
    // Longer than the backoff before the next restart.
    host.sleep(400);
    assert_eq!(host.inspect("box").state.status, "exited");
    host.start("box");
    assert_eq!(count(host, "box"), 0);
    host.block_on(host.engine().kill("box", None)).unwrap();
    assert_eq!(host.inspect("box").state.status, "exited");
    // As in many server images, there is a stop signal; other signals do not count as stopping.
    host.run("named", "trap : HUP; while :; do sleep 0.05; done", {
        let mut config = policy("always", 0);
        config["StopSignal"] = "SIGQUIT".into();
        config
    });
    host.block_on(host.engine().kill("named", Some("HUP"))).unwrap();
    kill_program(host, "named");
    host.wait_until("it runs again", || count(host, "named") == 1 && host.inspect("named").state.pid > 0);
}

pub fn restarting_containers_can_be_stopped_and_removed(host: &TestHost) {
    for name in ["stopped", "removed"] {
        host.run(name, "exit 1", policy("always", 0));
    }
    // After five failures the backoff is several seconds.
    host.wait_until("both have failed often", || {
        ["stopped", "removed"].iter().all(|name| {
            let inspect = host.inspect(name);
            let state = inspect.state;
            inspect.restart_count >= 5 && state.status == "restarting" && state.running && state.restarting
        })
    });

    let waiting = host.engine().wait("stopped", WaitCondition::NotRunning).unwrap();
    host.stop("stopped");
    assert_eq!(host.block_on(waiting), 1);
    // The backoff may have ended by now, and the container runs for a moment.
    host.wait_until("its removal is refused because it restarts", || {
        let error = host.block_on(host.engine().remove("removed", RemoveOptions::default())).unwrap_err();
        error.message().contains("container is restarting")
    });
    host.remove("removed");

    assert_eq!(host.inspect("stopped").state.status, "exited");
    assert!(host.engine().wait("removed", WaitCondition::Removed).is_err());
}

pub fn restarted_daemon_adopts_running_containers_and_applies_restart_policies(host: &TestHost) {
    let forever = "exec sleep 1000";
    host.run("running", forever, policy("no", 0));
    host.run("ended", "while ! test -e /tmp/go; do sleep 0.05; done; exit 9", policy("no", 0));
    host.run("stopped", forever, policy("always", 0));
    host.run("left", forever, policy("unless-stopped", 0));
    host.run("failed", forever, policy("on-failure", 3));
    host.run("once", forever, json!({ "HostConfig": { "AutoRemove": true } }));
    host.create("created", forever, policy("always", 0));
    let before = host.inspect("running");
    let pids = ["ended", "failed", "once"].map(|name| host.inspect(name).state.pid.to_string());
    host.stop("stopped");
    host.stop("left");

    host.kill_daemon();
    for pid in pids {
        assert!(std::process::Command::new("kill").args(["-9", &pid]).status().unwrap().success());
        let has_exited = || !std::path::Path::new("/proc").join(&pid).exists();
        while !has_exited() {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    host.start_daemon();

    let status = |name: &str| host.inspect(name).state.status;
    host.wait_until("what should run does", || {
        status("stopped") == "running" && status("failed") == "running"
    });
    assert_eq!(host.inspect("running").state.pid, before.state.pid);
    assert_eq!((status("ended").as_str(), host.inspect("ended").state.exit_code), ("exited", 137));
    assert_eq!((status("left").as_str(), status("created").as_str()), ("exited", "created"));
    host.wait_until("it is removed", || host.engine().wait("once", WaitCondition::Removed).is_err());
    kill_program(host, "stopped");
    host.wait_until("it is watched over", || count(host, "stopped") > 0);
}

pub fn wait_conditions_work_with_auto_remove(host: &TestHost) {
    let config = json!({ "HostConfig": { "AutoRemove": true } });
    host.create("box", "exit 5", config);

    let removal = host.engine().wait("box", WaitCondition::Removed).unwrap();
    let exit = host.engine().wait("box", WaitCondition::NextExit).unwrap();
    let not_running = host.engine().wait("box", WaitCondition::NotRunning).unwrap();
    host.start("box");

    assert_eq!((host.block_on(not_running), host.block_on(exit), host.block_on(removal)), (0, 5, 5));
    assert!(host.engine().wait("box", WaitCondition::Removed).is_err());
}
