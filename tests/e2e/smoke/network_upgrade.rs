//! `swarm update --production`, for an upgraded cluster that already runs a service.

use crate::support::{Lab, Service, eventually, eventually_prints, fetch_from_replicas};

const ADVICE: &str = "swarm update --production";

#[test]
fn running_cluster_gets_encryption_and_a_proxy_subnet_and_keeps_its_containers() {
    let lab = Lab::start("network-upgrade", 1, 1);
    remove_network_settings(&lab);
    lab.drover("m1", "network create --driver overlay --subnet 10.254.1.0/24 taken").success();
    Service::create(&lab, "m1", "web", "--replicas 2 --publish 8080:8080 drover/whoami")
        .wait_until_running(2);
    let containers = lab.all_containers();
    let settings = || lab.drover("m1", "swarm settings --format {{.Name}}={{.Value}}");
    settings().prints(&["DataPathEncryption=false", "ProxySubnet=198.18.0.0/16"]);
    eventually_prints(&[ADVICE, "4790/udp"], || lab.drover("m1", "why"));

    lab.drover("m1", ADVICE)
        .prints(&["Set --proxy-subnet=10.253.0.0/16", "Traffic between nodes is encrypted."]);

    let stored = settings().prints(&["DataPathEncryption=true", "ProxySubnet=10.253.0.0/16"]);
    eventually("both replicas answer", || fetch_from_replicas(lab.address("w1"), 8080, 2));
    assert_eq!(lab.all_containers(), containers);
    eventually_prints(&["No problems."], || lab.drover("m1", "why"));

    lab.drover("m1", ADVICE).success();

    assert_eq!(settings().success(), stored);
}

/// Leaves the cluster without a value for these settings, as after a plain `swarm init` of format 6.
fn remove_network_settings(lab: &Lab) {
    lab.drover("m1", "swarm update --data-path-encryption=false").success();
    let patch =
        r#"-H 'Content-Type: application/json' -d '{"DataPathEncryption": null, "ProxySubnet": null}'"#;
    let socket = lab.socket("m1");
    lab.sh(
        "m1",
        &format!("curl -sSf --unix-socket {} {patch} http://m1/drover/swarm/settings", socket.display()),
    )
    .success();
}
