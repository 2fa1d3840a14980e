//! Autoscaling by each source of load, from and to zero, across a change of the leader, and in stacks.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::{
    Lab, Service, eventually, eventually_prints, fetch, fetch_from_replicas, image_archive,
};

const PORT: u16 = 8080;
const HTTP: &str = "--publish 8080:8080 --label drover.port.8080.app_protocol=http";

/// Waits until `service why` says all of this.
fn wait_for_why(lab: &Lab, host: &str, service: &str, expected: &[&str]) {
    eventually_prints(expected, || lab.drover(host, &format!("service why {service}")));
}

/// Sends a request, which may wait in the queue of the proxy until a replica has started.
fn assert_served(address: Ipv4Addr, path: &str) {
    let mut stream = TcpStream::connect((address, PORT)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: lab\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let response = std::io::read_to_string(stream).unwrap();
    assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
}

/// Keeps 24 requests in flight on a host during `steps`, none of which may fail.
fn with_clients(lab: &Lab, host: &str, steps: impl FnOnce()) {
    let (address, is_done) = (lab.address(host), AtomicBool::new(false));
    thread::scope(|scope| {
        for _ in 0..24 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    assert_served(address, "/?wait=100");
                }
            });
        }
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(steps));
        is_done.store(true, Ordering::Relaxed);
        outcome.unwrap();
    });
}

#[test]
fn replicas_follow_requests_down_to_zero_and_across_a_change_of_the_leader() {
    let lab = Lab::start_for_faults("autoscale", 3, 0);
    let leader = lab.leader("m1").unwrap();
    let follower = lab.hosts_except(&[&leader])[0];
    let flags = "--autoscale 0..3 --max-concurrency 4 --autoscale-down-delay 1s";
    Service::create(&lab, "m1", "shop", &format!("{HTTP} {flags} drover/whoami"));
    wait_for_why(&lab, follower, "shop", &["0 replicas", "no traffic for 1s"]);

    assert_served(lab.address(follower), "/");
    with_clients(&lab, follower, || {
        wait_for_why(
            &lab,
            follower,
            "shop",
            &["3 of 3 run", "requests in flight, target 3.5 each; scaled from"],
        );
        lab.run_lab("kill", &["--daemon", &leader]).success();
    });

    wait_for_why(&lab, follower, "shop", &["3 replicas", &format!("without the load of node {leader}")]);
    lab.run_lab("start", &[&leader]).success();
    wait_for_why(&lab, follower, "shop", &["0 replicas"]);
    lab.drover(follower, "events --since 10m --until 0s --filter type=service")
        .prints(&["autoscale.reason=a request or connection is waiting", "autoscale.reason=low load for 1s"]);
    let stored = lab.drover(follower, "service inspect shop").success();
    assert!(!stored.contains("PreviousSpec") && !stored.contains("UpdateStatus"), "{stored}");
}

#[test]
fn cpu_and_connections_add_as_many_replicas_as_can_be_placed() {
    let lab = Lab::start("autoscale-cpu", 1, 0);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let flags =
        "--no-resolve-image --limit-cpu 0.05 --stop-signal KILL --autoscale 1..2 --autoscale-target cpu=20%";
    Service::create(&lab, "m1", "busy", &format!("{flags} busybox sh -c 'while :; do :; done'"));
    let flags =
        "--publish 8080:8080 --autoscale 1..9 --autoscale-target connections=1 --replicas-max-per-node 2";
    Service::create(&lab, "m1", "chat", &format!("{flags} drover/whoami"));
    eventually("chat serves", || fetch(lab.address("m1"), PORT));

    let _open: Vec<_> = (0..20).map(|_| TcpStream::connect((lab.address("m1"), PORT)).unwrap()).collect();

    wait_for_why(&lab, "m1", "chat", &["2 of 2 run", "open connections", "can place 2 of at most 9"]);
    wait_for_why(&lab, "m1", "busy", &["2 replicas", "CPUs busy, target 0.01 each"]);
}

#[test]
fn stack_deploy_keeps_the_count_and_scale_sets_it() {
    let lab = Lab::start("autoscale-stack", 1, 0);
    let file = tempfile::NamedTempFile::new().unwrap();
    let options = format!("--resolve-image never -c {} shop", file.path().display());
    let write = |replicas: &str| {
        let deploy = format!("{{{replicas}labels: [drover.autoscale=1..4, drover.autoscale.target=cpu=9]}}");
        std::fs::write(
            &file,
            format!("version: '3.8'\nservices: {{web: {{image: drover/whoami, deploy: {deploy}}}}}"),
        )
        .unwrap();
    };
    write("replicas: 2, ");
    lab.drover("m1", &format!("stack deploy -d {options}")).success();
    let plan = lab.drover("m1", &format!("stack plan {options}")).success();
    let index = plan.split_once("--check-index ").unwrap().1.split('`').next().unwrap();

    lab.docker("m1", "service scale --detach shop_web=3").success();

    lab.drover("m1", &format!("stack deploy -d --check-index {index} {options}"))
        .prints(&["Keeping service"]);
    for replicas in ["replicas: 2, ", ""] {
        write(replicas);
        lab.docker("m1", &format!("stack deploy {options}")).success();
        lab.drover("m1", &format!("stack deploy -d {options}")).success();
        lab.drover("m1", "service ls").prints(&["/3 (autoscale 1..4)"]);
    }
    lab.drover("m1", "service scale shop_web=0").fails_with(&["--autoscale none"]);
    lab.drover("m1", "service update --detach --autoscale none --replicas 0 shop_web").success();
}

#[test]
fn connections_include_the_queue_of_the_proxy_but_not_its_idle_pool() {
    let lab = Lab::start("autoscale-pool", 1, 0);
    let flags = "--autoscale 1..2 --autoscale-target connections=8 --max-concurrency 4";
    Service::create(&lab, "m1", "shop", &format!("{HTTP} {flags} drover/whoami"));
    eventually("shop serves", || fetch(lab.address("m1"), PORT));

    with_clients(&lab, "m1", || wait_for_why(&lab, "m1", "shop", &["2 of 2 run"]));

    eventually("the pool does not count", || {
        // This keeps a connection in the pool.
        fetch(lab.address("m1"), PORT).unwrap();
        let text = lab.drover("m1", "service why shop").into_result()?;
        if text.contains("replicas: 0 open connections") { Ok(()) } else { Err(text) }
    });
}

#[test]
fn idle_replicas_go_first_and_a_busy_one_keeps_its_request() {
    let lab = Lab::start("autoscale-down", 1, 0);
    let (address, drover) = (lab.address("m1"), |args: &str| lab.drover("m1", args));
    let flags =
        "--replicas 4 --autoscale 2..4 --autoscale-target requests=9 --max-concurrency 1 --stop-signal KILL";
    Service::create(&lab, "m1", "shop", &format!("{HTTP} {flags} drover/whoami"));
    eventually("all replicas serve", || fetch_from_replicas(address, PORT, 4));
    let wait_for_containers = |count| {
        eventually(&format!("{count} containers run"), || {
            let ids = drover("ps --quiet").into_result()?;
            if ids.lines().count() == count { Ok(()) } else { Err(ids) }
        })
    };
    let mut requests = [(); 2].map(|()| TcpStream::connect((address, PORT)).unwrap());
    for request in &mut requests {
        request.write_all(b"POST /?wait=60000 HTTP/1.1\r\nHost: lab\r\nContent-Length: 0\r\n\r\n").unwrap();
    }

    drover("service update --detach --autoscale-down-delay 2s shop").success();
    wait_for_containers(2);
    drover("service update --detach --autoscale 1..4 shop").success();
    wait_for_why(&lab, "m1", "shop", &["1 replica:", "stops after its last request"]);

    // The first read outlasts the default drain timeout.
    for (request, seconds) in requests.iter_mut().zip([12, 1]) {
        request.set_read_timeout(Some(Duration::from_secs(seconds))).unwrap();
        assert_eq!(request.read(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::WouldBlock));
    }
    drover("service update --detach --autoscale none shop").success();
    wait_for_containers(1);
}
