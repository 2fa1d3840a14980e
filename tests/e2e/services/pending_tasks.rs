//! Pending tasks report the reason in Docker's words, and are scheduled as soon as that is possible.

use crate::support::{Lab, Service, box_archive};

#[test]
fn pending_tasks_report_the_reason_and_are_scheduled_once_possible() {
    let lab = Lab::start("pending", 1, 2);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let run = "test/box:1 sleep 1000";

    let ssd = Service::create(&lab, "m1", "ssd", &format!("--constraint node.labels.disk==ssd {run}"));
    let big = Service::create(&lab, "m1", "big", &format!("--reserve-memory 100G {run}"));
    let port = Service::create(
        &lab,
        "m1",
        "port",
        &format!("--replicas 4 --publish mode=host,target=80,published=9000 {run}"),
    );
    let few = Service::create(&lab, "m1", "few", &format!("--replicas 4 --replicas-max-per-node 1 {run}"));
    let cpus = Service::create(&lab, "m1", "cpus", &format!("--reserve-cpu 1000 {run}"));
    ssd.wait_for_error("no suitable node (scheduling constraints not satisfied on 3 nodes)");
    big.wait_for_error("no suitable node (insufficient resources on 3 nodes)");
    cpus.wait_for_error("no suitable node (insufficient resources on 3 nodes)");
    port.wait_for_error("no suitable node (host-mode port already in use on 3 nodes)");
    few.wait_for_error("no suitable node (max replicas per node limit exceed)");
    let explanation = lab.drover("m1", "service why ssd cpus port few").success();
    for expected in [
        "ssd: 0 of 1 run",
        "has no node.labels.disk, and node.labels.disk==ssd is asked for",
        "CPUs free (1000 asked for)",
        "lower --reserve-cpu, or add a node with that much free",
        "is full: port 9000/tcp is taken by port.",
        "already has 1 of the service's tasks, and the limit per node is 1",
    ] {
        assert!(explanation.contains(expected), "{expected}: {explanation}");
    }
    let running = |service: Service<'_>| {
        service.tasks().unwrap().iter().filter(|task| task.state.starts_with("Running")).count()
    };
    port.wait_until("three hosts have the port", |tasks| {
        tasks.iter().filter(|task| task.is_running()).count() >= 3
    });
    assert_eq!((running(port), running(ssd), running(big)), (3, 0, 0));
    few.wait_until("each node runs a task", |tasks| {
        tasks.iter().filter(|task| task.is_running()).count() >= 3
    });
    let ls = lab.drover("m1", "service ls").success();
    assert!(ls.contains("3/4 (max 1 per node)"), "{ls}");

    lab.drover("m1", "node update --label-add disk=ssd w2").success();
    let (tasks, _) = ssd.wait_until_running(1);
    assert!(tasks.iter().all(|task| task.node == "w2"), "{tasks:?}");
    lab.drover("m1", "service update --detach --reserve-memory 8M big").success();
    big.wait_until_running(1);
    drained_node_is_empty(&lab, ssd);
}

fn drained_node_is_empty(lab: &Lab, ssd: Service<'_>) {
    lab.drover("m1", "node update --availability drain w2").success();
    ssd.wait_for_error("no suitable node (");
    ssd.wait_until("nothing runs on w2", |tasks| !tasks.iter().any(|task| task.state.starts_with("Running")));
    lab.drover("m1", "node update --availability active w2").success();
    let (tasks, _) = ssd.wait_until_running(1);
    assert!(tasks.iter().all(|task| task.node == "w2"), "{tasks:?}");
}
