//! Both daemons on one host.

use std::collections::BTreeSet;
use std::fs;

use serde_json::json;

use super::Swarm;
use crate::support::{Lab, eventually, image_archive, tests_dir};

/// The clients of both clusters, each with a port that it publishes.
const CLIENTS: [(&str, u16); 2] = [("docker", 8081), ("drover", 8082)];
const HOST_PAIRS: [(&str, &str); 2] = [("m1", "w1"), ("w1", "m1")];

#[test]
fn both_clusters_work_after_a_reboot_in_either_order_of_the_daemons() {
    let swarm = Swarm::start_without_cluster("coexist", 1, 1);
    let lab = &swarm.lab;
    ports_of_the_swarm_are_refused(&swarm);
    let init = format!("drover swarm init --advertise-addr {} 2>&1", lab.address("m1"));
    lab.sh("m1", &init).prints(&[":2378", "7947/tcp and 7790/udp"]);
    lab.drover("w1", &join_command(lab, "m1", 2378)).success();
    create_services(&swarm);
    services_answer(&swarm);

    lab.run_lab("kill", &["m1", "w1"]).success();
    lab.hosts().into_iter().for_each(|host| share_configuration(&swarm, host));
    let dockerd = tests_dir().join("e2e/swarm/swarm_import/dockerd.sh");
    std::os::unix::fs::symlink(dockerd, lab.host_dir("w1").join("before-drover")).unwrap();
    lab.run_lab("start", &["m1"]).success();
    eventually("the node has started", || lab.sh("m1", "ss -ltn | grep ':794[67] '").into_result());
    swarm.start_dockerd("m1", "");
    lab.run_lab("start", &["w1"]).success();

    services_answer(&swarm);
    for host in lab.hosts() {
        lab.sh(host, "ss -ltnp sport 7946").prints(&["dockerd"]);
        lab.sh(host, "ss -ltnp sport 7947").prints(&["drover"]);
        lab.sh(host, "curl -sS -m 20 127.0.0.1:9324/metrics").prints(&["engine_daemon_"]);
        let routes = lab
            .sh(host, "ip route")
            .prints(&["172.16.0.0/16 dev docker0", "172.18.0.0/16 dev docker_gwbridge"]);
        let subnets: BTreeSet<_> = routes.lines().map(|route| route.split(' ').next()).collect();
        assert_eq!(subnets.len(), routes.lines().count(), "{routes}");
    }
}

/// w1 leaves the swarm for a while, to have a cluster on the default ports.
fn ports_of_the_swarm_are_refused(swarm: &Swarm) {
    let lab = &swarm.lab;
    let init =
        |host, rest| lab.drover(host, &format!("swarm init --advertise-addr {}{rest}", lab.address(host)));
    init("w1", ":2377").fails_with(&["2377/tcp", "2378"]);
    init("m1", " --data-path-port 4789").fails_with(&["4789/udp", "--data-path-port 7789"]);

    swarm.remove_worker("w1");
    init("w1", "").prints(&[":2377"]);
    lab.drover("m1", &join_command(lab, "w1", 2377)).fails_with(&["4789/udp"]);
    assert_eq!(lab.drover("w1", "node ls -q").success().lines().count(), 1);

    lab.drover("w1", "swarm leave --force").success();
    let token = swarm.docker("m1", "swarm join-token -q worker").success();
    swarm.docker("w1", &format!("swarm join --token {} {}", token.trim(), lab.address("m1"))).success();
}

fn join_command(lab: &Lab, manager: &str, port: u16) -> String {
    let token = lab.drover(manager, "swarm join-token -q worker").success();
    format!("swarm join --token {} {}:{port}", token.trim(), lab.address(manager))
}

/// Creates a service per cluster and host, which answers with the names of both. Its upstream DNS server refuses
/// queries, so that an unknown name is an error and not a timeout.
fn create_services(swarm: &Swarm) {
    swarm.load("busybox");
    swarm.lab.load_on_all_hosts(&image_archive("busybox"));
    for (client, port) in CLIENTS {
        swarm.sh("m1", &format!("{client} network create -d overlay net")).success();
        for host in swarm.lab.hosts() {
            let create = format!(
                "{client} service create -d --no-resolve-image --name on-{host} --network net --endpoint-mode dnsrr \
                 --constraint node.hostname=={host} --restart-delay 1s -p mode=host,published={port},target=80 \
                 --dns 127.0.0.1 busybox sh -c 'echo {client} {host} >/index.html; exec httpd -f -h /'"
            );
            swarm.sh("m1", &create).success();
        }
    }
}

/// Waits until each task reaches the other host: its own cluster by name, and both clusters by their ports.
fn services_answer(swarm: &Swarm) {
    for (client, _) in CLIENTS {
        for (host, other) in HOST_PAIRS {
            let ports =
                CLIENTS.map(|(_, port)| format!("http://{}:{port}", swarm.lab.address(other))).join(" ");
            let fetch = format!(
                "{client} exec $({client} ps -q -f name=on-{host}) timeout 5 wget -qO- http://on-{other} {ports}"
            );
            let expected = format!("{client} {other}\ndocker {other}\ndrover {other}");
            eventually(&format!("the task of {client} on {host} reaches {other}"), || {
                let answers = swarm.sh(host, &fetch).into_result()?;
                if answers.trim() == expected { Ok(()) } else { Err(answers) }
            });
        }
    }
}

/// Gives both daemons of a host one file, whose pool contains the subnets of dockerd's bridges.
fn share_configuration(swarm: &Swarm, host: &str) {
    let dir = swarm.lab.host_dir(host);
    let config = json!({
        "data-root": swarm.data_root(host),
        "bip": "172.16.0.1/16",
        "default-address-pools": [{"base": "172.16.0.0/12", "size": 16}],
        "metrics-addr": "127.0.0.1:9324",
    });
    fs::write(dir.join("etc-docker/daemon.json"), config.to_string()).unwrap();
    fs::rename(dir.join("bin/drover"), dir.join("bin/drover.binary")).unwrap();
    std::os::unix::fs::symlink(tests_dir().join("e2e/swarm/swarm_import/boot.sh"), dir.join("bin/drover"))
        .unwrap();
}
