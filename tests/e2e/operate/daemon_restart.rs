//! Restarts of daemons: containers and published ports stay available.

use std::time::Instant;

use crate::support::{Lab, Load, Service, eventually, fetch_from_replicas, format_duration};

const PORT: u16 = 8080;

#[test]
fn containers_keep_running_without_their_daemon_and_without_managers() {
    let lab = Lab::start("restart", 1, 2);
    // Tasks are replaced if the restart of a killed daemon takes three heartbeats.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    let web = Service::create(&lab, "m1", "web", "--replicas 6 --publish 8080:8080 drover/whoami");
    web.wait_until_running(6);
    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch_from_replicas(lab.address(host), PORT, 6));
    }
    let before = lab.all_containers();

    for signal in ["TERM", "KILL"] {
        worker_daemon_exit_fails_no_request(&lab, web, signal);
        assert_eq!(lab.all_containers(), before, "no container stopped with SIG{signal}");
    }
    let killed = worker_restarts_without_managers(&lab);
    web.wait_until_running(6);
    let after = lab.all_containers();
    let unchanged = before.iter().filter(|(id, pids)| after.get(*id) == Some(pids)).count();
    assert!(
        unchanged == 5 && !after.contains_key(&killed),
        "only the killed one was replaced: {before:?} {after:?}"
    );
    // The manager may have listed the tasks from before its restart, so that the replacement is still to come.
    eventually("w1 serves", || fetch_from_replicas(lab.address("w1"), PORT, 6));
}

#[test]
fn restarted_worker_does_not_start_with_the_failed_manager_of_its_join() {
    let lab = Lab::start_for_faults("last-manager", 3, 1);
    let run_on_worker = |name| {
        Service::create(&lab, "m2", name, "--constraint node.role==worker drover/whoami")
            .wait_until_running(1);
    };
    lab.run_lab("kill", &["m1"]).success();
    eventually("m1 is down", || {
        let nodes = lab.nodes("m2")?;
        if nodes.get("m1").is_some_and(|node| node.0 == "Down") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    run_on_worker("before");
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    let first_attempt = "tcp dport 2377 tcp flags syn limit rate 1/day burst 1 packets";
    let rule = format!("{first_attempt} ip daddr != {} counter", lab.address("m1"));
    let table =
        format!("table ip attempts {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}");
    lab.run("w1", &["nft", &table]).success();

    lab.run_lab("start", &["w1"]).success();
    run_on_worker("after");

    let counters = lab.sh("w1", "nft list table ip attempts").success();
    assert!(counters.contains("counter packets 1 "), "{counters}");
}

fn worker_daemon_exit_fails_no_request(lab: &Lab, web: Service<'_>, signal: &str) {
    let load = Load::start(&lab.addresses(&lab.hosts()), PORT);
    let pid = lab.daemon_pid("w1").unwrap();
    lab.sh("w1", &format!("kill -{signal} {pid}")).success();
    eventually("the daemon is gone", || match lab.daemon_pid("w1") {
        Some(pid) => Err(format!("{pid} lives")),
        None => Ok(()),
    });
    let started = Instant::now();
    lab.run_lab("start", &["w1"]).success();
    eventually("w1 serves again", || fetch_from_replicas(lab.address("w1"), PORT, 6));
    println!("after SIG{signal} w1 served {} after its start", format_duration(started.elapsed()));
    eventually("w1 is ready", || {
        let nodes = lab.nodes("m1")?;
        if nodes.get("w1").is_some_and(|node| node.0 == "Ready") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    web.wait_until_running(6);
    println!("meanwhile: {}", load.stop().assert_no_failures());
}

/// Restarts an agent while no manager is reachable, so that its state comes from its journal. One of its containers
/// is killed meanwhile; returns its id.
fn worker_restarts_without_managers(lab: &Lab) -> String {
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    let load = Load::start(&lab.addresses(&lab.hosts()), PORT);
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    let started = Instant::now();
    lab.run_lab("start", &["w1"]).success();
    eventually("w1 serves without any manager", || fetch_from_replicas(lab.address("w1"), PORT, 6));
    println!("without any manager w1 served {} after its start", format_duration(started.elapsed()));
    println!("meanwhile: {}", load.stop().assert_no_failures());

    let (killed, pids) = lab.containers("w1").into_iter().next().unwrap();
    for pid in &pids {
        lab.sh("w1", &format!("kill -KILL {pid}")).success();
    }
    lab.run_lab("start", &["m1"]).success();
    eventually("all nodes are ready", || {
        let nodes = lab.nodes("m1")?;
        if nodes.values().all(|(status, _)| status == "Ready") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    killed
}
