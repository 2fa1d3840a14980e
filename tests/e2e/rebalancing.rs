//! Rebalancing, by the command and by the option.

use crate::support::{Lab, Load, Service, eventually, fetch_from_replicas};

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
        &format!("{flags} --publish 8080:8080 drover/whoami --start-delay 1s"),
    );
    let auto = Service::create(&lab, "m1", "auto", &format!("{flags} --rebalance drover/whoami"));
    let (before, _) = web.wait_until_running(4);
    auto.wait_until_running(4);
    eventually(30, "all replicas answer", || fetch_from_replicas(lab.address("m1"), 8080, 4));
    drover("service rebalance web").prints(&["moved no task", "w1 is paused"]);
    let load = Load::start(&lab.addresses(&["m1"]), 8080);

    drover("node update --availability active w1").success();
    drover("service rebalance web")
        .prints(&["moved from m1 to w1", "web: moved 2 tasks; the tasks are spread evenly"]);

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

    drover("service why local").prints(&["rebalancing failed", "only-on-w1"]);
    assert_eq!(running_ids(), before);
}
