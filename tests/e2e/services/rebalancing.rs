//! Rebalancing, by the command and by the option.

use crate::support::{Lab, Load, Service, Task, eventually, eventually_prints, fetch_from_replicas};

#[test]
fn surplus_tasks_move_without_failed_requests() {
    let lab = Lab::start("rebalance", 1, 1);
    let drover = |args: &str| lab.drover("m1", args);
    drover("node update --availability pause w1").success();
    let flags = "--replicas 4 --update-monitor 100ms";
    let web = Service::create(
        &lab,
        "m1",
        "web",
        &format!("{flags} --publish 8080:8080 --mount target=/cache drover/whoami --start-delay 1s"),
    );
    let auto = Service::create(&lab, "m1", "auto", &format!("{flags} --rebalance drover/whoami"));
    let (before, _) = web.wait_until_running(4);
    auto.wait_until_running(4);
    eventually("all replicas answer", || fetch_from_replicas(lab.address("m1"), 8080, 4));
    drover("service rebalance web").prints(&["moved no task", "w1 is paused"]);
    let load = Load::start(&lab.addresses(&["m1"]), 8080);

    drover("node update --availability active w1").success();
    drover("service rebalance web").prints(&[
        "moved from m1 to w1",
        "web: moved 2 tasks; the tasks are spread evenly",
        "anonymous volumes [\"/cache\"]",
    ]);

    let (after, _) = web.wait_until_running(4);
    load.stop().assert_no_failures();
    assert_eq!(after.iter().filter(|task| before.iter().any(|old| old.id == task.id)).count(), 2);
    assert_eq!(drover("service rebalance --detach web").success(), "web");
    drover("service rollback web").fails_with(&["does not have a previous spec"]);
    auto.wait_until("two tasks run on each node", |tasks| {
        ["m1", "w1"].map(|node| tasks.iter().filter(|task| task.is_running() && task.node == node).count())
            == [2, 2]
    });
    obstacles_and_failures_are_reported(&lab);
}

fn obstacles_and_failures_are_reported(lab: &Lab) {
    let drover = |args: &str| lab.drover("m1", args);
    Service::create(lab, "m1", "db", "--replicas 0 --mount source=data,target=/data drover/whoami");
    drover("service rebalance db nope").fails_with(&["stay with their volumes", "nope"]);

    let directory = lab.host_dir("m1").join("only-on-");
    let directory = directory.display();
    std::fs::create_dir(format!("{directory}m1")).unwrap();
    drover("node update --availability pause w1").success();
    let mount = format!("type=bind,source={directory}{{{{.Node.Hostname}}}},target=/data,readonly");
    let local = Service::create(lab, "m1", "local", &format!("--replicas 2 --mount {mount} drover/whoami"));
    let running_ids = || local.wait_until_running(2).0.into_iter().map(|task| task.id).collect::<Vec<_>>();
    let before = running_ids();
    drover("node update --availability active w1").success();

    drover("service rebalance local").fails_with(&["local.2 stays", "only-on-w1"]);

    eventually_prints(&["rebalancing failed", "only-on-w1"], || drover("service why local"));
    assert_eq!(running_ids(), before);
}

#[test]
fn rebalancing_survives_the_leader_and_forced_updates_spread_evenly() {
    let lab = Lab::start_for_faults("rebalance-leader", 3, 0);
    let (leader, _) = eventually("there is a leader", || lab.leader("m1"));
    let host = lab.hosts_except(&[&leader])[0];
    let drover = |args: &str| lab.drover(host, args);
    let flags = format!(
        "--replicas 3 --constraint node.hostname=={host} --update-order start-first --update-monitor"
    );
    let [web, api] = [("web", "2s"), ("api", "100ms")].map(|(name, monitor)| {
        let service = Service::create(&lab, host, name, &format!("{flags} {monitor} drover/whoami"));
        service.wait_until_running(3);
        drover(&format!("service update --detach --constraint-rm node.hostname=={host} {name}")).success();
        service
    });
    let is_spread = |tasks: &[Task]| {
        lab.hosts()
            .iter()
            .all(|host| tasks.iter().filter(|task| task.is_running() && task.node == *host).count() == 1)
    };
    drover("service update --force api").success();
    api.wait_until("each node has a task", is_spread);
    drover(&format!("node update --availability pause {leader}")).success();

    drover("service rebalance --detach web").success();
    lab.run_lab("kill", &["--daemon", &leader]).success();

    web.wait_until("a task has moved", |tasks| {
        let running = || tasks.iter().filter(|task| task.is_running());
        (running().count(), running().filter(|task| task.node == host).count()) == (3, 2)
    });
}
