//! Failures of tasks, jobs, updates, placement, ports and volumes.

use serde_json::Value;

use super::application::{
    CREATE, DATABASE, DATABASE_URL, MARKER, SERVER, create_database, curl, service, shell, start_lab, update,
};
use super::failure::Failure;
use super::table::Table;
use crate::support::{Lab, eventually};

const IDLE: &str = "busybox httpd -f -h /app";
/// The work of a program that ends.
const WORK: &str = "cat /app/index.html";
/// Fails until it has a variable, and then runs its arguments.
const NEEDS_HOST: &str =
    r#"busybox sh -c '[ "$HOST" ] || { echo HOST is "not" set; exit 3; }; exec "$@"' sh"#;

#[test]
fn failures_of_services_are_named_and_remedied() {
    let lab = start_lab("problems-services", 1, 1);
    let table = Table::open(&lab);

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
    let lab = start_lab("problems-symptoms", 1, 0);
    let (limit, hog) = ("--limit-memory 16M --memory-swap 0", "dd if=/dev/zero of=/dev/null bs=20M count=1");
    let job =
        format!("--mode replicated-job --restart-condition none {limit} busybox sh -c '{hog} && {WORK}'");
    let check = "--health-cmd no-curl --health-interval 1s --health-retries 999";

    Table::open(&lab).check(&[
        service(
            "OOM kill of a child",
            "out-of-memory",
            "parent",
            &format!("{limit} busybox sh -c '{hog} && exec {SERVER}; sleep 999'"),
        )
        .says(&["one of its processes", "16 MiB"])
        .repair("--limit-memory", update(&lab, "--limit-memory 32M parent"))
        .answers(),
        service("OOM kill of a job", "job-failed", "job", &job)
            .repair("--limit-memory", update(&lab, "--limit-memory 32M job"))
            .logs_marker(),
        service("OOM kill of a run", "job-failed", "nightly", &format!("--schedule @yearly {job}"))
            .induce("drover service run -d nightly")
            .repair("--limit-memory", update_and_run(&lab, "--limit-memory 32M"))
            .logs_marker(),
        service("missing program of a check", "unhealthy", "sick", &format!("{check} {IDLE}"))
            .says(&["not found"])
            .repair("--health-cmd", update(&lab, "--health-cmd true sick"))
            .answers(),
        service(
            "server in the background",
            "not-restarted",
            "daemon",
            "--restart-condition on-failure -p 9001:80 busybox httpd",
        )
        .repair("foreground", update(&lab, "--args 'httpd -f -h /app' daemon"))
        .answers_at("http://node:9001"),
        Failure::new("paused container", "container-paused", "frozen")
            .induce(&format!("{CREATE} --name frozen --update-monitor 1s {IDLE}"))
            .induce("drover pause $(drover ps -q --filter name=frozen)")
            .remedy_on("m1", "unpause")
            .answers(),
    ]);
}

#[test]
fn remedies_and_the_forecast_of_a_removal_protect_the_data_of_a_volume() {
    let lab = start_lab("problems-volumes", 1, 1);
    lab.drover("m1", "node update --availability pause m1").success();
    create_database(&lab, "w1", "");
    lab.drover("m1", "node update --availability active m1").success();
    let table = Table::open(&lab);
    let forecast =
        |node| api(&lab, &format!(r#"forecast --json '{{"RemovedNodes":["{node}"]}}'"#)).to_string();

    table.check(&[Failure::new("volume on a drained node", "volume-unavailable", "db")
        .induce("drover node update --availability drain w1")
        .says(&["volume data is on w1, which is drained"])
        .remedy("--availability active")
        .answers_at(DATABASE_URL)]);
    table.check(&[Failure::new("volume on a dead node", "volume-unavailable", "db")
        .induce_with(|| drop(lab.run_lab("kill", &["w1"]).success()))
        .says(&["volume data is on w1, which is down", "without its data"])
        .repair("start w1", || {
            let (worker, manager) = (forecast("w1"), forecast("m1"));
            assert!(worker.contains("would then wait") && worker.contains("data was removed"), "{worker}");
            assert!(manager.contains("must be demoted"), "{manager}");
            lab.run_lab("start", &["w1"]).success();
        })
        .answers_at(DATABASE_URL)]);

    assert!(!lab.drover("m1", "volume ls -q").success().contains("data"));
}

fn starts(lab: &Lab) -> Vec<Failure<'_>> {
    let path = lab.host_dir("w1").join("missing files");
    let mount =
        format!("--constraint node.hostname==w1 --mount 'type=bind,source={},target=/data'", path.display());
    vec![
        service("wrong image tag", "image-unavailable", "tag", "localhost:5000/box:typo httpd -f -h /app")
            .says(&["box:typo"])
            .repair("--image", update(lab, "--image busybox tag"))
            .answers(),
        service("registry unreachable", "image-unavailable", "registry", "127.0.0.1:1/box httpd -f -h /app")
            .says(&["refused"])
            .repair("--image", update(lab, "--image busybox registry"))
            .answers(),
        service("missing program", "start-failed", "program", "busybox /no/such/program")
            .says(&["cannot be executed", "/no/such/program"])
            .repair("--args", update(lab, "--args 'httpd -f -h /app' program"))
            .answers(),
        service("unknown user", "start-failed", "user", &format!("--user missing {IDLE}"))
            .says(&["unable to find user missing"])
            .repair("--user", update(lab, "--user 1000 user"))
            .answers(),
        service("missing bind source", "start-failed", "bind", &format!("{mount} busybox {DATABASE}"))
            .says(&["the source of a bind mount does not exist"])
            .repair("with its data on w1", move || {
                std::fs::create_dir_all(&path).unwrap();
                std::fs::write(path.join("index.html"), MARKER).unwrap();
            })
            .answers(),
    ]
}

fn exits(lab: &Lab) -> Vec<Failure<'_>> {
    let check = r#"--health-cmd 'echo no "database"; exit 1' --health-interval 1s --health-retries 1"#;
    let hog = "--limit-memory 16M --memory-swap 0 busybox sh -c 'dd if=/dev/zero of=/dev/null bs=20M count=1 && httpd -f -h /app'";
    let once = "--update-monitor 1s --restart-condition none --constraint node.hostname==m1";
    vec![
        service("crash loop", "crash-loop", "crashes", &format!("{NEEDS_HOST} {SERVER}"))
            .says(&["status 3", "HOST is not set", "restarts: "])
            .repair("its output", move || {
                assert_states(lab, &[("crashes", "crashing"), ("large", "pending")]);
                update(lab, "--env-add HOST=db crashes")();
            })
            .answers(),
        service("OOM kill", "out-of-memory", "hog", hog)
            .says(&["16 MiB"])
            .repair("--limit-memory", update(lab, "--limit-memory 32M hog"))
            .answers(),
        service("failing health check", "unhealthy", "sick", &format!("{check} {IDLE}"))
            .says(&["no database", "exit 1", "exited with status 1"])
            .repair("--health-cmd", update(lab, "--health-cmd true sick"))
            .answers(),
        service("program ends at once", "crash-loop", "ends", &format!("busybox {WORK}"))
            .says(&["status 0"])
            .repair("on-failure", update(lab, "--restart-condition on-failure ends"))
            .logs_marker(),
        Failure::new("killed without a restart", "not-restarted", "once")
            .induce(&format!("{CREATE} --name once {once} {IDLE}"))
            .induce("drover kill $(drover ps -q --filter name=^once)")
            .says(&["status 137"])
            .repair("--force", update(lab, "--force once"))
            .answers(),
    ]
}

fn placement(lab: &Lab) -> Vec<Failure<'_>> {
    let pending =
        |title, name, flags| service(title, "unschedulable", name, &format!("{flags} {IDLE}")).answers();
    vec![
        pending("unsatisfiable constraint", "gpu", "--constraint 'node.labels.gpu == true'")
            .says(&["m1, w1: has no node.labels.gpu"])
            .repair("label or add a node", shell(lab, "drover node update --label-add gpu=true w1")),
        pending("reservation too large", "large", "--reserve-memory 900T")
            .says(&["insufficient resources"])
            .repair("--reserve-memory", update(lab, "--reserve-memory 16M large")),
        pending("global service without a node", "agent", "--mode global --constraint node.hostname==w9")
            .repair("remove the constraint", update(lab, "--constraint-rm node.hostname==w9 agent")),
        pending("more replicas than nodes", "spread", "--replicas 3 --replicas-max-per-node 1")
            .repair("raise --replicas-max-per-node", update(lab, "--replicas-max-per-node 2 spread")),
    ]
}

fn jobs_and_updates(lab: &Lab) -> Vec<Failure<'_>> {
    let job = format!("--mode replicated-job --restart-condition none {NEEDS_HOST} {WORK}");
    vec![
        service("failed job", "job-failed", "job", &job)
            .says(&["HOST is not set"])
            .repair("its output", update(lab, "--env-add HOST=db job"))
            .logs_marker(),
        service("failed run", "job-failed", "nightly", &format!("--schedule @yearly {job}"))
            .induce("drover service run -d nightly")
            .says(&["run 1 failed", "HOST is not set"])
            .repair("service run", update_and_run(lab, "--env-add HOST=db"))
            .logs_marker(),
        Failure::new("paused update", "update-paused", "crashes")
            .wait_for("drover service inspect -f {{.UpdateStatus.State}} crashes | grep -x completed")
            .induce_with(update(lab, "--update-failure-action pause --env-rm HOST crashes"))
            .says(&["status 3", "HOST is not set"])
            .remedy("rollback")
            .answers(),
        service(
            "failed dependency",
            "dependency-blocked",
            "app",
            &format!("--label drover.depends_on=job:service_completed_successfully {IDLE}"),
        )
        .repair("fix job", update(lab, "--env-add HOST=db job"))
        .answers(),
    ]
}

fn listeners(lab: &Lab) -> Vec<Failure<'_>> {
    let closing = "-p 9005:80 --constraint node.hostname==m1 busybox sh -c 'httpd -h /app; sleep 999'";
    vec![
        Failure::new("listener closed", "not-listening", "closed")
            .induce(&format!("{CREATE} --name closed --update-monitor 2s {closing}"))
            .induce("drover exec $(drover ps -q --filter name=closed) sh -c 'kill $(pidof httpd)'")
            .says(&["stopped listening"])
            .repair("--force", update(lab, "--force closed"))
            .answers_at("http://node:9005"),
        service(
            "wrong target port",
            "not-listening",
            "target",
            "-p 9003:80 busybox httpd -f -h /app -p 8080",
        )
        .says(&["refuse port 80: they listen on port 8080"])
        .repair("make it listen on port 80", update(lab, &format!("--args '{SERVER}' target")))
        .answers_at("http://node:9003"),
        service(
            "program listens on 127.0.0.1",
            "not-listening",
            "local",
            "-p 9004:80 busybox httpd -f -p 127.0.0.1:80",
        )
        .says(&["127.0.0.1:80"])
        .repair("0.0.0.0:80", update(lab, "--args 'httpd -f -h /app -p 0.0.0.0:80' local"))
        .answers_at("http://node:9004"),
        service(
            "route to a wrong port",
            "not-listening",
            "routed",
            "--route http://a.test busybox httpd -f -h /app -p 3000",
        )
        .says(&["a route leads to port 80"])
        .repair("drover.route.port=", update(lab, "--label-add drover.route.port=3000 routed"))
        .opens("routed http://a.test 3000")
        .answers_at("http://a.test"),
    ]
}

fn taken_ports(lab: &Lab) -> Vec<Failure<'_>> {
    let taken = |title, kind, name: &'static str, port: u16, mode| {
        let publish = format!("--constraint node.hostname==m1 -p published={port},target=80,mode={mode}");
        Failure::new(title, kind, name)
            .induce(&format!(
                "drover run -d --name other-{name} --network host busybox sh -c 'httpd -p {port}; sleep 999'"
            ))
            .induce(&format!("curl -s --noproxy '*' --retry 6 --retry-connrefused 127.0.0.1:{port}"))
            .induce(&format!("{CREATE} -d --name {name} {publish} {IDLE}"))
            .says(&[&port.to_string()])
            .repair("stop the program", shell(lab, &format!("drover rm -f other-{name}")))
            .prints_marker(&curl(lab, "m1", &format!("http://node:{port}")))
    };
    vec![
        taken("published port taken", "port-unavailable", "ingress", 9001, "ingress"),
        taken("port of mode=host taken", "start-failed", "direct", 9002, "host"),
    ]
}

fn update_and_run<'a>(lab: &'a Lab, flags: &str) -> impl Fn() + use<'a> {
    shell(
        lab,
        &format!(
            "drover service update -d --no-resolve-image {flags} nightly && drover service run -d nightly"
        ),
    )
}

/// Returns the first line of a response.
fn api(lab: &Lab, request: &str) -> Value {
    let line =
        format!("curl -sN --unix-socket {} localhost/drover/{request} | head -1", lab.socket("m1").display());
    serde_json::from_str(&lab.sh("m1", &line).success()).unwrap()
}

fn assert_states(lab: &Lab, expected: &[(&str, &str)]) {
    eventually("the services have their states", || {
        let services = api(lab, "watch")["Services"].take();
        let has = |(name, state): &(&str, &str)| {
            services.as_array().into_iter().flatten().any(|it| it["Name"] == *name && it["State"] == *state)
        };
        if expected.iter().all(has) { Ok(()) } else { Err(services.to_string()) }
    });
}
