//! Live restore: the daemon is killed and restarted while containers run, and while clients are attached to them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::support::{BackgroundProcess, Client, Lab, eventually};

const COUNT: usize = 20;
/// Prints numbered lines, so that a lost one is noticed.
const COUNTING_SCRIPT: &str = "i=0; while :; do i=$((i+1)); echo line $i; sleep 0.02; done";

#[test]
fn containers_keep_running_while_the_daemon_is_replaced() {
    let lab = Lab::start("live", 1, 0);
    let [client, _] = Client::both(&lab, "m1");
    client.load("busybox");
    let dir = tempfile::tempdir().unwrap();
    for number in 0..COUNT {
        client.run(&format!("run -d --name box{number} busybox sh -c '{COUNTING_SCRIPT}'")).success();
    }
    client
        .run("run -d --name brief busybox sh -c 'while [ ! -e /end ]; do sleep 0.05; done; exit 9'")
        .success();
    client.run("run -d --name again --restart always busybox sh -c 'while [ ! -e /end ]; do sleep 0.05; done; rm /end; exit 3'").success();
    client.run("exec -d box0 sh -c 'while [ ! -e /end ]; do sleep 0.05; done; echo done >/ended'").success();
    // Monitoring tools mount the socket into their container.
    let socket = lab.host_dir("m1").join("drover.sock");
    client.run(&format!("run -d --name tool -v {}:/api.sock busybox sleep 1000", socket.display())).success();
    let mounted = proc_dir(client, "tool").join("root/api.sock");
    let ping = || {
        lab.run(
            "m1",
            &["curl", "-s", "-m", "5", "--unix-socket", mounted.to_str().unwrap(), "http://d/_ping"],
        )
    };
    ping().prints(&["OK"]);
    let _attached_clients = start_attached_clients(client, dir.path());
    let before = pids_and_start_times(client);
    let brief_proc_dir = proc_dir(client, "brief");
    let end_files = ["brief", "again", "box0"].map(|name| proc_dir(client, name).join("root/end"));

    lab.run_lab("kill", &["--daemon", "m1"]).success();
    for end_file in end_files {
        fs::write(end_file, "").unwrap();
    }
    eventually("the container exits without a daemon", || {
        if brief_proc_dir.exists() { Err("it runs".to_owned()) } else { Ok(()) }
    });
    clients_of_the_host_fail(&lab);
    lab.run_lab("start", &["m1"]).success();
    eventually("the daemon answers again", || client.run("ps -q").into_result());
    ping().prints(&["OK"]);

    client.run("inspect --format '{{.State.Status}} {{.State.ExitCode}}' brief").prints(&["exited 9"]);
    client.wait_for_output("inspect --format '{{.State.Status}}' again", "running");
    client.wait_for_output("exec box0 cat /ended", "done");
    assert_eq!(pids_and_start_times(client), before, "no container was restarted");
    for number in 0..COUNT {
        lines_are_whole(client, number);
    }
    let names: Vec<String> = (0..COUNT).map(|number| format!("box{number}")).collect();
    client.run(&format!("rm -f brief again tool {}", names.join(" "))).success();
    lab.wait_until_clean();
}

/// Asserts that clients do not wait for a daemon that was killed, nor for one whose start has failed.
fn clients_of_the_host_fail(lab: &Lab) {
    let assert_refused = || {
        eventually("the socket is hidden", || {
            if lab.socket("m1").exists() { Err("it is visible".to_owned()) } else { Ok(()) }
        });
        lab.sh("m1", "timeout 20 drover ps").fails_with(&["Cannot connect"]);
    };
    assert_refused();
    let dir = lab.host_dir("m1").display().to_string();
    let flags =
        format!("--config-file {dir}/daemon.json --data-root {dir}/data --listen unix://{dir}/drover.sock");
    // The second socket cannot be created, after the first one was restored.
    lab.drover("m1", &format!("daemon {flags} --listen unix://{dir}/daemon.json/api.sock"))
        .fails_with(&["daemon.json"]);
    assert_refused();
}

/// Starts clients that follow logs, are attached or execute a command until the daemon is killed.
fn start_attached_clients(client: Client<'_>, dir: &Path) -> Vec<BackgroundProcess> {
    let start_client = |number: usize, args: String| {
        let file = File::create(dir.join(number.to_string())).unwrap();
        let argv: Vec<&str> = [client.program].into_iter().chain(args.split(' ')).collect();
        BackgroundProcess::start_redirected(
            client.lab.command_on(client.host, &argv).stdout(Stdio::from(file)),
        )
    };
    let mut clients = Vec::new();
    for number in 0..COUNT {
        clients.push(match number % 3 {
            0 => start_client(number, format!("logs -f box{number}")),
            1 => start_client(number, format!("attach --no-stdin box{number}")),
            _ => start_client(number, format!("exec box{number} top -b")),
        });
    }
    for number in 0..COUNT {
        eventually("the client prints something", || {
            let size = fs::metadata(dir.join(number.to_string())).map_or(0, |file| file.len());
            if size > 0 { Ok(()) } else { Err(format!("client {number} has printed nothing")) }
        });
    }
    clients
}

#[track_caller]
fn lines_are_whole(client: Client<'_>, number: usize) {
    // The last containers started shortly before the daemon was killed. Their logs have to contain later lines, too.
    let (text, _) = eventually(&format!("box{number} has logged 100 lines"), || {
        let text = client.run(&format!("logs box{number}")).success();
        if text.lines().count() >= 100 { Ok(text) } else { Err(text) }
    });
    for (index, line) in text.lines().enumerate() {
        assert_eq!(line, format!("line {}", index + 1), "box{number} lost a line");
    }
}

/// Returns the process id and the start time of each counting container.
fn pids_and_start_times(client: Client<'_>) -> Vec<String> {
    let inspect = |number| {
        client
            .run(&format!("inspect --format '{{{{.State.Pid}}}} {{{{.State.StartedAt}}}}' box{number}"))
            .success()
    };
    (0..COUNT).map(inspect).collect()
}

/// Returns the host's `/proc` directory of a container's init process.
fn proc_dir(client: Client<'_>, name: &str) -> PathBuf {
    let pid = client.run(&format!("inspect --format '{{{{.State.Pid}}}}' {name}")).success();
    Path::new("/proc").join(pid)
}
