//! Failures that leave the tasks running.

use super::application::{
    CREATE, Clients, DATABASE, FRONTEND, SERVER, container, curl, exec, route, shell, start_lab, update,
    write_marker,
};
use super::failure::Failure;
use super::table::Table;
use crate::support::Lab;

#[test]
fn failures_of_running_tasks_are_named_and_remedied() {
    let lab = &start_lab("problems-running", 1, 0);
    lab.drover("m1", "swarm update --dispatcher-heartbeat 10s --acme-directory none").success();
    lab.drover("m1", "network create --driver overlay app").success();
    lab.sh("m1", "echo /:app:right >/run/app/users").success();
    lab.sh("m1", &create_store("db", "-c /app/users")).success();
    let clients = &Clients::start(lab);

    // The failures that take longest to be named begin last, when no other step loads the machine.
    let rows = [omissions(lab), requests(lab, clients), limits(lab, clients), peers(lab, clients)];
    Table::open(lab).check(&Vec::from_iter(rows.into_iter().flatten()));
}

fn requests<'a>(lab: &'a Lab, clients: &'a Clients) -> Vec<Failure<'a>> {
    let failing = |title: &str, name: &'static str, arguments: &str| {
        routed(title, "requests-failing", name, arguments).induce_with(move || clients.add(name))
    };
    let not_http = "busybox nc -ll -p 80 -e sh -c 'read line; echo -ERR unknown command; cat >/dev/null'";
    let frozen = format!(
        "--label drover.route.response_timeout=3s busybox sh -c '{SERVER} & echo $! >/tmp/pid; sleep 999'"
    );
    let small =
        "--replicas 2 --autoscale 1..2 --autoscale-target requests=20 --max-concurrency 1 --queue-length 0";
    let shop = curl(lab, "m1", "http://shop.test");
    vec![
        failing("wrong database password", "shop", &frontend("app:right@db"))
            .wait_for(&shop)
            .induce_with(update(lab, "--skip-request-check --env-add PEER=app:wrong@db shop"))
            .wait_for(&format!("{shop} 2>&1 | grep 'error: 500'"))
            .says(&["since revision 2", "status 500", "401 Unauthorized"])
            // Whether it advises a rollback depends on the number of requests before the update.
            .repair("service", update(lab, "--env-add PEER=app:right@db shop")),
        failing("release without its files", "files", &format!("busybox {SERVER}"))
            .wait_for(&curl(lab, "m1", "http://files.test"))
            .induce_with(update(lab, "--args 'httpd -f -h /tmp' files"))
            .says(&["since revision 2", "status 404"])
            .repair("its files", update(lab, &format!("--args '{SERVER}' files"))),
        failing("port does not speak HTTP", "cache", not_http)
            .says(&["not valid HTTP (502)"])
            .repair("serves HTTP", update(lab, &format!("--args '{SERVER}' cache"))),
        failing("frozen server", "frozen", &frozen)
            .wait_for(&exec("frozen", "test -s /tmp/pid"))
            .induce(&exec("frozen", "kill -STOP $(cat /tmp/pid)"))
            .says(&["replicas do not answer"])
            .repair(
                "health check",
                update(lab, "--health-cmd 'wget -qO- 127.0.0.1' --health-interval 3s frozen"),
            ),
        failing("autoscaler at its maximum", "busy", &format!("{small} -e DELAY=6 busybox {FRONTEND}"))
            .says(&["the queue is full (503)", "at its maximum of 2"])
            .repair("--max-concurrency", update(lab, "--max-concurrency 20 busy")),
        failing(
            "one of two replicas fails",
            "half",
            &format!("--replicas 2 -e 'SLOT={{{{.Task.Slot}}}}' busybox {FRONTEND}"),
        )
        .says(&["status 503, on 1 of 2 replicas", "half.1"])
        .repair("come from the program", update(lab, "--env-rm SLOT half")),
    ]
}

fn limits<'a>(lab: &'a Lab, clients: &'a Clients) -> Vec<Failure<'a>> {
    let volume =
        "source=uploads,target=/data,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=1m";
    let endless = "sh -c 'echo $$ >/tmp/pid; while :; do :; done'";
    vec![
        routed(
            "limit of processes",
            "pids-limit-reached",
            "forks",
            &format!("--limit-pids 1 busybox {SERVER}"),
        )
        .induce_with(move || clients.add("forks"))
        .says(&["their limit of 1 "])
        .repair("raise --limit-pids", update(lab, "--limit-pids 50 forks")),
        routed("full volume", "volume-full", "uploads", &format!("--mount {volume} busybox {DATABASE}"))
            .induce(&write_marker("uploads"))
            .induce(&exec("uploads", "! dd if=/dev/zero of=/data/old bs=1M count=2"))
            .says(&["the volume uploads at /data is full on m1"])
            .repair("move files", shell(lab, &exec("uploads", "mv /data/old /tmp && echo new >/data/new"))),
        routed("CPU limit", "cpu-limit-reached", "spins", &format!("--limit-cpu 0.05 busybox {SERVER}"))
            .induce(&format!("drover exec -d {} {endless}", container("spins")))
            .says(&["constantly at their CPU limit"])
            .repair("endless loop", shell(lab, &exec("spins", "kill $(cat /tmp/pid)"))),
    ]
}

fn peers<'a>(lab: &'a Lab, clients: &'a Clients) -> Vec<Failure<'a>> {
    vec![
        routed("name with a domain", "name-unresolved", "domain", &frontend("app:right@db.example.invalid"))
            .induce_with(move || clients.add("domain"))
            .says(&["cannot resolve the name db.example.invalid"])
            .repair("check its spelling", update(lab, "--env-add PEER=app:right@db domain")),
        routed("closed port of a peer", "connection-refused", "client", &frontend("app:right@db:5433"))
            .induce_with(move || clients.add("client"))
            .says(&["port 5433 of db, which listens only on port 80"])
            .repair("configure client for port 80", update(lab, "--env-add PEER=app:right@db client")),
    ]
}

fn omissions(lab: &Lab) -> Vec<Failure<'_>> {
    let rolls_back = format!("--update-failure-action rollback --rollback-monitor 1s busybox {SERVER}");
    let dependent = format!("--label drover.depends_on=store {}", frontend("store"));
    let traefik = "--label traefik.enable=true --label 'traefik.http.routers.old.rule=Host(`old.test`)' \
                   --label traefik.http.services.old.loadbalancer.server.port=80 \
                   --label traefik.http.routers.old.entrypoints=web";
    let run = |flags: &str| {
        let script = format!(r#"[ "$HOST" ] || {{ echo HOST is "not" set; exit 3; }}; exec {SERVER}"#);
        format!(
            "drover run -d --name plain --restart always -v /run/app:/app:ro {flags} busybox sh -c '{script}'"
        )
    };
    vec![
        routed("automatic rollback", "rolled-back", "billing", &rolls_back)
            .induce_with(update(lab, "--update-monitor 30s --args false billing"))
            .says(&["rolled back automatically"])
            .repair("deploy a correction", update(lab, "--env-add VERSION=3 billing")),
        routed("dependency scaled to 0", "dependency-stopped", "orders", &dependent)
            .prepare(&create_store("store", ""))
            .wait_for("drover service history store | grep succeeded")
            .induce("drover service scale -d store=0")
            .says(&["depends on store, which is scaled to 0"])
            .remedy("store=1"),
        Failure::new("certificate of a user expires tomorrow", "user-certificate-expiring", "")
            .induce("drover user create --role deploy --days 1 -o /run/ci ci")
            .says(&["the certificate of user ci expires"])
            .repair("user renew", shell(lab, "drover user renew ci -o /run/new"))
            .answers_at("http://billing.test"),
        Failure::new("labels of Traefik without Traefik", "route-ignored", "old")
            .induce(&format!("{CREATE} -d --name old --network app {traefik} busybox {SERVER}"))
            .says(&["labels of Traefik"])
            .repair(
                "--traefik-labels",
                shell(lab, "drover swarm update --traefik-labels && drover service update -d --force old"),
            )
            .opens("old http://old.test")
            .answers_at("http://old.test"),
        Failure::new("container keeps crashing", "container-crash-loop", "m1")
            .induce(&run(""))
            .says(&["the container plain keeps exiting with status 3", "HOST is not set"])
            .repair(
                "drover logs",
                shell(lab, &format!("drover logs plain && drover rm -f plain && {}", run("-e HOST=db"))),
            )
            .prints_marker("drover exec plain wget -qO- http://127.0.0.1/"),
    ]
}

/// Returns a row whose service has a route, and listens before the failure begins.
fn routed<'a>(title: &str, kind: &str, name: &str, arguments: &str) -> Failure<'a> {
    Failure::new(title, kind, name)
        .prepare(&format!("{CREATE} -d --name {name} --update-monitor 1s {} {arguments}", route(name)))
        .wait_for(&format!(
            "drover route ls --filter service={name} --format '{{{{.Status}}}}' | grep -x ready"
        ))
        .wait_for(&format!("test {}", container(name)))
        .answers_at(&format!("http://{name}.test"))
}

fn frontend(peer: &str) -> String {
    format!("--network app -e PEER={peer} busybox {FRONTEND}")
}

fn create_store(name: &str, options: &str) -> String {
    let flags = format!("--network app --update-monitor 1s --mount source={name},target=/data");
    format!("{CREATE} --name {name} {flags} busybox {DATABASE} {options} && {}", write_marker(name))
}
