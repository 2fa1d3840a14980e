//! The data path port, address pools beside the networks of hosts, and the network settings of `daemon.json`.

use crate::support::{Client, Lab, Service, eventually, eventually_prints, fetch_from_replicas};

const SUBNET_FORMAT: &str = "--format '{{range .IPAM.Config}}{{.Subnet}} {{.Gateway}}{{end}}'";

fn restart_daemon(lab: &Lab, host: &str) {
    lab.run_lab("kill", &["--daemon", host]).success();
    lab.run_lab("start", &[host]).success();
}

fn join(lab: &Lab, host: &str) {
    let token = lab.drover("m1", "swarm join-token -q worker").success();
    lab.drover(host, &format!("swarm join --token {token} {}:2377", lab.address("m1"))).success();
}

#[test]
fn all_nodes_use_the_data_path_port_of_their_cluster() {
    let lab = Lab::start_with("data-path", 1, 1, &["--no-init"]);
    let init = format!("swarm init --advertise-addr {} --data-path-port", lab.address("m1"));
    for port in [80, 65_536 + 7789] {
        lab.drover("m1", &format!("{init} {port}")).fails_with(&["it must be from 1024 to 49151"]);
    }

    lab.docker("m1", &format!("{init} 7789")).success();
    join(&lab, "w1");
    let flags = "--constraint node.role==worker --publish 8080:8080 drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);

    lab.docker("m1", "info").prints(&["Data Path Port: 7789"]);
    eventually("m1 reaches the replica on w1", || fetch_from_replicas(lab.address("m1"), 8080, 1));
    // Without a manager, the worker knows the port from its journal.
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    restart_daemon(&lab, "w1");
    eventually("w1 has applied its networks", || {
        let networks = lab.drover("w1", "network ls").into_result()?;
        if networks.contains("ingress") { Ok(()) } else { Err(networks) }
    });
    for host in lab.hosts() {
        let sockets = lab.sh(host, "ss -Huln").success();
        assert!(sockets.contains(":7789") && !sockets.contains(":4789 "), "{host}: {sockets}");
    }
}

#[test]
fn overlays_avoid_the_networks_of_all_hosts_and_later_overlaps_are_reported() {
    let lab = Lab::start_with("pools", 1, 1, &["--no-init"]);
    let [drover, _] = Client::both(&lab, "m1");
    let add_route = |host: &str, net: &str| lab.sh(host, &format!("ip route add blackhole {net}")).success();
    let doctor = "network doctor --format '{{.Node}} {{.Name}} {{.State}}'";
    add_route("m1", "100.70.0.0/24");
    add_route("w1", "100.70.1.0/24");
    add_route("w1", "100.70.2.0/24");

    drover
        .run(&format!("swarm init --advertise-addr {} --default-addr-pool 100.70.0.0/16", lab.address("m1")))
        .success();
    drover.wait_for_output(&format!("network inspect ingress {SUBNET_FORMAT}"), "100.70.1.0/24");
    join(&lab, "w1");
    drover.wait_for_output(doctor, "w1 ingress differs");
    drover.run("network create --driver overlay back").success();
    drover.wait_for_output(&format!("network inspect back {SUBNET_FORMAT}"), "100.70.3.0/24");

    add_route("w1", "100.70.3.128/25");
    let expected =
        "w1: network back: the subnet 100.70.3.0/24 overlaps with the host's network 100.70.3.128/25";
    drover.wait_for_output("network doctor", expected);
}

#[test]
fn network_settings_of_dockers_daemon_json_take_effect() {
    let lab = Lab::start_with("bridges", 1, 0, &["--no-init"]);
    let [_, docker] = Client::both(&lab, "m1");
    let restart_with = |json: &str| {
        std::fs::write(lab.host_dir("m1").join("daemon.json"), json).unwrap();
        restart_daemon(&lab, "m1");
    };
    docker.run("network create --subnet 100.71.0.0/24 early").success();
    // After a reboot, only the file of the network tells that its subnet is taken.
    lab.run_lab("kill", &["m1"]).success();
    let settings = r#"{"bip": "100.72.0.254/24", "mtu": 1400, "ip": "127.0.0.1",
        "default-address-pools": [{"base": "100.71.0.0/16", "size": 24}]}"#;
    std::fs::write(lab.host_dir("m1").join("daemon.json"), settings).unwrap();
    lab.run_lab("start", &["m1"]).success();

    docker.run("network create late").success();
    docker.run("run --detach --name web --publish 7070:8080 drover/whoami").success();

    docker.run(&format!("network inspect bridge {SUBNET_FORMAT}")).prints(&["100.72.0.0/24 100.72.0.254"]);
    docker.run(&format!("network inspect late {SUBNET_FORMAT}")).prints(&["100.71.2.0/24"]);
    lab.sh("m1", "ip address show drover0").prints(&["mtu 1400", "100.71.1.1/24"]);
    assert_eq!(docker.run("port web 8080").success(), "127.0.0.1:7070");

    restart_with(r#"{"bip": "100.73.0.1/24"}"#);
    assert_eq!(docker.run("port web 8080").success(), "127.0.0.1:7070");
    eventually("the container answers", || {
        docker.run("run --rm --network host drover/whoami --get http://127.0.0.1:7070/").into_result()
    });
    eventually_prints(&["drover1 is 100.72.0.254/24 and should be 100.73.0.1/24"], || {
        lab.drover("m1", "network doctor")
    });
}
