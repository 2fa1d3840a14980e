//! The tags of a cluster move into its log when the active format rises to 5.

use crate::images::stale_images::{build_release, wait_for_release};
use crate::operate::stored_data::{open, stored};
use crate::operate::upgrade::wait_until_ready;
use crate::support::{Client, Lab, Service, eventually};

/// No registry listens on this port.
const IMAGE: &str = "m1:5055/shop:1";

#[test]
fn tags_keep_their_meaning_when_the_hold_of_the_format_is_released() {
    let lab = open("convert-tags", &stored(4), 1, |_| ());
    eventually("the format is held", || lab.drover("m1", "swarm update --hold-format").into_result());
    lab.drover("m1", "node rm w1").success();
    lab.run_program("w1", "ip", "address add 192.0.2.2/24 dev eth0").success();
    join_worker(&lab, "192.0.2.1");

    assert_tags_are_converted(&lab, || {
        lab.drover("m1", "swarm update --hold-format=false").success();
    });
}

/// Lets `w1` join the cluster of `m1`, which has this address.
pub fn join_worker(lab: &Lab, address: &str) {
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    let token = lab.drover("m1", "swarm join-token --quiet worker").success();
    lab.drover("w1", &format!("swarm join --token {token} {address}:2377")).success();
    wait_until_ready(lab, "m1");
}

/// Builds a tag on `m1` and then on `w1`. Asserts that it means the later image before and after `raise_format`, and
/// that no task is restarted.
pub fn assert_tags_are_converted(lab: &Lab, raise_format: impl FnOnce()) {
    let [manager, worker] = ["m1", "w1"].map(|host| Client { lab, host, program: "drover" });
    manager.load("busybox");
    worker.load("busybox");
    build_release(manager, IMAGE, 1);
    let id = build_release(worker, IMAGE, 2);
    let deploy = |name: &'static str, flags: &str| {
        let service =
            Service::create(lab, "m1", name, &format!("--constraint node.role==manager {flags} {IMAGE}"));
        wait_for_release(manager, name, 2);
        service
    };
    let services = [deploy("pinned", ""), deploy("unpinned", "--no-resolve-image")];
    let task_ids = || services.map(|service| service.wait_until_running(1).0.pop_first().map(|task| task.id));
    let before = task_ids();
    manager.run("info").prints(&["Active: 4"]);

    raise_format();

    deploy("during", "");
    manager.wait_for_output("image ls --cluster", &id);
    deploy("after", "--no-resolve-image");
    manager.wait_for_output("info", "Active: 6");
    assert_eq!(task_ids(), before);
}
