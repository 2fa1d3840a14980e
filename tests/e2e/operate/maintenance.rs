//! Reboots and silent nodes neither end services nor complete or repeat jobs.

use std::fs;
use std::process::Command;

use crate::support::{CommandOutput, Lab, Service, box_archive, eventually};

/// Exits with 0 on its stop signal, as databases do, and when the file `/shared/$NAME` exists.
const PROGRAM: &str = "sh -c 'trap \"exit 0\" TERM; echo $NAME >>/shared/starts; until test -e /shared/$NAME; do sleep 0.2; done'";

#[test]
fn silence_and_reboots_keep_a_database_and_complete_no_migration() {
    let lab = Lab::start_for_faults("maintenance", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let context = dir.path().join("context");
    fs::create_dir(&context).unwrap();
    fs::write(
        context.join("Dockerfile"),
        "FROM test/box:1\nHEALTHCHECK --interval=100ms --retries=1 CMD exit 1\n",
    )
    .unwrap();
    lab.drover("w1", &format!("build --tag test/checked:1 {}", context.display())).success();
    let create = |name, rest: &str| {
        let flags = "--no-resolve-image --constraint node.hostname==w1 --restart-condition on-failure --restart-max-attempts 1";
        let mount = format!("--mount type=bind,source={},target=/shared", dir.path().display());
        Service::create(
            &lab,
            "m1",
            name,
            &format!("{flags} --restart-delay 100ms {mount} --env NAME={name} {rest} {PROGRAM}"),
        )
    };
    let (db, job) = (create("db", "test/box:1"), create("migrate", "--mode replicated-job test/checked:1"));
    let wait_for_starts = |expected: usize| {
        eventually("the programs have started", || {
            let starts = fs::read_to_string(dir.path().join("starts")).unwrap_or_default();
            if starts.lines().count() == expected { Ok(()) } else { Err(starts) }
        });
        eventually("their containers are listed", || {
            let ids = lab.drover("w1", "ps --quiet").into_result()?;
            if ids.lines().count() == 2 { Ok(()) } else { Err(ids) }
        });
    };
    wait_for_starts(2);
    let first = db.wait_until_running(1).0.pop_first().unwrap();

    lab.run_lab("kill", &["--daemon", "w1"]).success();
    db.wait_for_error("no suitable node");
    lab.run_lab("start", &["w1"]).success();
    assert_eq!(db.wait_until_running(1).0.pop_first().unwrap().id, first.id);
    assert_eq!([causes(&lab, "db"), causes(&lab, "migrate")].concat(), "");

    reboot(&lab, "w1");
    wait_for_starts(4);
    eventually("the node has reported the causes", || {
        let found = [causes(&lab, "db"), causes(&lab, "migrate")];
        if found == ["host-shutdown"; 2] { Ok(()) } else { Err(format!("{found:?}")) }
    });
    lab.sh("w1", "drover stop $(drover ps --quiet)").success();
    wait_for_starts(6);
    fs::write(dir.path().join("migrate"), "").unwrap();

    job.wait_until("it completes", |tasks| tasks.iter().any(|task| task.state.starts_with("Complete")));
    db.wait_until_running(1);
    assert_eq!([causes(&lab, "db"), causes(&lab, "migrate")], ["user", "exit user"]);

    check_signals(&lab, &dir);
}

/// Without a handler, a signal has no effect. An init process awaits it, and passes it on.
fn check_signals(lab: &Lab, dir: &tempfile::TempDir) {
    for (name, flags, script, cause) in [
        ("deaf", "", "", "exit"),
        ("shutdown", "", "", "exit"),
        ("init", "--init", "trap \"exit 0\" TERM;", "user"),
    ] {
        lab.sh("m1", &format!("mkfifo {}/{name}", dir.path().display())).success();
        let flags = format!(
            "--no-resolve-image --constraint node.hostname==m1 --mode replicated-job --restart-condition none {flags}"
        );
        let mount = format!("--mount type=bind,source={},target=/shared", dir.path().display());
        let job = Service::create(
            lab,
            "m1",
            name,
            &format!("{flags} {mount} test/box:1 sh -c '{script} read line </shared/{name}'"),
        );
        job.wait_until("it runs", |tasks| tasks.iter().any(|task| task.state.starts_with("Running")));
        let pid = lab.sh("m1", "drover inspect --format {{.State.Pid}} $(drover ps --quiet)").success();
        eventually("it sleeps", || {
            let function = fs::read_to_string(format!("/proc/{pid}/wchan")).unwrap();
            if function == "0" { Err(function) } else { Ok(()) }
        });
        if name == "shutdown" {
            announce_shutdown(&status_field(&pid, "PPid:").unwrap());
        } else {
            lab.sh("m1", "drover kill --signal TERM $(drover ps --quiet)").success();
        }
        if cause == "exit" {
            fs::write(dir.path().join(name), "\n").unwrap();
        }
        let (found, _) = eventually("it ends", || {
            Some(causes(lab, name)).filter(|it| !it.is_empty()).ok_or_else(String::new)
        });
        assert_eq!(found, cause);
    }
}

/// Returns the causes of the ended tasks of a service, newest first.
fn causes(lab: &Lab, service: &str) -> String {
    let line = format!("drover inspect --type task $(drover service ps --quiet {service})");
    let tasks: Vec<serde_json::Value> = serde_json::from_str(&lab.sh("m1", &line).success()).unwrap();
    Vec::from_iter(tasks.iter().filter_map(|task| task["Status"]["Cause"].as_str())).join(" ")
}

/// Follows the order of systemd: the daemon ends, the shims are asked to stop their containers, and the host goes off.
fn reboot(lab: &Lab, host: &str) {
    let pids = lab.sh(host, "drover inspect --format {{.State.Pid}} $(drover ps --quiet)").success();
    // Its shim does not learn of the shutdown, as one of an earlier version.
    let database = lab
        .sh(host, "drover inspect --format {{.State.Pid}} $(drover ps --quiet --filter name=^db)")
        .success();
    let shims: Vec<String> = pids.lines().map(|pid| status_field(pid, "PPid:").unwrap()).collect();
    lab.run_lab("kill", &["--daemon", host]).success();
    for (pid, shim) in pids.lines().zip(shims) {
        let target = if pid == database { pid } else { &shim };
        CommandOutput::run(Command::new("sh").args(["-c", &format!("kill -TERM {target}")])).success();
        eventually("the shim exits", || {
            status_field(&shim, "State:").filter(|state| !state.starts_with('Z')).map_or(Ok(()), Err)
        });
    }
    lab.run_lab("kill", &[host]).success();
    lab.run_lab("start", &[host]).success();
}

/// Asks a shim to stop its container, and waits until it has read the signal and sleeps again.
fn announce_shutdown(shim: &str) {
    CommandOutput::run(Command::new("sh").args(["-c", &format!("kill -TERM {shim}")])).success();
    eventually("the shim has handled the signal", || {
        let [pending, state] = ["ShdPnd:", "State:"].map(|name| status_field(shim, name).unwrap());
        let is_handled = pending.trim_matches('0').is_empty() && state.starts_with('S');
        if is_handled { Ok(()) } else { Err(state) }
    });
}

fn status_field(pid: &str, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
}
