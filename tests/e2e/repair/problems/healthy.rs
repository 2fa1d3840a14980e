//! Ordinary operation opens no problem, not even for a moment.

use super::table::wait_until_healthy;
use crate::support::{Client, Lab, Load, eventually, fetch, image_archive};

/// Needs some time to listen, and has a health check that fails until then.
const SLOW_SERVER: &str = "--health-cmd 'nc 127.0.0.1 80 </dev/null' --health-interval 1s --health-start-period 60s \
                           --init busybox sh -c 'sleep 2; exec httpd -f'";
const CLIENT: &str = "--init busybox sh -c 'while sleep 0.5; do wget -q -O /dev/null http://web:8080/; done'";

#[test]
fn cluster_under_load_has_no_problem_during_updates_and_scaling() {
    let lab = Lab::start("problems-healthy", 1, 2);
    let drover = Client { lab: &lab, host: "m1", program: "drover" };
    lab.load_on_all_hosts(&image_archive("busybox"));
    drover.run("network create --driver overlay app").success();
    let create = "service create --network app --update-monitor 1s --rollback-monitor 1s";
    drover
        .run(&format!("{create} --name web --replicas 3 -p 8080:8080 --route http://web.test drover/whoami"))
        .success();
    let hosts = lab.addresses(&lab.hosts());
    eventually("all nodes serve", || hosts.iter().try_for_each(|host| fetch(*host, 8080).map(drop)));
    let load = Load::start(&hosts, 8080);

    for command in [
        &format!("{create} --detach --name client --mode global {CLIENT}"),
        &format!("{create} --name slow -p 8081:80 {SLOW_SERVER}"),
        "service create --name job --mode replicated-job --replicas 2 busybox true",
        "service update --detach --force --update-order stop-first slow",
        "service update --env-add VERSION=2 --update-order start-first web",
        "service rollback web",
        "service scale web=9",
        "node update --availability drain w2",
        "service scale web=2 slow=0",
        "node update --availability active w2",
        "service scale slow=2",
        "service rm slow job",
    ] {
        drover.run(command).success();
    }

    assert!(load.stop().sent > 0);
    wait_until_healthy(&lab, "m1");
    // One real problem shows that the events are complete up to here.
    drover.run("service create --detach --name marker --constraint node.labels.a==b drover/whoami").success();
    let events = drover.wait_for_output("events --since 1h --until 0s --filter type=problem", "marker");
    assert_eq!(events.lines().count(), 1, "{events}");
}
