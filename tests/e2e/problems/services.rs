//! Failures of tasks, jobs, updates, placement, ports and volumes.

use serde_json::Value;

use super::table::{Failure, Table};
use crate::support::{Lab, eventually, image_archive};

const CREATE: &str = "drover service create -q --no-resolve-image --stop-grace-period 0s";
const IDLE: &str = "busybox sleep 999";
/// Fails until it has a variable.
const NEEDS_HOST: &str = r#"busybox sh -c '[ "$HOST" ] || { echo HOST is "not" set; exit 3; }; sleep $TIME'"#;

#[test]
fn failures_of_services_are_named_and_remedied() {
    let lab = Lab::start("problems-services", 1, 1);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let table = Table::open(&lab, "m1");

    table.check(&Vec::from_iter([starts(&lab), exits(&lab), placement(&lab)].into_iter().flatten()));
    table.check(&Vec::from_iter(
        [jobs_and_updates(&lab), listeners(&lab), taken_ports(&lab)].into_iter().flatten(),
    ));

    assert_states(
        &lab,
        &[("crashes", "healthy"), ("ends", "completed"), ("job", "completed"), ("nightly", "scheduled")],
    );
}

#[test]
fn failures_that_cause_no_restart_are_named_and_remedied() {
    let lab = Lab::start("problems-symptoms", 1, 0);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let (limit, hog) = ("--limit-memory 16M --memory-swap 0", "dd if=/dev/zero of=/dev/null bs=20M count=1");
    let job = format!("--mode replicated-job --restart-condition none {limit} busybox {hog}");
    let check = "--health-cmd no-curl --health-interval 1s --health-retries 999";

    Table::open(&lab, "m1").check(&[
        service(
            "OOM kill of a child",
            "out-of-memory",
            "parent",
            &format!("{limit} busybox sh -c '{hog}; sleep 999'"),
        )
        .says(&["one of its processes", "16 MiB"])
        .remedy("--limit-memory 32M"),
        service("OOM kill of a job", "job-failed", "job", &job).remedy("--limit-memory 32M"),
        service("OOM kill of a run", "job-failed", "nightly", &format!("--schedule @yearly {job}"))
            .induce("drover service run -d nightly")
            .remedy("--limit-memory 32M"),
        service("missing program of a check", "unhealthy", "sick", &format!("{check} {IDLE}"))
            .says(&["not found"])
            .repair("--health-cmd", update(&lab, "--health-cmd true sick")),
        service(
            "server in the background",
            "not-restarted",
            "daemon",
            "--restart-condition on-failure -p 9001:80 busybox httpd",
        )
        .repair("foreground", update(&lab, "--args 'httpd -f' daemon")),
        Failure::new("paused container", "container-paused", "frozen")
            .induce(&format!("{CREATE} --name frozen --update-monitor 1s {IDLE}"))
            .induce("drover pause $(drover ps -q --filter name=frozen)")
            .remedy_on("m1", "unpause"),
    ]);
}

#[test]
fn remedies_and_the_forecast_of_a_removal_protect_the_data_of_a_volume() {
    let lab = Lab::start("problems-volumes", 1, 1);
    lab.drover("m1", "node update --availability pause m1").success();
    sh(
        &lab,
        &format!("{CREATE} --name db --update-monitor 1s --mount source=data,target=/data drover/whoami"),
    );
    lab.drover("m1", "node update --availability active m1").success();
    let table = Table::open(&lab, "m1");
    let forecast =
        |node| api(&lab, &format!(r#"forecast --json '{{"RemovedNodes":["{node}"]}}'"#)).to_string();

    table.check(&[Failure::new("volume on a drained node", "volume-unavailable", "db")
        .induce("drover node update --availability drain w1")
        .says(&["volume data is on w1, which is drained"])
        .remedy("--availability active")]);
    table.check(&[Failure::new("volume on a dead node", "volume-unavailable", "db")
        .induce_with(|| drop(lab.run_lab("kill", &["w1"]).success()))
        .says(&["volume data is on w1, which is down", "without its data"])
        .repair("start w1", || {
            let (worker, manager) = (forecast("w1"), forecast("m1"));
            assert!(worker.contains("start on an empty volume") && worker.contains(r#""m1":1"#), "{worker}");
            assert!(manager.contains("must be demoted"), "{manager}");
            lab.run_lab("start", &["w1"]).success();
        })]);

    assert!(!lab.drover("m1", "volume ls -q").success().contains("data"));
}

fn starts(lab: &Lab) -> Vec<Failure<'_>> {
    let path = lab.host_dir("w1").join("missing files");
    let mount =
        format!("--constraint node.hostname==w1 --mount 'type=bind,source={},target=/f'", path.display());
    vec![
        service("wrong image tag", "image-unavailable", "tag", "localhost:5000/box:typo sleep 999")
            .says(&["box:typo"])
            .repair("--image", update(lab, "--image busybox tag")),
        service("registry unreachable", "image-unavailable", "registry", "127.0.0.1:1/box sleep 999")
            .says(&["refused"])
            .repair("--image", update(lab, "--image busybox registry")),
        service("missing program", "start-failed", "program", "busybox /no/such/program")
            .says(&["cannot be executed", "/no/such/program"])
            .repair("--args", update(lab, "--args 'sleep 999' program")),
        service("unknown user", "start-failed", "user", &format!("--user missing {IDLE}"))
            .says(&["unable to find user missing"])
            .repair("--user", update(lab, "--user 1000 user")),
        service("missing bind source", "start-failed", "bind", &format!("{mount} {IDLE}"))
            .says(&["the source of a bind mount does not exist"])
            .repair("with its data on w1", move || std::fs::create_dir_all(&path).unwrap()),
    ]
}

fn exits(lab: &Lab) -> Vec<Failure<'_>> {
    let check = r#"--health-cmd 'echo no "database"; exit 1' --health-interval 1s --health-retries 1"#;
    let hog = "--limit-memory 16M --memory-swap 0 busybox sh -c 'dd if=/dev/zero of=/dev/null bs=20M count=1 && sleep 999'";
    vec![
        service("crash loop", "crash-loop", "crashes", &format!("-e TIME=999 {NEEDS_HOST}"))
            .says(&["status 3", "HOST is not set", "restarts: "])
            .repair("its output", move || {
                assert_states(lab, &[("crashes", "crashing"), ("large", "pending")]);
                update(lab, "--env-add HOST=db crashes")();
            }),
        service("OOM kill", "out-of-memory", "hog", hog).says(&["16 MiB"]).remedy("--limit-memory 32M"),
        service("failing health check", "unhealthy", "sick", &format!("{check} {IDLE}"))
            .says(&["no database", "exit 1", "exited with status 1"])
            .repair("--health-cmd", update(lab, "--health-cmd true sick")),
        service("program ends at once", "crash-loop", "ends", "busybox true").says(&["status 0"]).remedy("on-failure"),
        Failure::new("killed without a restart", "not-restarted", "once")
            .induce(&format!("{CREATE} --name once --update-monitor 1s --restart-condition none --constraint node.hostname==m1 {IDLE}"))
            .induce("drover kill $(drover ps -q --filter name=once)")
            .says(&["status 137"])
            .remedy("--force"),
    ]
}

fn placement(lab: &Lab) -> Vec<Failure<'_>> {
    let pending = |title, name, flags| service(title, "unschedulable", name, &format!("{flags} {IDLE}"));
    vec![
        pending("unsatisfiable constraint", "gpu", "--constraint 'node.labels.gpu == true'")
            .says(&["m1, w1: has no node.labels.gpu"])
            .remedy("--constraint-rm"),
        pending("reservation too large", "large", "--reserve-memory 900T")
            .says(&["insufficient resources"])
            .remedy("--reserve-memory"),
        pending("global service without a node", "agent", "--mode global --constraint node.hostname==w9")
            .remedy("--constraint-rm"),
        pending("more replicas than nodes", "spread", "--replicas 3 --replicas-max-per-node 1")
            .repair("raise --replicas-max-per-node", update(lab, "--replicas-max-per-node 2 spread")),
    ]
}

fn jobs_and_updates(lab: &Lab) -> Vec<Failure<'_>> {
    let job = format!("--mode replicated-job --restart-condition none -e TIME=0 {NEEDS_HOST}");
    vec![
        service("failed job", "job-failed", "job", &job).says(&["HOST is not set"]).repair("its output", update(lab, "--env-add HOST=db job")),
        service("failed run", "job-failed", "nightly", &format!("--schedule @yearly {job}"))
            .induce("drover service run -d nightly")
            .says(&["run 1 failed", "HOST is not set"])
            .induce("until drover why nightly | grep -q job-failed; do [ $((i+=1)) -lt 90 ] && sleep 1 || exit 1; done")
            .induce_with(update(lab, "--env-add HOST=db nightly"))
            .remedy("service run"),
        Failure::new("paused update", "update-paused", "crashes")
            .induce_with(update(lab, "--env-rm HOST crashes"))
            .says(&["status 3", "HOST is not set"])
            .remedy("rollback"),
service("failed dependency", "dependency-blocked", "app", &format!("--label drover.depends_on=job:service_completed_successfully {IDLE}"))
.repair("fix job", update(lab, "--env-add HOST=db job")),
    ]
}

fn listeners(lab: &Lab) -> Vec<Failure<'_>> {
    let closing = "-p 9005:80 --constraint node.hostname==m1 busybox sh -c 'httpd -p 80; sleep 999'";
    vec![
        Failure::new("listener closed", "not-listening", "closed")
            .induce(&format!("{CREATE} --name closed --update-monitor 2s {closing}"))
            .induce("drover exec $(drover ps -q --filter name=closed) sh -c 'kill $(pidof httpd)'")
            .says(&["stopped listening"])
            .remedy("--force"),
        service("wrong target port", "not-listening", "target", "-p 9003:80 drover/whoami")
            .says(&["refuse port 80: they listen on port 8080"])
            .remedy("target=8080"),
        service(
            "program listens on 127.0.0.1",
            "not-listening",
            "local",
            "-p 9004:80 busybox httpd -f -p 127.0.0.1:80",
        )
        .says(&["127.0.0.1:80"])
        .repair("0.0.0.0:80", update(lab, "--args 'httpd -f -p 0.0.0.0:80' local")),
        service(
            "route to a wrong port",
            "not-listening",
            "routed",
            "--route http://a.test busybox httpd -f -p 3000",
        )
        .says(&["a route leads to port 80"])
        .remedy("route.port=3000"),
    ]
}

fn taken_ports(lab: &Lab) -> Vec<Failure<'_>> {
    let taken = |title, kind, name: &'static str, port: u16, mode| {
        let publish = format!("--constraint node.hostname==m1 -p published={port},target=8080,mode={mode}");
        Failure::new(title, kind, name)
            .induce(&format!(
                "drover run -d --name other-{name} --network host busybox sh -c 'httpd -p {port}; sleep 999'"
            ))
            .induce(&format!("curl -s --noproxy '*' --retry 6 --retry-connrefused 127.0.0.1:{port}"))
            .induce(&format!("{CREATE} -d --name {name} {publish} drover/whoami"))
            .says(&[&port.to_string()])
            .repair("stop the program", move || sh(lab, &format!("drover rm -f other-{name}")))
    };
    vec![
        taken("published port taken", "port-unavailable", "ingress", 9001, "ingress"),
        taken("port of mode=host taken", "start-failed", "direct", 9002, "host"),
    ]
}

/// Returns a row that creates a service.
fn service<'a>(title: &str, kind: &str, name: &str, arguments: &str) -> Failure<'a> {
    Failure::new(title, kind, name).induce(&format!("{CREATE} -d --name {name} {arguments}"))
}

fn update<'a>(lab: &'a Lab, arguments: &'a str) -> impl Fn() + 'a {
    move || sh(lab, &format!("drover service update -d --no-resolve-image {arguments}"))
}

fn sh(lab: &Lab, line: &str) {
    lab.sh("m1", line).success();
}

/// Returns the first line of a response.
fn api(lab: &Lab, request: &str) -> Value {
    let line =
        format!("curl -sN --unix-socket {} localhost/drover/{request} | head -1", lab.socket("m1").display());
    serde_json::from_str(&lab.sh("m1", &line).success()).unwrap()
}

fn assert_states(lab: &Lab, expected: &[(&str, &str)]) {
    eventually(60, "the services have their states", || {
        let services = api(lab, "watch")["Services"].take();
        let has = |(name, state): &(&str, &str)| {
            services.as_array().unwrap().iter().any(|it| it["Name"] == *name && it["State"] == *state)
        };
        if expected.iter().all(has) { Ok(()) } else { Err(services.to_string()) }
    });
}
