//! The webhook, events and metrics of problems, while the receiver and managers fail.

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use super::table::problems;
use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, Service, eventually, eventually_prints};

const SCRIPT: &str = r#"#!/bin/sh
body=$(cat)
[ -e ../accept ] || exec printf 'Status: 302 Found\r\nLocation: /login\r\n\r\n'
printf '%s\n' "$body" >> ../requests
printf 'Status: 200 OK\r\n\r\n'
"#;

/// busybox's HTTP server on w1. It redirects to a login page until it is told to accept requests.
struct Receiver {
    dir: TempDir,
    _server: BackgroundProcess,
}

impl Receiver {
    fn start(lab: &Lab) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().display().to_string();
        fs::write(dir.path().join("script"), SCRIPT).unwrap();
        lab.sh("w1", &format!("cd {home} && install -D script cgi-bin/t0ken && touch login requests"))
            .success();
        let server = lab.command_on("w1", &["busybox", "httpd", "-f", "-p", "9000", "-h", &home]);
        let receiver = Self { dir, _server: BackgroundProcess::start(server) };
        eventually("the receiver listens", || lab.sh("w1", "ss -Hltn sport = :9000 | grep .").into_result());
        receiver
    }

    fn requests(&self) -> String {
        fs::read_to_string(self.dir.path().join("requests")).unwrap()
    }

    /// Waits until these are all notifications of a kind of problem.
    fn wait_for(&self, kind: &str, expected: &[&str]) {
        eventually(&format!("{kind} is notified as {expected:?}"), || {
            let text = self.requests();
            let bodies: Vec<Value> = text.lines().flat_map(serde_json::from_str).collect();
            let all = bodies.iter().flat_map(|body| body["Notifications"].as_array().unwrap());
            let actions =
                all.filter(|it| it["Problem"]["Kind"] == kind).map(|it| it["Action"].as_str().unwrap());
            if actions.eq(expected.iter().copied()) { Ok(()) } else { Err(text) }
        });
    }
}

#[test]
fn problem_is_notified_once_despite_failures_of_receiver_and_leader() {
    let lab = Lab::start_for_faults("problems-webhook", 3, 1);
    let receiver = Receiver::start(&lab);
    let leader = lab.leader("m1").unwrap();
    let followers = lab.hosts_except(&[&leader, "w1"]);
    let drover = Client { lab: &lab, host: followers[0], program: "drover" };
    drover.run("swarm update --webhook-url chat.test").fails_with(&["https://"]);
    let url = format!("http://{}:9000/cgi-bin/t0ken", lab.address("w1"));
    let update = drover.run(&format!("swarm update --webhook-url {url}"));
    assert!(update.stderr.contains("302 Found"), "{}", update.stderr);
    update.success();
    drover.run("swarm test-webhook").fails_with(&["302 Found"]);

    let flags = "--label com.docker.stack.namespace=shop --constraint node.labels.a==b drover/whoami";
    let web = Service::create(&lab, drover.host, "web", flags);
    drover.wait_for_output("why", "302 Found");
    drover.wait_for_output("why --format {{.Kind}}", "unschedulable");
    let of_stack = drover.run("why shop --format {{.Kind}}");
    assert!(!of_stack.is_success() && of_stack.stdout.contains("unschedulable"), "{}", of_stack.stderr);
    assert!(!of_stack.stdout.contains("webhook-failing"), "{}", of_stack.stdout);
    check_that_the_url_is_hidden(&lab, drover.host, &leader);
    fs::write(receiver.dir.path().join("accept"), "").unwrap();
    receiver.wait_for("unschedulable", &["open"]);
    for follower in &followers {
        eventually("the webhook has recovered", || {
            let problems = problems(&lab, follower)?;
            if problems.len() == 1 { Ok(()) } else { Err(format!("{problems:?}")) }
        });
    }
    let metrics = format!("curl -sS http://{}:9323/metrics", lab.address(drover.host));
    lab.sh(drover.host, &metrics).prints(&["kind=\"unschedulable\"", "drover_problems_complete 1"]);

    drover.run("swarm test-webhook").success();
    check_silence(&lab, drover.host);

    lab.run_lab("kill", &[&leader]).success();
    drover.wait_for_output("node ls", "Down");
    check_audit_of_managers(&lab, followers[1], drover.host, &leader);
    web.remove();
    receiver.wait_for("unschedulable", &["open", "close"]);
    let events = "events --since 1h --until 0s --filter label=kind=unschedulable --format {{.Action}}";
    assert_eq!(drover.wait_for_output(events, "close"), "open\nclose");

    receiver.wait_for("node-down", &["open"]);
    drover.run(&format!("swarm update --webhook-url {url}?second")).success();
    receiver.wait_for("node-down", &["open", "open"]);

    lab.run_lab("kill", &[followers[1]]).success();
    receiver.wait_for("quorum-lost", &["open"]);
    receiver.wait_for("webhook-failing", &[]);
}

fn check_silence(lab: &Lab, host: &str) {
    let id = lab.drover(host, "why web --format {{.ID}}").stdout.trim().to_owned();
    lab.drover(host, &format!("why silence {id} --for 7d --comment planned")).success();
    eventually_prints(&["No problems, except 1 silenced.", "planned"], || lab.drover(host, "why web"));
    lab.drover(host, "why silence ls").prints(&[id.as_str()]);
    lab.drover(host, "audit --format json").prints(&["planned"]);
    lab.drover(host, &format!("why silence rm {id}")).success();
    lab.drover(host, "why silence").fails_with(&["no such service: silence"]);
    lab.drover(host, "why w1 --severity critical").success();
}

fn check_audit_of_managers(lab: &Lab, reader: &str, writer: &str, down: &str) {
    let all = lab.drover(reader, "audit --format '{{.Node}} {{.Action}}'");
    assert!(all.stderr.contains(&format!("the records of node {down} are missing")), "{}", all.stderr);
    let records = all.success();
    assert_eq!(records.matches(&format!("{writer} service create")).count(), 1, "{records}");
    let local = lab.drover(reader, "audit --local").success();
    assert!(!local.contains("service create"), "{local}");
}

fn check_that_the_url_is_hidden(lab: &Lab, host: &str, leader: &str) {
    let mut viewer = lab.client(&lab.host_dir(host).join("drover-read.sock"));
    for text in [
        CommandOutput::run(viewer.args(["info", "--format", "json"])).prints(&["drover.webhook.url"]),
        lab.drover(host, "why").stdout,
        lab.drover(host, "audit --format json").success(),
        fs::read_to_string(lab.host_dir(leader).join("daemon.log")).unwrap(),
    ] {
        assert!(!text.contains("t0ken"), "{text}");
    }
}
