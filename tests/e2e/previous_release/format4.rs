//! A cluster of the previous release that is held at format 4.

use super::PreviousRelease;
use crate::images::stale_images::{build_release, wait_for_release};
use crate::operate::upgrade::{hosts_running, replace_by_hand, upgrade, wait_until_ready};
use crate::support::{Client, Lab, Service, drover, tests_dir};

/// No registry listens on this port.
const IMAGE: &str = "m1:5055/shop:1";

#[test]
fn upgrade_and_package_are_refused_until_the_hold_is_released() {
    let release = PreviousRelease::from_environment();
    let lab = start_held_cluster("previous-held", &release);
    let client = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    let run_preinst = |host: &str| {
        // Each host has a /run of its own.
        lab.sh(host, &format!("ln -sf {} /run/drover.sock", lab.socket(host).display())).success();
        lab.sh(host, &format!("sh {}/../deploy/debian/preinst upgrade", tests_dir().display()))
    };
    let refusal = ["requires the active format 5", "drover swarm update --hold-format=false"];

    client.run(&format!("upgrade {} --allow-quorum-loss", drover().display())).fails_with(&refusal);
    run_preinst("m1").fails_with(&refusal);
    run_preinst("w1").success();
    assert_eq!(hosts_running(&lab, &release.binary), ["m1", "w1"]);

    client.run("swarm update --hold-format=false").success();
    client.wait_for_output("info", "Active: 5");

    run_preinst("m1").success();
    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();
}

#[test]
fn manager_that_is_replaced_by_hand_keeps_its_cluster_and_converts_the_tags() {
    let lab = start_held_cluster("previous-tags", &PreviousRelease::from_environment());

    replace_by_hand(&lab, "m1", &drover());
    wait_until_ready(&lab, "m1");

    lab.drover("m1", "info").prints(&["Active: 4"]);
    assert_tags_are_converted(&lab, || {
        lab.drover("m1", "swarm update --hold-format=false").success();
    });
}

fn start_held_cluster(test: &str, release: &PreviousRelease) -> Lab {
    let lab = Lab::start_with(test, 1, 1, &["--no-init", "--binary", release.binary.to_str().unwrap()]);
    let address = lab.address("m1");
    lab.drover("m1", &format!("swarm init --hold-format --advertise-addr {address}")).success();
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    let token = lab.drover("m1", "swarm join-token --quiet worker").success();
    lab.drover("w1", &format!("swarm join --token {token} {address}:2377")).success();
    wait_until_ready(&lab, "m1");
    lab
}

/// Builds a tag on `m1` and then on `w1`. Asserts that it means the later image before and after `raise_format`, and
/// that no task is restarted.
fn assert_tags_are_converted(lab: &Lab, raise_format: impl FnOnce()) {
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

    raise_format();

    deploy("during", "");
    manager.wait_for_output("image ls --cluster", &id);
    deploy("after", "--no-resolve-image");
    assert_eq!(task_ids(), before);
}
