//! Readiness and draining: a task gets traffic once it can serve, and stops once its responses are complete.

use std::thread;

use crate::support::{Lab, Service, eventually, eventually_within, image_archive};

/// Shorter than the time after which a replica gets traffic although its port was not detected.
const READY_SECONDS_MAX: u64 = 45;
/// A web server that listens once `$GATE` exists. Its page `parts` pauses until `/resume` exists, and its page `late`
/// begins once `/answer` exists.
const SERVER: &str = r#"
mkdir -p /www/cgi-bin; hostname >/www/index.html
printf '%s\n' '#!/bin/sh' 'printf "Content-Type: text/plain\r\n\r\nbegin "' 'echo >>/begun' \
    'until [ -e /resume ]; do sleep 0.1; done' 'echo end' >/www/cgi-bin/parts
printf '%s\n' '#!/bin/sh' 'echo >>/asked' 'until [ -e /answer ]; do sleep 0.1; done' \
    'printf "Content-Type: text/plain\r\n\r\nlate"' >/www/cgi-bin/late
chmod +x /www/cgi-bin/*
until [ -e $GATE ]; do sleep 0.1; done
exec httpd -f -p 80 -h /www"#;

#[test]
fn task_gets_traffic_and_replaces_another_once_it_listens() {
    let lab = start("listens", 0);
    // These updates take a minute, during which the rest of the test runs.
    update_program_that_locks_its_volume(&lab);
    leave_exposed_port_closed(&lab);
    let flags = "-e GATE=/go -p 8080:80 -p 8443:443 --update-order start-first --update-monitor 1ms";
    let web = create_server(&lab, "web", flags);
    let old = newest_container(&lab, "web");
    lab.drover("m1", &format!("exec {old} touch /go")).success();
    let get = || lab.drover("m1", "exec client timeout 5 wget -qO- http://web/").into_result();
    let (old_page, _) = eventually_within(READY_SECONDS_MAX, "the first task answers", get);
    // A second replica waits once managers know that the first one listens.
    lab.drover("m1", "service scale --detach web=2").success();
    web.wait_for_error("waits for port 80");
    lab.drover("m1", "service scale --detach web=1").success();
    web.wait_until("the waiting replica is removed", |tasks| tasks.len() == 1);

    lab.drover("m1", "service update --detach --force web").success();

    web.wait_for_error("waits for port 80");
    lab.drover("m1", "service why --format json web").prints(&["no traffic until it listens on port 80"]);
    let new = newest_container(&lab, "web");
    eventually("peers find the waiting task", || {
        lab.drover("m1", &format!("exec client ping -c1 -W1 {new}")).into_result()
    });
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the daemon is back", get);
    for _ in 0..10 {
        assert_eq!(get().unwrap(), old_page);
    }
    lab.drover("m1", &format!("exec {new} touch /go")).success();
    web.wait_until("the old task has stopped", |tasks| {
        tasks.iter().any(|task| task.state.starts_with("Shutdown"))
    });
    assert_ne!(get().unwrap(), old_page);
    restart_beside_another_replica_returns_once_the_task_listens(&lab, &new);

    let silent = create_server(
        &lab,
        "silent",
        "-e GATE=/never -p 8081:80 --update-order start-first --update-monitor 1ms",
    );
    lab.drover("m1", "service update --detach --force silent").success();
    silent.wait_until("it is replaced", |tasks| tasks.iter().any(|task| task.state.starts_with("Shutdown")));

    eventually("the version with another port gets traffic", || {
        lab.drover("m1", "exec client timeout 5 wget -qO- http://exposed:3000/hostname").into_result()
    });
    wait_for_locking_release(&lab, "2");
}

fn restart_beside_another_replica_returns_once_the_task_listens(lab: &Lab, container: &str) {
    let web = Service::named(lab, "m1", "web");
    lab.drover("m1", "service scale --detach web=2").success();
    web.wait_for_error("waits for port 80");
    let other = newest_container(lab, "web");
    let page = lab.drover("m1", &format!("exec {other} sh -c 'touch /go; hostname'")).success();
    eventually_within(READY_SECONDS_MAX, "the other replica gets traffic", || {
        fetch(lab, "http://web", "/").and_then(|text| if text == page { Ok(()) } else { Err(text) })
    });
    let exec = |command: &str| lab.drover("m1", &format!("exec {container} {command}")).into_result();
    assert!(exec("rm /go /www/index.html").is_ok());

    thread::scope(|scope| {
        let restart = scope.spawn(|| lab.docker("m1", &format!("restart -t 0 {container}")).success());
        web.wait_for_error("restarting");
        eventually("the container runs again", || exec("cat /www/index.html"));
        lab.docker("m1", "service ps web").prints(&["restarting"]);
        assert!(!restart.is_finished());
        assert!(exec("touch /go").is_ok());
    });
}

/// Starts an update of the service `exposed` from port 80, which its image exposes, to port 3000.
fn leave_exposed_port_closed(lab: &Lab) {
    lab.drover("m1", "commit --change 'EXPOSE 80' client localhost:5000/exposed").success();
    let flags = "--no-resolve-image --init --network back --update-order start-first -e PORT=80";
    let program = "localhost:5000/exposed sh -c 'sleep 1; exec httpd -f -h /etc -p $PORT'";
    let service = Service::create(lab, "m1", "exposed", &format!("{flags} {program}"));
    service.wait_until_running(1);
    eventually("the first version answers", || {
        lab.drover("m1", "exec client timeout 5 wget -qO- http://exposed/hostname").into_result()
    });
    lab.drover("m1", "service update --detach --env-add PORT=3000 exposed").success();
    service.wait_for_error("waits for port 80");
}

#[test]
fn successor_waits_with_ports_in_host_mode_and_after_a_health_check_is_removed() {
    let lab = start("successor", 0);
    for (name, flags) in [("direct", "-p mode=host,target=80"), ("checked", "-p 8080:80 --health-cmd true")] {
        let flags = format!("--no-resolve-image --init --update-order start-first {flags}");
        let program = "busybox sh -c 'sleep ${DELAY:-1}; exec httpd -f -p 80'";
        let service = Service::create(&lab, "m1", name, &format!("{flags} {program}"));
        service.wait_until_running(1);

        let update = "service update --detach --update-monitor 1h --no-healthcheck --env-add DELAY=999";
        lab.drover("m1", &format!("{update} {name}")).success();

        service.wait_for_error("waits for port 80");
    }
}

fn update_program_that_locks_its_volume(lab: &Lab) {
    let flags = "--no-resolve-image -p 8082:80 --mount source=data,target=/d --network back \
                 --update-order start-first -e RELEASE=1";
    let program = "until mkdir /d/lock; do sleep 0.1; done; trap \"rmdir /d/lock; exit\" TERM; \
                   echo $RELEASE >/index.html; httpd -f -h / & wait";
    Service::create(lab, "m1", "locked", &format!("{flags} busybox sh -c '{program}'"));
    wait_for_locking_release(lab, "1");
    lab.drover("m1", "service update --detach --env-add RELEASE=2 locked").success();
}

fn wait_for_locking_release(lab: &Lab, release: &str) {
    eventually(&format!("release {release} answers"), || {
        let page = lab.drover("m1", "exec client timeout 5 wget -qO- http://locked/").into_result()?;
        if page == release { Ok(()) } else { Err(page) }
    });
}

#[test]
fn service_that_has_exited_goes_to_zero_and_its_broken_update_is_rolled_back() {
    let lab = start("atzero", 0);
    let flags = "--no-resolve-image --init -p 8080:80 --autoscale 0..1 --restart-condition on-failure";
    let web = Service::create(&lab, "m1", "web", &format!("{flags} busybox true"));
    eventually("the service is at zero", || lab.sh("m1", "drover service ls | grep -F 0/0").into_result());
    web.wait_until("its task is removed", <[_]>::is_empty);

    lab.drover("m1", "service update --detach --update-failure-action rollback --args false web").success();

    eventually("the update is rolled back", || {
        lab.sh("m1", "drover service inspect -f '{{.UpdateStatus.State}}' web | grep rollback").into_result()
    });
}

#[test]
fn early_probes_count_only_if_they_succeed() {
    let lab = start("probes", 0);
    let create = |name, interval, check| {
        let health = format!("--health-retries 1 --health-interval {interval} --health-cmd '{check}'");
        Service::create(&lab, "m1", name, &format!("--no-resolve-image --init {health} busybox sleep 999"))
    };

    let late = create("late", "1h", "echo >>/probes; [ $(wc -l </probes) -ge 4 ]");
    let never = create("never", "1s", "false");

    late.wait_until_running(1);
    assert_eq!(late.tasks().unwrap().len(), 1);
    never.wait_for_error("unhealthy");
}

#[test]
fn early_probes_of_an_image_with_exposed_ports_begin_once_any_port_accepts_clients() {
    let lab = start("init-server", 0);
    lab.drover("m1", "commit --change 'EXPOSE 80' client localhost:5000/exposed").success();
    // The check passes at any time, and notes whether the server has been started by then.
    let health = "--health-interval 1h --health-cmd '[ -e /started ] || touch /too-early'";
    let program = "localhost:5000/exposed sh -c 'sleep 2; touch /started; exec httpd -f -p 8080'";

    let service = Service::create(&lab, "m1", "db", &format!("--no-resolve-image --init {health} {program}"));

    service.wait_until_running(1);
    let files = lab.drover("m1", &format!("exec {} ls /", newest_container(&lab, "db"))).success();
    assert!(files.contains("started") && !files.contains("too-early"), "{files}");
}

#[test]
fn responses_that_pause_are_finished_and_idle_connections_of_proxies_delay_nothing() {
    let lab = start("pauses", 1);
    let common = "--constraint node.hostname==m1 --label drover.drain.timeout=1h \
                  --update-order start-first --update-monitor 1ms";
    let proxy = lab.address("w1");
    let route = format!("--header Host:shop.test http://{proxy}");
    let http_paths = [
        ("route", "--route http://shop.test", route),
        ("http", "-p published=8080,target=80,app_protocol=http", format!("http://{proxy}:8080")),
    ];
    let tcp_paths =
        [("tcp", "-p 8081:80", format!("http://{proxy}:8081")), ("vip", "", "http://vip".to_owned())];

    thread::scope(|scope| {
        let lab = &lab;
        let create =
            move |name, flags: &str| create_server(lab, name, &format!("-e GATE=/ {common} {flags}"));
        for (name, flags, url) in &http_paths {
            scope.spawn(move || {
                let service = create(name, flags);
                stop_during_response(lab, name, url, &format!("service scale --detach {name}=0"));
                service.wait_until("it has stopped", <[_]>::is_empty);
            });
        }
        for (name, flags, url) in &tcp_paths {
            scope.spawn(move || {
                create(name, flags);
                stop_during_response(lab, name, url, &format!("service update --detach --force {name}"));
                only_replica_waits_for_a_request_and_for_no_idle_connection(lab, name, url);
            });
        }
        scope.spawn(move || {
            create("removed", "--route http://removed.test");
            let url = format!("--header Host:removed.test http://{}", lab.address("w1"));
            stop_during_response(lab, "removed", &url, "service rm removed");
        });
        scope.spawn(move || {
            let service = create("db", "--label drover.drain.idle_timeout=1h");
            stop_during_response(lab, "db", "http://db", "service scale --detach db=0");
            service.wait_until("it has stopped", <[_]>::is_empty);
        });
    });

    let flags = "-p published=8082,target=8080,app_protocol=http --route http://pool.test drover/whoami";
    let pooled = Service::create(&lab, "m1", "pooled", &format!("{common} {flags}"));
    for port in [80, 8082] {
        let get = format!("curl -fsS -m 5 --noproxy '*' -H Host:pool.test http://{proxy}:{port}/");
        eventually("the proxy has a connection", || lab.sh("m1", &get).into_result());
    }
    lab.drover("m1", "service scale --detach pooled=0").success();
    pooled.wait_until("it has stopped", <[_]>::is_empty);
}

#[test]
fn clients_wait_while_the_only_replica_is_replaced() {
    let lab = start("held", 0);
    let flags = "-e GATE=/ -p 8080:80 --route http://held.test --update-order stop-first";
    let web = create_server(&lab, "web", flags);
    let proxy = lab.address("m1");
    let route = format!("--header Host:held.test http://{proxy}");
    let urls = [route, format!("http://{proxy}:8080"), "http://web".to_owned()];
    for url in &urls {
        eventually("the first task answers", || fetch(&lab, url, "/"));
    }
    lab.drover("m1", "service update --detach --env-add GATE=/go web").success();
    web.wait_until("the update has begun", |tasks| tasks.iter().any(|task| task.desired == "Shutdown"));
    web.wait_until_running(1);
    let new = newest_container(&lab, "web");

    let pages = thread::scope(|scope| {
        let lab = &lab;
        let clients = urls.each_ref().map(|url| scope.spawn(move || fetch(lab, url, "/")));
        eventually("all clients wait", || {
            let sockets = lab.drover("m1", "exec client netstat -tn").into_result()?;
            // The proxy has the other end of the connection to the virtual IP in the same namespace.
            if sockets.matches("ESTABLISHED").count() > urls.len() { Ok(()) } else { Err(sockets) }
        });
        lab.drover("m1", &format!("exec {new} touch /go")).success();
        clients.map(|client| client.join().unwrap())
    });

    let expected = lab.drover("m1", &format!("exec {new} cat /www/index.html")).into_result();
    assert!(pages.iter().all(|page| page.is_ok() && *page == expected), "{pages:?}");
}

#[test]
fn clients_wait_while_the_only_replica_with_a_volume_is_renamed() {
    let (lab, dir) = (start("renamed", 0), tempfile::tempdir().unwrap());
    let deploy = |name: &str| {
        let file = format!(
            "services:
  {name}:
    image: busybox
    init: true
    command: [sh, -c, 'echo {name} >/data/index.html; exec httpd -f -p 80 -h /data']
    volumes: ['data:/data']
    ports: ['8080:80']
volumes: {{data: {{}}}}"
        );
        let path = dir.path().join("compose.yaml");
        std::fs::write(&path, file).unwrap();
        lab.drover("m1", &format!("stack deploy --prune --resolve-image never -c {} s", path.display()))
    };
    let url = format!("http://{}:8080", lab.address("m1"));
    deploy("old").success();
    eventually("the first task answers", || fetch(&lab, &url, "/"));

    let last = thread::scope(|scope| {
        let deployment = scope.spawn(|| deploy("new").success());
        loop {
            let has_ended = deployment.is_finished();
            let page = fetch(&lab, &url, "/").unwrap();
            if has_ended {
                break page;
            }
        }
    });

    assert_eq!(last, "new");
}

#[test]
fn replicas_get_requests_on_the_port_of_their_own_version() {
    let (lab, dir) = (start("moved-port", 0), tempfile::tempdir().unwrap());
    lab.drover("m1", "commit --change 'EXPOSE 80' client localhost:5000/exposed").success();
    let deploy = |page: &str, listened: u16, target: u16| {
        let file = format!(
            "services:
  web:
    image: localhost:5000/exposed
    init: true
    command: [sh, -c, 'echo {page} >/tmp/index.html; sleep 1; exec httpd -f -p {listened} -h /tmp']
    ports: ['8080:{target}']
    deploy: {{labels: ['drover.route=http://*', drover.route.port={target}]}}"
        );
        let path = dir.path().join("compose.yaml");
        std::fs::write(&path, file).unwrap();
        lab.drover("m1", &format!("stack deploy --resolve-image never -c {} s", path.display()))
    };
    let urls = [80, 8080].map(|port| format!("http://{}:{port}", lab.address("m1")));
    let pages_after = |deployment: &(dyn Fn() + Sync)| {
        thread::scope(|scope| {
            let deployment = scope.spawn(deployment);
            loop {
                let has_ended = deployment.is_finished();
                let pages = urls.each_ref().map(|url| fetch(&lab, url, "/").unwrap());
                if has_ended {
                    break pages;
                }
            }
        })
    };
    deploy("first", 80, 80).success();
    for url in &urls {
        eventually("the first task answers", || fetch(&lab, url, "/"));
    }

    let after_typo = pages_after(&|| {
        deploy("mistyped", 80, 800).fails_with(&["port 800, but still on port 80"]);
    });
    let after_move = pages_after(&|| {
        deploy("moved", 9000, 9000).success();
    });

    assert_eq!(after_typo, ["first"; 2]);
    assert_eq!(after_move, ["moved"; 2]);
}

fn stop_during_response(lab: &Lab, name: &str, url: &str, stop: &str) {
    let container = newest_container(lab, name);
    let exec = |command: &str| lab.drover("m1", &format!("exec {container} {command}")).into_result();
    eventually("the server answers", || fetch(lab, url, "/"));

    let response = thread::scope(|scope| {
        let response = scope.spawn(|| fetch(lab, url, "/cgi-bin/parts"));
        eventually("the response has begun", || exec("cat /begun"));
        lab.drover("m1", stop).success();
        if !stop.starts_with("service rm") {
            Service::named(lab, "m1", name).wait_until("it has to stop", |tasks| {
                tasks.is_empty()
                    || tasks.iter().any(|task| matches!(task.desired.as_str(), "Shutdown" | "Remove"))
            });
        }
        exec("sh -c 'sleep 1.5; touch /resume'").ok();
        response.join().unwrap()
    });

    assert_eq!(response.as_deref(), Ok("begin end"), "{name}");
}

/// To TCP, a response that never continues is an idle connection.
fn only_replica_waits_for_a_request_and_for_no_idle_connection(lab: &Lab, name: &str, url: &str) {
    let container = newest_container(lab, name);
    let exec = |command: &str| lab.drover("m1", &format!("exec {container} {command}")).into_result();
    eventually("the server answers", || fetch(lab, url, "/"));

    thread::scope(|scope| {
        let idle = scope.spawn(|| fetch(lab, url, "/cgi-bin/parts"));
        let response = scope.spawn(|| fetch(lab, url, "/cgi-bin/late"));
        eventually("both requests have arrived", || exec("cat /begun /asked"));
        lab.drover("m1", &format!("service scale --detach {name}=0")).success();
        exec("sh -c 'sleep 1.5; touch /answer'").ok();

        assert_eq!(response.join().unwrap().as_deref(), Ok("late"), "{name}");
        Service::named(lab, "m1", name).wait_until("it has stopped", <[_]>::is_empty);
        assert!(
            idle.join().unwrap().is_ok_and(|text| text == "begin"),
            "{name}: the server ends the connection"
        );
    });
}

fn fetch(lab: &Lab, url: &str, path: &str) -> Result<String, String> {
    lab.drover("m1", &format!("exec client timeout 60 wget -qO- {url}{path}")).into_result()
}

/// Starts a lab with the network `back`, and the container `client` on it.
fn start(name: &str, workers: u8) -> Lab {
    let lab = Lab::start(name, 1, workers);
    lab.load_on_all_hosts(&image_archive("busybox"));
    lab.drover("m1", "network create -d overlay --attachable back").success();
    lab.drover("m1", "run -d --init --pull never --name client --network back busybox sleep 999").success();
    lab
}

fn create_server<'a>(lab: &'a Lab, name: &'a str, flags: &str) -> Service<'a> {
    let create =
        format!("drover service create -d --no-resolve-image --init --network back --name {name} {flags}");
    let argv: Vec<&str> = create.split_whitespace().chain(["busybox", "sh", "-c", SERVER]).collect();
    lab.run("m1", &argv).success();
    let service = Service::named(lab, "m1", name);
    service.wait_until_running(1);
    service
}

fn newest_container(lab: &Lab, service: &str) -> String {
    let filter = format!("label=com.docker.swarm.service.name={service}");
    lab.drover("m1", &format!("ps --latest --filter {filter} --format '{{{{.Names}}}}'")).success()
}
