//! When commands stop waiting, and what they report.

use tempfile::TempDir;

use crate::support::{Client, CommandOutput, Lab, eventually};

const WAIT: &str = "--detach=false";
const SLEEPER: &str = "image: busybox, stop_signal: SIGKILL, command: sleep 999";
const UPDATES: &str = "update_config: {monitor: 100ms}";

/// A manager with the stack `s`.
struct Stack {
    lab: Lab,
    dir: TempDir,
}

impl Stack {
    fn start(name: &str) -> Self {
        let lab = Lab::start(name, 1, 0);
        Client::both(&lab, "m1")[0].load("busybox");
        Self { lab, dir: tempfile::tempdir().unwrap() }
    }

    fn run(&self, command: &str) -> CommandOutput {
        self.lab.drover("m1", command)
    }

    fn deploy(&self, services: &str, flags: &str) -> CommandOutput {
        let file = self.dir.path().join("compose.yaml");
        std::fs::write(&file, format!("services: {{{services}}}")).unwrap();
        self.run(&format!(
            "stack deploy --failure-action pause --resolve-image never {flags} -c {} s",
            file.display()
        ))
    }
}

#[test]
fn service_that_exits_with_0_and_is_not_replaced_has_converged() {
    let stack = Stack::start("wait-once");
    let services = |version: u32| {
        format!(
            "a: {{image: busybox, command: echo {version}, restart: on-failure, deploy: {{{UPDATES}}}}}, \
             b: {{image: busybox, command: echo {version}, restart: 'no', deploy: {{mode: global, {UPDATES}}}}}"
        )
    };

    for version in [1, 1, 2] {
        stack.deploy(&services(version), WAIT).success();
        eventually("both have ended", || {
            let running = stack.run("service ps -q -f desired-state=running s_a s_b").stdout;
            if running.is_empty() { Ok(()) } else { Err(running) }
        });
    }

    for command in
        ["update --force --rollback-monitor 100ms s_b", "rollback s_a", "scale s_a=3", "scale s_a=1"]
    {
        stack.run(&format!("service {command}")).prints(&["converged"]);
    }
    let create = "service create --no-resolve-image --restart-condition none";
    stack.run(&format!("{create} --update-monitor 100ms busybox true")).prints(&["converged"]);
    stack
        .run(&format!("{create} --update-monitor 1m busybox ls /missing"))
        .fails_with(&["No such file", "not retried"]);
}

#[test]
fn service_that_keeps_exiting_with_0_gets_a_hint() {
    let stack = Stack::start("wait-hint");
    let seed = "seed: {image: busybox, command: echo, deploy: {update_config: {monitor: 1m}}}";
    let hint = "s_seed exits with 0 and is restarted each time";

    stack.deploy(seed, WAIT).fails_with(&[hint, "does not stay up"]);

    assert!(stack.run("stack ps s").stderr.contains(hint));
    stack.deploy("seed: {image: busybox, command: echo, restart: 'no'}", WAIT).success();
    assert_eq!(stack.run("stack ps s").stderr, "");
}

#[test]
fn rollback_waits_for_the_replicas_that_it_adds() {
    let stack = Stack::start("wait-rollback");
    let gate = stack.dir.path().join("gate");
    std::fs::create_dir(&gate).unwrap();
    let web = format!(
        "web: {{{SLEEPER}, volumes: ['{}:/gate'], healthcheck: {{test: sleep 1, interval: 1s}}, \
         deploy: {{replicas: 2, restart_policy: {{delay: 100ms}}, {UPDATES}}}}}",
        gate.display()
    );
    stack.deploy(&web, WAIT).success();
    stack.run("service update --replicas 1 s_web").success();

    stack.run("service rollback s_web").success();

    stack.run("service ls").prints(&["2/2"]);
    stack.run("service update --replicas 1 s_web").success();
    std::fs::remove_dir(gate).unwrap();
    stack.run("service rollback s_web").fails_with(&["s_web", "gate"]);
}

#[test]
fn task_without_a_container_has_an_empty_log() {
    let stack = Stack::start("wait-logs");
    stack
        .deploy("a: {image: busybox, restart: 'no', volumes: ['/missing:/a']}", WAIT)
        .fails_with(&["/missing"]);

    for flags in ["", "--tail 5"] {
        let logs = stack.run(&format!("service logs {flags} s_a"));

        assert_eq!((logs.code, logs.stdout.as_str(), logs.stderr.as_str()), (Some(0), "", ""));
    }
}

#[test]
fn deployment_may_scale_during_a_rollback() {
    let stack = Stack::start("wait-scale");
    let web = |replicas: u32| format!("web: {{{SLEEPER}, deploy: {{replicas: {replicas}, {UPDATES}}}}}");
    stack.deploy(&web(1), WAIT).success();
    stack.run("service update --env-add A=1 s_web").success();
    stack.run("service rollback -d s_web").success();

    stack.deploy(&web(2), WAIT).prints(&["converged"]);

    stack
        .run("service update --update-monitor 1m --update-failure-action rollback --args 'ls /missing' s_web")
        .fails_with(&["No such file", "rolled back due to failure", "of s_web serves"]);
    stack
        .lab
        .docker(
            "m1",
            "service update --update-monitor 1m --update-failure-action rollback --args false s_web",
        )
        .fails_with(&["previous version is restored"]);
}

#[test]
fn commands_fail_with_the_output_of_the_job_that_an_update_waits_for() {
    let stack = Stack::start("wait-job");
    let services = |status: u32, policy: &str| {
        format!(
            "migrate: {{image: busybox, tty: true, command: [sh, -c, 'printf \"no\\033[2Jtable\"; exit {status}'], \
             deploy: {{restart_policy: {{{policy}}}}}}}, \
             nightly: {{image: busybox, command: ls /missing, restart: 'no', deploy: {{schedule: '0 3 * * *'}}}}, \
             web: {{{SLEEPER}{status}, deploy: {{{UPDATES}}}, \
             depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}"
        )
    };
    let (once, forever) = ("condition: none", "condition: on-failure, delay: 100ms");
    let report = ["    no\\u001b[2Jtable\n", "s_web keeps its previous version", "s_migrate"];
    stack.deploy(&services(0, once), WAIT).success();
    stack.run("service run s_nightly").fails_with(&["failed"]);

    stack.deploy(&services(1, forever), "--detach").success();
    stack.deploy(&services(2, forever), WAIT).fails_with(&report);
    for policy in [forever, once] {
        stack.deploy(&services(2, policy), WAIT).fails_with(&report);
        stack.run("service update --env-add A=1 s_web").fails_with(&report);
        stack.run("service update --env-add A=1 s_web").fails_with(&report);
    }

    stack.run("service scale s_web=2").prints(&["2 out of 2", "converged"]);
    stack.deploy(&services(0, once), WAIT).success();
    stack.run("service update --env-add A=1 s_nightly").prints(&["job scheduled"]);
}
