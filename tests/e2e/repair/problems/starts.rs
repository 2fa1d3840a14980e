//! Common mistakes that keep the tasks of an application from starting.

use super::application::{CREATE, DATABASE, MARKER, SERVER, route, service, shell, start_lab, update};
use super::failure::Failure;
use super::false_alarms;
use super::table::Table;
use crate::support::{BackgroundProcess, Lab, eventually};

const REGISTRY: &str = "127.0.0.1:5001";
const ON_MANAGER: &str = "--constraint node.hostname==m1";

#[test]
fn failed_starts_are_named_and_remedied_and_false_alarms_are_silenced() {
    let lab = &start_lab("problems-starts", 1, 1);
    lab.drover("m1", "swarm update --dispatcher-heartbeat 10s --acme-directory none").success();
    let _registry = start_registry(lab);
    let table = Table::open(lab);

    table.check(&Vec::from_iter([exits(lab), programs(lab), host_failures(lab)].into_iter().flatten()));

    false_alarms::check(lab, &table);
}

fn exits(lab: &Lab) -> Vec<Failure<'_>> {
    let exit = |title: &str, name: &str, flags: &str, script: &str| {
        routed(title, "crash-loop", name, &format!("{flags} busybox sh -ec '{script}; exec {SERVER}'"))
    };
    let password = r#"[ "$POSTGRES_PASSWORD" ] || { echo superuser password is "not" specified; exit 1; }"#;
    let trace = r#"[ "$DATABASE_URL" ] || { echo Exception: DATABASE_URL is "not" set
        for i in $(seq 25); do echo "    at app.Main.step$i(Main.java:$i)"; done; exit 1; }"#;
    let check = "--health-cmd 'wget -qO- 127.0.0.1' --health-interval 2s --health-retries 1";
    vec![
        exit("database without a password", "postgres", "", password)
            .says(&["superuser password is not specified"])
            .repair("its output", update(lab, "--env-add POSTGRES_PASSWORD=secret postgres")),
        exit(
            "unreadable secret",
            "secret",
            "--user 1000 --secret source=key,mode=0400",
            "cat /run/secrets/key",
        )
        .prepare("echo hunter2 | drover secret create key -")
        .says(&["/run/secrets/key", "Permission denied"])
        .repair(
            "its output",
            update(lab, "--secret-rm key --secret-add source=key,uid=1000,mode=0400 secret"),
        ),
        exit("read-only root", "root", "--read-only", "touch /var/www/cache")
            .says(&["/var/www/cache: Read-only file system"])
            .repair("its output", update(lab, "--mount-add type=tmpfs,target=/var/www root")),
        exit("illegal instruction", "avx", "", r#"ulimit -c 0; sh -c "kill -ILL \$\$" 2>/dev/null"#)
            .says(&["status 132 (SIGILL)"])
            .repair("instruction", update(lab, &format!("--args '{SERVER}' avx"))),
        exit("long stack trace", "trace", "", trace)
            .says(&["DATABASE_URL is not set"])
            .repair("its output", update(lab, "--env-add DATABASE_URL=db trace")),
        routed(
            "health check kills a slow start",
            "unhealthy",
            "slow",
            &format!("{check} busybox sh -c 'sleep 10; exec {SERVER}'"),
        )
        .says(&["health check", "Connection refused"])
        .repair("--health-start-period", update(lab, "--health-start-period 60s slow")),
    ]
}

fn programs(lab: &Lab) -> Vec<Failure<'_>> {
    let script = |name: &str, end: &str| {
        format!("printf '#!/bin/sh{end}exec {SERVER}{end}' | drover config create {name} -")
    };
    // The field e_machine of the ELF header, in octal.
    let (machine, foreign, own) =
        if cfg!(target_arch = "aarch64") { ("076", "amd64", "arm64") } else { ("267", "arm64", "amd64") };
    let login = format!("drover registry login --all-services -u user -p right {REGISTRY}");
    vec![
        routed(
            "script with CRLF",
            "start-failed",
            "script",
            "--config source=crlf,target=/start,mode=0755 busybox /start",
        )
        .prepare(&script("crlf", r"\r\n"))
        .prepare(&script("lf", r"\n"))
        .says(&["CRLF line endings", "/bin/sh"])
        .repair("LF", update(lab, "--config-rm crlf --config-add source=lf,target=/start,mode=0755 script")),
        routed(
            "other architecture",
            "start-failed",
            "foreign",
            &format!("{ON_MANAGER} busybox /app/foreign"),
        )
        .prepare("cp $(command -v busybox) /run/app/foreign")
        .prepare(&format!(r"printf '\{machine}' | dd of=/run/app/foreign bs=1 seek=18 conv=notrunc"))
        .says(&[&format!("built for {foreign}, and its node is {own}")])
        .repair(&format!("linux/{own}"), update(lab, &format!("--args '{SERVER}' foreign"))),
        routed(
            "registry answers 401",
            "image-unavailable",
            "private",
            &format!("{ON_MANAGER} {REGISTRY}/box {SERVER}"),
        )
        .prepare(&format!(
            "set -e; export DOCKER_CONFIG=/run/login; drover login -u user -p right {REGISTRY}
                drover create --name base busybox; drover commit base {REGISTRY}/box; drover rm base
                drover push -q {REGISTRY}/box; drover rmi {REGISTRY}/box"
        ))
        .says(&["unauthorized"])
        .repair("registry login", shell(lab, &login)),
    ]
}

fn host_failures(lab: &Lab) -> Vec<Failure<'_>> {
    let syslog =
        |protocol: &str| format!("--log-driver syslog --log-opt syslog-address={protocol}://127.0.0.1:5514");
    let file = format!("{ON_MANAGER} --mount type=bind,source=/run/group,target=/etc/group,readonly");
    let larger = "drover network create -d overlay --subnet 10.78.0.0/24 large && \
                  drover service update -d --update-parallelism 0 --network-rm small --network-add large many";
    let labelled =
        "--update-monitor 1s --constraint node.labels.db==1 --mount type=bind,source=/run/pg,target=/data";
    lab.sh("m1", "mkdir /run/pg").success();
    lab.sh("w1", &format!("mkdir /run/pg && echo {MARKER} >/run/pg/index.html")).success();
    vec![
        routed(
            "log collector down",
            "start-failed",
            "syslog",
            &format!("{} busybox {SERVER}", syslog("tcp")),
        )
        .says(&["log collector", "127.0.0.1:5514"])
        .repair("--log-opt", update(lab, &format!("{} syslog", syslog("udp")))),
        routed(
            "full subnet",
            "unschedulable",
            "many",
            &format!("--network small --replicas 5 busybox {SERVER}"),
        )
        .prepare("drover network create -d overlay --subnet 10.77.0.0/29 small")
        .says(&["no free address", "10.77.0.0/29"])
        .repair("larger --subnet", shell(lab, larger)),
        routed(
            "missing bind source that is a file",
            "start-failed",
            "file",
            &format!("{file} busybox {SERVER}"),
        )
        .says(&["source of a bind mount"])
        .repair("provide the file /run/group", shell(lab, "echo root:x:0: >/run/group")),
        Failure::new("node has lost its label", "unschedulable", "pg")
            .prepare("drover node update --label-add db=1 w1")
            .prepare(&format!("{CREATE} --name pg {labelled} {} busybox {DATABASE}", route("pg")))
            .induce("drover node update --label-rm db w1")
            .says(&["has run on w1"])
            .remedy("node update --label-add db=1")
            .answers_at("http://pg.test"),
    ]
}

/// Returns a row that creates a service with a route.
fn routed<'a>(title: &str, kind: &str, name: &str, arguments: &str) -> Failure<'a> {
    service(title, kind, name, &format!("--update-monitor 1s {} {arguments}", route(name)))
        .answers_at(&format!("http://{name}.test"))
}

/// Starts a registry on the manager that asks for a password.
fn start_registry(lab: &Lab) -> BackgroundProcess {
    let config = format!(
        "version: 0.1\nstorage: {{inmemory: {{}}}}\nhttp: {{addr: '{REGISTRY}'}}\nauth: {{htpasswd: {{realm: own, path: /run/users}}}}"
    );
    let script = r#"exec >/run/registry.log 2>&1; htpasswd -Bbc /run/users user right
        echo "$0" >/run/registry.yml; exec docker-registry serve /run/registry.yml"#;
    let registry = BackgroundProcess::start(lab.command_on("m1", &["sh", "-c", script, &config]));
    eventually("the registry answers", || {
        lab.sh("m1", &format!("curl -sS --noproxy '*' {REGISTRY}/v2/")).into_result()
    });
    registry
}
