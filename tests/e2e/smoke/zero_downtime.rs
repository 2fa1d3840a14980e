//! Zero downtime: no request fails while services are scaled and updated, nodes are drained and daemons are replaced.

use std::io::{Write, read_to_string};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::support::{Lab, Load, Service, eventually, fetch, repetitions};

/// The port that is balanced by connection.
const TCP_PORT: u16 = 8080;
/// The port that is balanced by HTTP request.
const HTTP_PORT: u16 = 8081;
const SCALES: usize = 20;
const UPDATES: usize = 20;
const ROLLBACKS: usize = 5;
const DRAINS: usize = 10;

#[test]
fn no_request_fails_while_services_are_scaled() {
    let lab = Lab::start("scales", 1, 2);
    let (bytes, http) = create_services(&lab, 3);

    let hosts = lab.addresses(&lab.hosts());
    let loads = [
        Load::start(&hosts, TCP_PORT),
        Load::start(&hosts, HTTP_PORT),
        Load::start_keep_alive(&hosts, HTTP_PORT),
    ];
    for count in [12, 3].into_iter().cycle().take(repetitions(SCALES)) {
        lab.drover("m1", &format!("service scale --detach bytes={count} http={count}")).success();
        bytes.wait_until_running(count);
        http.wait_until_running(count);
    }
    // All superfluous containers have stopped.
    eventually("six containers are left", || match lab.all_containers().len() {
        6 => Ok(()),
        count => Err(format!("{count} containers")),
    });
    for load in loads {
        println!("{}", load.stop().assert_no_failures());
    }

    long_request_is_answered(&lab, bytes);
    long_request_is_aborted_after_the_drain_timeout_of_the_service(&lab);
}

#[test]
fn no_request_fails_while_daemons_are_restarted() {
    let lab = Lab::start("daemons", 3, 1);
    // The tasks of a daemon that is away for three heartbeats are replaced.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    create_services(&lab, 4);

    let hosts = lab.addresses(&lab.hosts());
    let loads = [
        Load::start(&hosts, TCP_PORT),
        Load::start_keep_alive(&hosts, TCP_PORT),
        Load::start_keep_alive(&hosts, HTTP_PORT),
    ];
    for host in lab.hosts() {
        let pid = lab.daemon_pid(host).unwrap();
        lab.sh(host, &format!("kill -TERM {pid}")).success();
        eventually("the daemon is gone", || {
            lab.daemon_pid(host).map_or(Ok(()), |pid| Err(format!("{pid} lives")))
        });
        restart_daemon(&lab, host);
    }
    let (leader, _) = eventually("there is a leader", || lab.leader("m1"));
    lab.run_lab("kill", &["--daemon", &leader]).success();
    restart_daemon(&lab, &leader);
    for load in loads {
        println!("{}", load.stop().assert_no_failures());
    }
}

#[test]
fn no_request_fails_while_services_are_updated_and_nodes_drained() {
    let lab = Lab::start("updates", 1, 2);
    let (bytes, http) = create_services(&lab, 4);

    let hosts = lab.addresses(&lab.hosts());
    let loads = [
        Load::start(&hosts, TCP_PORT),
        Load::start(&hosts, HTTP_PORT),
        Load::start_keep_alive(&hosts, HTTP_PORT),
    ];
    for (number, order) in (0..repetitions(UPDATES)).zip(["stop-first", "start-first"].into_iter().cycle()) {
        for name in ["bytes", "http"] {
            let flags = "--update-parallelism 2 --update-monitor 1ms --rollback-monitor 1ms";
            lab.drover(
                "m1",
                &format!(
                    "service update --detach --env-add N={number} --update-order {order} {flags} {name}"
                ),
            )
            .success();
        }
        until_updated(&lab, "completed");
    }
    for _ in 0..repetitions(ROLLBACKS) {
        for name in ["bytes", "http"] {
            lab.drover("m1", &format!("service rollback --detach {name}")).success();
        }
        until_updated(&lab, "rollback_completed");
    }
    for (_, host) in (0..repetitions(DRAINS)).zip(["w1", "w2"].into_iter().cycle()) {
        lab.drover("m1", &format!("node update --availability drain {host}")).success();
        for service in [bytes, http] {
            service.wait_until(&format!("{host} is empty"), |tasks| {
                let runs = |task: &&crate::support::Task| task.state.starts_with("Running ");
                let running: Vec<_> = tasks.iter().filter(runs).collect();
                running.len() == 4 && running.iter().all(|task| task.node != host)
            });
        }
        lab.drover("m1", &format!("node update --availability active {host}")).success();
    }
    for load in loads {
        println!("{}", load.stop().assert_no_failures());
    }
}

fn until_updated(lab: &Lab, state: &str) {
    for name in ["bytes", "http"] {
        eventually(&format!("{name} is {state}"), || {
            let command = format!("service inspect {name} --format '{{{{.UpdateStatus.State}}}}'");
            let state_now = lab.drover("m1", &command).into_result()?;
            if state_now == state { Ok(()) } else { Err(state_now) }
        });
    }
}

/// Creates a service per kind of load balancing, and waits until every host serves both.
fn create_services(lab: &Lab, replicas: usize) -> (Service<'_>, Service<'_>) {
    let flags = format!("--replicas {replicas} --publish 8080:8080 drover/whoami");
    let bytes = Service::create(lab, "m1", "bytes", &flags);
    let flags =
        format!("--replicas {replicas} --publish published=8081,target=8080,app_protocol=http drover/whoami");
    let http = Service::create(lab, "m1", "http", &flags);
    for (service, port) in [(bytes, TCP_PORT), (http, HTTP_PORT)] {
        service.wait_until_running(replicas);
        for host in lab.hosts() {
            eventually(&format!("{host}:{port} answers"), || fetch(lab.address(host), port));
        }
    }
    (bytes, http)
}

/// Starts a daemon, and waits until all nodes are ready.
fn restart_daemon(lab: &Lab, host: &str) {
    lab.run_lab("start", &[host]).success();
    eventually(&format!("{host} is back"), || {
        let nodes = lab.nodes(if host.starts_with('m') { host } else { "m1" })?;
        let is_healthy = |(status, manager): &(String, String)| status == "Ready" && manager != "Unreachable";
        if nodes.values().all(is_healthy) { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

/// The service is scaled to zero while the request is in flight.
fn long_request_is_answered(lab: &Lab, bytes: Service<'_>) {
    let request = send_request(lab, TCP_PORT, "/?wait=2000");
    lab.drover("m1", "service scale --detach bytes=0").success();
    let response = read_to_string(request).unwrap();
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    bytes.wait_until("nothing runs", |tasks| !tasks.iter().any(|task| task.is_running()));
    bytes.remove();
}

fn long_request_is_aborted_after_the_drain_timeout_of_the_service(lab: &Lab) {
    lab.drover("m1", "service update --detach --label-add drover.drain.timeout=0.2s http").success();
    let http = Service::named(lab, "m1", "http");
    // The default timeout of 10 s would let this request finish.
    let request = send_request(lab, HTTP_PORT, "/?wait=9000");
    lab.drover("m1", "service scale --detach http=0").success();
    let response = read_to_string(request).unwrap();
    assert!(response.starts_with("HTTP/1.1 502 "), "{response}");
    http.remove();
    lab.wait_until_clean();
}

/// Sends a request, and returns its connection when it is in flight.
fn send_request(lab: &Lab, port: u16, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect((lab.address("w1"), port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: lab\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    // This cannot be observed from outside: half a second is many times the needed time.
    thread::sleep(Duration::from_millis(500));
    stream
}
