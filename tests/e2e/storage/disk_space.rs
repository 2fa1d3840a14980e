//! Pruning frees what nothing needs, keeps what services need, and works on a full disk.

use crate::support::{Client, Lab, Service, eventually};

const SHOP: &str = "localhost:5000/shop";

/// Builds an image with a layer of 1 MB of its own, and returns its id.
fn build(lab: &Lab, host: &str, name: &str) -> String {
    let dockerfile = r"FROM busybox\nRUN head -c 1000000 /dev/urandom >/file\n";
    lab.sh(host, &format!("printf '{dockerfile}' | drover build -q --no-cache -t {name} -")).success()
}

/// Pushes a new image as `shop:latest`, and returns the digest of its manifest.
fn push(lab: &Lab, host: &str) -> String {
    build(lab, host, SHOP);
    lab.sh(host, &format!("drover push {SHOP} | grep -o 'sha256:[0-9a-f]*'")).success()
}

fn has_image(lab: &Lab, host: &str, name: &str) -> bool {
    lab.drover(host, &format!("image inspect {name}")).is_success()
}

/// Returns the size of the registry, and the reclaimable part, in whole megabytes.
fn registry_megabytes(lab: &Lab, host: &str) -> [u64; 2] {
    let usage =
        lab.sh(host, "curl -sSf --unix-socket ${DOCKER_HOST#unix://} http://localhost/system/df").success();
    let usage: serde_json::Value = serde_json::from_str(&usage).unwrap();
    ["TotalSize", "Reclaimable"].map(|field| usage["Registry"][field].as_u64().unwrap() / 1_000_000)
}

fn restart(lab: &Lab, host: &str, meanwhile: &str) {
    lab.run_lab("kill", &["--daemon", host]).success();
    lab.sh(host, &format!("cd {} && {meanwhile}", lab.host_dir(host).display())).success();
    lab.run_lab("start", &[host]).success();
}

#[test]
fn pruning_all_nodes_keeps_what_services_need() {
    let lab = Lab::start("prune-all", 1, 1);
    Client { lab: &lab, host: "w1", program: "drover" }.load("busybox");
    let [built, mounted, unused] =
        ["built", "mounted", "unused"].map(|name| build(&lab, "w1", &format!("localhost:5999/{name}")));
    let flags = "--replicas 0 --constraint node.role==manager \
                 --mount type=image,source=localhost:5999/mounted,target=/m localhost:5999/built sleep 999";
    let idle = Service::create(&lab, "m1", "idle", flags);
    let previous = push(&lab, "w1");
    let shop = Service::create(&lab, "m1", "shop", &format!("--replicas 0 {SHOP} sleep 999"));
    let current = push(&lab, "w1");
    lab.drover("m1", &format!("service update --detach --image {SHOP} shop")).success();
    let [replaced, tagged] = [push(&lab, "w1"), push(&lab, "w1")];
    lab.drover("w1", "system df").prints(&["Registry"]);
    assert_eq!(registry_megabytes(&lab, "w1")[1], 1);

    // The leader asks for a second copy, so that both nodes could rely on the other one.
    eventually("the image is copied", || lab.drover("m1", &format!("image inspect {built}")).into_result());

    lab.sh("m1", "DOCKER_HOST=${DOCKER_HOST%.sock}-cluster.sock docker image prune -af").prints(&[&unused]);

    let is_served =
        |digest| lab.sh("m1", &format!("curl -sSf localhost:5000/v2/shop/manifests/{digest}")).is_success();
    assert_eq!([previous, current, replaced, tagged].map(is_served), [true, true, false, true]);
    assert_eq!(registry_megabytes(&lab, "w1")[1], 0);
    assert_eq!([&built, &mounted, &unused].map(|id| has_image(&lab, "w1", id)), [true, true, false]);
    assert!(has_image(&lab, "m1", "drover/whoami") && has_image(&lab, "w1", "drover/whoami"));
    lab.docker("w1", "pull drover/whoami").prints(&["up to date"]);
    lab.docker("w1", "pull drover/whoami:other").fails_with(&["part of Drover, and never pulled"]);
    lab.drover("m1", "service rollback --detach shop").success();

    lab.drover("m1", "swarm update --autolock").success();
    let key = lab.drover("m1", "swarm unlock-key -q").success();
    restart(&lab, "m1", "true");
    for host in ["m1", "w1"] {
        let content =
            || lab.sh(host, &format!("ls {}/data/*/blobs/*", lab.host_dir(host).display())).success();
        let before = content();
        lab.sh(host, "drover system prune -af 2>&1").prints(&["WARNING: kept the registry"]);
        let after = content();
        assert!(
            before.lines().all(|file| after.contains(file)),
            "{host} reaches no manager: {before}\n{after}"
        );
    }
    lab.sh("m1", &format!("echo {key} | drover swarm unlock")).success();
    eventually("the manager leads", || lab.leader("m1"));
    lab.drover("m1", "service scale --detach idle=1 shop=1").success();
    idle.wait_until_running(1);
    shop.wait_until_running(1);
}

#[test]
fn image_of_a_lost_node_is_explained_and_can_be_loaded() {
    let lab = Lab::start_for_faults("lost-image", 1, 1);
    Client { lab: &lab, host: "w1", program: "drover" }.load("busybox");
    let digest = push(&lab, "w1");
    let archive = lab.host_dir("m1").join("shop.tar").display().to_string();
    lab.drover("w1", &format!("save -o {archive} {SHOP}:latest")).success();
    lab.drover("w1", &format!("rmi {SHOP}")).success();
    lab.drover("w1", &format!("pull {SHOP}@{digest}")).success();
    lab.drover("w1", &format!("save -o {archive}.2 {SHOP}:latest")).fails_with(&["without a tag"]);
    lab.run_lab("kill", &["--daemon", "w1"]).success();

    lab.drover("m1", &format!("pull {SHOP}")).fails_with(&["start node w1"]);
    lab.drover("m1", &format!("load -i {archive}")).success();

    let flags = format!("--constraint node.role==manager {SHOP}@{digest} sleep 999");
    Service::create(&lab, "m1", "shop", &flags).wait_until_running(1);
}

#[test]
fn removals_work_again_and_again_with_no_byte_free() {
    let lab = Lab::start_with("no-byte", 1, 0, &["--no-init"]);
    let data = lab.host_dir("m1").join("data").display().to_string();
    restart(&lab, "m1", "truncate -s 400M disk && mkfs.ext4 -q -b 1024 disk && mount -o loop disk data");
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let images = [1, 2, 3].map(|number| build(&lab, "m1", &format!("old:{number}")));
    (0..3).for_each(|_| drop(push(&lab, "m1")));
    // Their names fill the block of their directory, so that they cannot be renamed.
    lab.sh("m1", "for i in $(seq 13); do drover create -v /data old:3 true; done; drover network create net")
        .success();
    let fill = format!(
        "cd {data}; sync -f .; for size in 64M 4M 256k 16k 1k; do while fallocate -l $size $(mktemp -p .); do :; done; done; \
         while mktemp -d -p .; do :; done; df --output=avail . | tail -1"
    );

    for command in [
        "drover builder prune -f",
        "drover rmi old:1",
        "drover rmi old:2",
        "drover rm -v $(drover ps -aql)",
        "drover container prune -f",
        "drover volume prune -f",
        "drover image prune -f",
        "curl -sSf -X DELETE localhost:5000/v2/shop/manifests/latest",
        "drover info 2>&1 | grep 'almost no space'",
        "drover system prune -af",
    ] {
        assert_eq!(lab.sh("m1", &fill).success().split_whitespace().last(), Some("0"));
        let output = lab.sh("m1", command);
        assert!(output.is_success() && output.stderr.is_empty(), "{command}: {output:?}");
    }

    assert_eq!(
        lab.sh("m1", &format!("ls {data}/images/layers | wc -l")).success(),
        "1",
        "that of drover/whoami"
    );
    restart(&lab, "m1", "true");
    assert_eq!(images.map(|id| has_image(&lab, "m1", &id)), [false; 3]);
    let rest = format!("drover ps -aq; drover volume ls -q; ls {data}/registry/blobs/sha256");
    assert_eq!(lab.sh("m1", &rest).success(), "");
}
