//! A restore that loses its leader, its command's manager, or its user.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use super::backup_runs::undo_command;
use crate::support::{BackgroundProcess, Client, Lab, eventually};

/// The dump is appended, so that loading it twice would show. Its load ends when the test writes its exit status.
const COMPOSE_FILE: &str = "
services:
  db:
    image: busybox
    command: sleep 9999
    stop_signal: SIGKILL
    volumes: ['data:/data', 'CONTROL:/control:ro']
    deploy: {placement: {constraints: [node.hostname==HOST]}}
volumes:
  data:
    x-drover-backup:
      command: cat /data/file
      restore_command: cat >>/data/file; until [ -s /control/status ]; do sleep 0.1; done; exit `cat /control/status`
";
const RESTORE: [&str; 4] = ["drover", "volume", "restore", "shop_data"];

#[test]
fn restore_survives_the_shutdown_of_a_single_node() {
    let shop = Shop::deploy("volume-shutdown", 1, 0);
    shop.prepare();
    let command = BackgroundProcess::start(shop.lab.command_on("m1", &RESTORE));
    shop.wait_for_content("m1", "saved");

    let daemon = shop.lab.daemon_pid("m1").unwrap();
    Command::new("kill").args(["-TERM", &daemon.to_string()]).status().unwrap();
    command.wait();
    eventually("the daemon has exited", || {
        shop.lab.daemon_pid("m1").map_or(Ok(()), |pid| Err(pid.to_string()))
    });
    fs::write(&shop.status_file, "0").unwrap();
    shop.lab.run_lab("start", &["m1"]).success();

    shop.wait_for_entry("m1", "the restore of shop_data has succeeded");
    shop.wait_for_content("m1", "saved");
}

#[test]
fn restore_survives_its_managers_and_ends_with_its_user() {
    let shop = Shop::deploy("volume-operations", 3, 1);

    shop.command_waits_for_the_next_leader();
    shop.restore_ends_without_its_command("0", "saved", "to undo this, run: drover volume revert");
    shop.restore_ends_without_its_command("1", "later", "the restore of shop_data has failed: load the dump");
    shop.repeated_command_cancels_the_restore();
    shop.wait_for_entry("m1", "No problems.");
}

#[test]
fn repeated_command_follows_the_return_of_a_removed_stack() {
    let shop = Shop::deploy("stack-return", 1, 0);
    // The last release waits until this service is healthy.
    let ready_file = shop.status_file.with_file_name("ready");
    let create = format!(
        "service create --quiet --name shop_web --label com.docker.stack.namespace=shop --no-resolve-image \
         --stop-signal SIGKILL --mount type=bind,source={},target=/control,readonly \
         --health-cmd 'test -e /control/ready' --health-interval 1s --health-start-period 5m busybox sleep 9999",
        ready_file.parent().unwrap().display()
    );
    fs::write(&ready_file, "").unwrap();
    fs::write(&shop.status_file, "0").unwrap();
    for command in [&create, "backup run", "stack rm --detach=false shop"] {
        shop.lab.drover("m1", command).success();
    }
    fs::remove_file(&ready_file).unwrap();
    let restore = ["drover", "backup", "restore", "shop"];
    let lost = BackgroundProcess::start(shop.lab.command_on("m1", &restore));
    eventually("the last release has begun", || {
        shop.lab.drover("m1", "service inspect shop_web").into_result()
    });
    shop.lab.run_lab("kill", &["--daemon", "m1"]).success();
    lost.wait();
    shop.lab.run_lab("start", &["m1"]).success();
    shop.wait_for_entry("m1", "the restore of stack shop is under way");

    let mut client = shop.lab.client(&shop.lab.socket("m1"));
    let mut repeated = client.args(&restore[1..]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(repeated.stderr.take().unwrap()).lines().map(Result::unwrap);
    let is_following = lines.any(|line| line.contains("under way already"));
    fs::write(&ready_file, "").unwrap();

    assert!(is_following);
    assert!(repeated.wait().unwrap().success(), "{:?}", Vec::from_iter(lines));
    shop.wait_for_content("m1", "saved");
}

#[test]
fn removed_stack_stays_removed_after_each_cancelled_restore() {
    let shop = Shop::deploy("stack-cancelled", 1, 0);
    shop.lab.drover("m1", "stack rm --detach=false shop").success();

    for _ in 0..2 {
        let mut client = shop.lab.client(&shop.lab.socket("m1"));
        let mut command = client.args(["backup", "restore", "shop"]).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(command.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("loading the dump")));
        command.kill().unwrap();
        command.wait().unwrap();

        eventually("the stack has no services", || {
            let services = shop.lab.drover("m1", "service ls -q").into_result()?;
            if services.is_empty() { Ok(()) } else { Err(services) }
        });
    }

    fs::write(&shop.status_file, "0").unwrap();
    shop.lab.drover("m1", "backup restore shop").success();
    shop.wait_for_content("m1", "saved");
}

struct Shop {
    lab: Lab,
    status_file: PathBuf,
}

impl Shop {
    fn deploy(test: &str, managers: u8, workers: u8) -> Self {
        let lab = Lab::start(test, managers, workers);
        let directory = lab.host_dir("m1");
        let control = directory.join("control");
        fs::create_dir(&control).unwrap();
        let host = if workers > 0 { "w1" } else { "m1" };
        Client { lab: &lab, host, program: "drover" }.load("busybox");
        fs::write(
            directory.join("compose.yaml"),
            COMPOSE_FILE.replace("HOST", host).replace("CONTROL", control.to_str().unwrap()),
        )
        .unwrap();
        let sh = |line: &str| lab.sh("m1", &format!("cd {} && {line}", directory.display())).success();
        sh("drover stack deploy --detach=false --resolve-image never -c compose.yaml shop");
        sh("drover exec shop_db.1 sh -c 'echo saved >/data/file'");
        sh(
            "mkdir target && echo 'a passphrase' | drover backup target set $PWD/target && drover backup run shop",
        );
        Self { lab, status_file: control.join("status") }
    }

    fn command_waits_for_the_next_leader(&self) {
        let leader = self.prepare();
        let follower = self.lab.hosts_except(&[&leader, "w1"])[0];

        let output = thread::scope(|scope| {
            let command = scope.spawn(|| self.lab.run(follower, &RESTORE));
            self.wait_for_content(follower, "saved");
            self.lab.run_lab("kill", &["--daemon", &leader]).success();
            fs::write(&self.status_file, "0").unwrap();
            command.join().unwrap().success()
        });

        self.wait_for_content(follower, "saved");
        self.lab.run_lab("start", &[&leader]).success();
        self.lab.sh(follower, undo_command(&output)).success();
        self.wait_for_content(follower, "later");
    }

    fn restore_ends_without_its_command(&self, status: &str, expected: &str, entry: &str) {
        let leader = self.prepare();
        let follower = self.lab.hosts_except(&[&leader, "w1"])[0];
        let command = BackgroundProcess::start(self.lab.command_on(&leader, &RESTORE));
        self.wait_for_content(follower, "saved");

        self.lab.run_lab("kill", &["--daemon", &leader]).success();
        command.wait();
        fs::write(&self.status_file, status).unwrap();

        self.wait_for_entry(follower, entry);
        self.wait_for_content(follower, expected);
        self.lab.run_lab("start", &[&leader]).success();
    }

    fn repeated_command_cancels_the_restore(&self) {
        let leader = self.prepare();
        let follower = self.lab.hosts_except(&[&leader, "w1"])[0];
        let lost = BackgroundProcess::start(self.lab.command_on(follower, &RESTORE));
        self.wait_for_content(&leader, "saved");
        self.lab.run_lab("kill", &["--daemon", follower]).success();
        lost.wait();
        self.lab.run_lab("start", &[follower]).success();
        self.wait_for_entry(&leader, "the restore of shop_data is under way");

        let mut client = self.lab.client(&self.lab.socket(&leader));
        let mut repeated = client.args(&RESTORE[1..]).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(repeated.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("under way already")));
        repeated.kill().unwrap();
        repeated.wait().unwrap();

        self.wait_for_content(&leader, "later");
        fs::write(&self.status_file, "0").unwrap();
        self.lab.run("m1", &RESTORE).success();
        self.wait_for_content("m1", "saved");
    }

    /// Changes the data, lets the next load wait, and returns the leader.
    fn prepare(&self) -> String {
        fs::write(&self.status_file, "").unwrap();
        for host in self.lab.hosts_except(&["w1"]) {
            let write = "exec shop_db.1 sh -c 'echo later >/data/file'";
            eventually("the manager reaches the task", || self.lab.drover(host, write).into_result());
        }
        eventually("there is a leader", || self.lab.leader("m1")).0
    }

    fn wait_for_entry(&self, manager: &str, text: &str) {
        eventually(&format!("`why` prints {text:?}"), || {
            let problems = self.lab.drover(manager, "why").stdout;
            if problems.contains(text) { Ok(()) } else { Err(problems) }
        });
    }

    fn wait_for_content(&self, manager: &str, expected: &str) {
        eventually(&format!("the volume has {expected}"), || {
            let content = self.lab.drover(manager, "exec shop_db.1 cat /data/file").into_result()?;
            if content == expected { Ok(()) } else { Err(content) }
        });
    }
}
