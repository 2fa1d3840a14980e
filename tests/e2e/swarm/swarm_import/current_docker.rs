//! The import from dockerd 28, with each of its image stores.

use super::Swarm;
use crate::support::tests_dir;

#[test]
fn group_switches_and_reverts_with_the_classic_store() {
    switch_and_revert("import-classic", "--feature containerd-snapshotter=false");
}

/// Runs the scenario against a dockerd with these flags.
pub fn switch_and_revert(test: &str, flags: &str) {
    let programs =
        std::env::var("DROVER_CURRENT_DOCKERD").expect("tests/scripts/current-dockerd.sh runs this test");
    let script = tests_dir().join("e2e/swarm/swarm_import/dockerd.sh");
    let start = format!("PATH={programs}:$PATH {} {flags}", script.display());
    let swarm = Swarm::start_with(test, 1, 0, |swarm, host| drop(swarm.lab.sh(host, &start).success()));
    swarm.init_cluster();
    swarm.load("busybox");
    let sh = |line: &str| swarm.sh("m1", line);
    let create = "docker service create -d --no-resolve-image --stop-grace-period 1s --name";
    sh("docker tag busybox localhost:5000/db:1 && docker tag busybox localhost:5000/lost:1").success();
    let options = "--mount src=data,dst=/data -p published=8080,target=80,mode=host";
    sh(&format!("{create} db {options} localhost:5000/db:1 sleep 1000")).success();
    sh(&format!("{create} lost localhost:5000/lost:1 sleep 1000")).success();
    swarm.wait_until_running("db", 1);
    swarm.wait_until_running("lost", 1);
    sh("docker exec $(docker ps -qf name=^db) touch /data/kept").success();

    sh("docker rmi -f localhost:5000/lost:1").success();
    sh("drover swarm import switch lost").fails_with(&["--accept-risk missing-image"]);
    sh("docker service ls -f name=lost").prints(&["1/1"]);
    sh("docker service rm lost").success();

    sh("iptables -I DOCKER-USER -s 192.0.2.99 -j DROP").success();
    sh("drover swarm import switch db").fails_with(&["--accept-risk firewall-rules"]);
    sh("drover swarm import switch --accept-risk firewall-rules db").prints(&["db runs in Drover"]);
    sh("drover exec $(drover ps -qf name=^db) ls /data").prints(&["kept"]);
    sh("drover swarm import finish").prints(&["hand over the socket"]);

    sh("drover swarm import revert db").prints(&["db runs in Swarm"]);
    sh("docker exec $(docker ps -qf name=^db) ls /data").prints(&["kept"]);
}
