//! Traffic from `m1` to replicas on `w1`, while encryption is switched on, disturbed and switched off.

use std::fs;

use super::capture::Capture;
use super::connection::Connection;
use super::{DISABLE, ENABLE, block_port, enter_container};
use crate::operate::upgrade::{OtherBuild, start_lab, upgrade, wait_until_ready};
use crate::support::{Lab, Service, drover, eventually, format_duration, image_archive};
use crate::traffic::routes::wait_for;

const INGRESS: &str = "ingress-marker";
const OVERLAY: &str = "overlay-marker";
const ROUTE: &str = "route-marker";
const VXLAN: &str = ".4789: VXLAN";
/// What tcpdump prints for unencrypted traffic.
const CLEAR_TEXT: [&str; 4] = [INGRESS, OVERLAY, ROUTE, VXLAN];
const STACK: &str = "
version: '3.8'
services: {api: {image: drover/whoami, networks: [cards], deploy: {replicas: 0}}}
networks: {cards: {driver_opts: {encrypted: ''}}}";

#[test]
fn connections_survive_and_no_clear_text_leaves_an_encrypted_node() {
    let lab = &start_lab("encryption", 1, 1, &drover());
    lab.drover("m1", DISABLE).success();
    let mut traffic = Traffic::start(lab);
    let containers = lab.all_containers().into_keys();
    // With this link, m1 runs WireGuard in user space on any kernel.
    lab.sh("m1", "ip tuntap add dwg0 mode tun").success();

    blocked_port_stops_the_switch(lab, &mut traffic);

    lab.drover("m1", ENABLE).prints(&["Traffic between nodes is encrypted."]);
    traffic.capture.take();
    lab.drover("m1", "info").prints(&["Data Path Encryption: enabled (port 4790)"]);
    lab.drover("m1", "node inspect --pretty self").prints(&["WireGuard:", "userspace"]);
    traffic.assert_open("switching on");
    keys_are_replaced(lab, &traffic);
    daemons_are_restarted_and_upgraded(lab, &traffic);
    broken_tunnel_is_repaired(lab, &traffic);
    network_keeps_encryption_on(lab);
    assert_eq!(traffic.clear_text(), [""; 0]);
    blocked_port_stops_switching_off(lab, &mut traffic);

    lab.drover("m1", DISABLE).prints(&["Traffic between nodes is not encrypted."]);
    traffic.assert_open("switching off");
    assert_eq!(traffic.clear_text(), CLEAR_TEXT);
    assert!(lab.all_containers().into_keys().eq(containers));
    for host in lab.hosts() {
        let state = lab.sh(host, "ip link; ip route; nft list tables; ss -uln").success();
        let remains = ["dwg0", "198.19.0.0", "drover_tunnel", ":4790 "];
        assert!(!remains.iter().any(|text| state.contains(text)), "{host}: {state}");
        assert!(!lab.host_dir(host).join("data/swarm/tunnel").exists(), "{host}");
    }
}

fn blocked_port_stops_the_switch(lab: &Lab, traffic: &mut Traffic<'_>) {
    block_port(lab, "w1", 4790);

    lab.drover("m1", ENABLE).fails_with(&["m1 cannot reach w1 on port 4790/udp", DISABLE]);

    assert_eq!(
        lab.drover("m1", "swarm inspect --format {{.DataPathEncryption.State}}").success(),
        "enabling"
    );
    lab.docker("m1", "network create --driver overlay --opt encrypted early").fails_with(&[ENABLE]);
    traffic.capture.take();
    traffic.assert_open("a blocked switch");
    assert_eq!(traffic.clear_text(), CLEAR_TEXT);
    lab.sh("w1", "nft delete table netdev provider").success();
    eventually("the switch continues by itself", || {
        let state = lab.drover("m1", "swarm inspect --format {{.DataPathEncryption.State}}").into_result()?;
        if state == "enabled" { Ok(()) } else { Err(state) }
    });
}

fn blocked_port_stops_switching_off(lab: &Lab, traffic: &mut Traffic<'_>) {
    block_port(lab, "w1", 4789);

    lab.drover("m1", DISABLE).fails_with(&["cannot reach", "m1", "w1", "on port 4789/udp", ENABLE]);

    traffic.assert_open("a blocked switch to clear text");
    assert_eq!(traffic.clear_text(), [VXLAN], "only probes are outside of the tunnel");
    lab.sh("w1", "nft delete table netdev provider").success();
    eventually("the switch continues by itself", || {
        let swarm = lab.drover("m1", "swarm inspect").into_result()?;
        if swarm.contains("cannot reach") { Err(swarm) } else { Ok(()) }
    });
}

fn keys_are_replaced(lab: &Lab, traffic: &Traffic<'_>) {
    let keys = || lab.drover("m1", "node inspect --format {{.Description.Tunnel.PublicKey}} m1 w1").success();
    for command in ["swarm update --rotate-data-path-keys", "swarm ca --rotate"] {
        let before = keys();

        lab.drover("m1", command).success();

        let after = keys();
        assert_eq!(after.lines().filter(|key| !before.contains(key)).count(), 2, "{before}\n{after}");
        traffic.assert_open(command);
    }
}

fn daemons_are_restarted_and_upgraded(lab: &Lab, traffic: &Traffic<'_>) {
    let process = tunnel_process(lab);
    lab.run_lab("kill", &["--daemon", "m1", "w1"]).success();
    traffic.assert_open("the end of the daemons");
    lab.run_lab("start", &["m1", "w1"]).success();
    wait_until_ready(lab, "m1");
    eventually("the networks are intact", || lab.drover("m1", "network doctor --exit-code").into_result());
    traffic.assert_open("a restart");
    assert_eq!(tunnel_process(lab), process);

    upgrade(lab, "m1", &OtherBuild::new().path(), "--node m1 --allow-quorum-loss").success();

    eventually("the new binary serves the tunnel", || {
        if tunnel_process(lab) == process { Err(process.clone()) } else { Ok(()) }
    });
    traffic.assert_open("an upgrade");
}

fn broken_tunnel_is_repaired(lab: &Lab, traffic: &Traffic<'_>) {
    let kill = || format!("kill -KILL {}", tunnel_process(lab));
    lab.sh("m1", &kill()).success();
    traffic.assert_open("a crash of the tunnel's process");
    lab.sh("w1", "ip link delete dwg0").success();
    traffic.assert_open("the deletion of the link");

    // Without a daemon, the damage lasts. A default route gives packets another way out.
    let address = lab.sh("m1", "drover exec $(drover ps -q --filter name=relay) nslookup tasks.echo").stdout;
    let address = address.split_whitespace().find(|word| word.starts_with("10.77.")).unwrap();
    let send =
        format!("{} bash -c 'echo {OVERLAY} >/dev/udp/{address}/7'", enter_container(lab, "m1", "relay"));
    lab.sh("m1", &format!("ip route replace default via {}", lab.address("w1"))).success();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    for damage in [&kill(), "ip link delete dwg0", "nft delete table inet drover_tunnel"] {
        lab.sh("m1", &format!("{damage} && {send}")).success();
    }
    lab.run_lab("start", &["m1"]).success();
    traffic.assert_open("the repair by the next daemon");
}

fn network_keeps_encryption_on(lab: &Lab) {
    let file = lab.host_dir("m1").join("compose.yaml");
    fs::write(&file, STACK).unwrap();
    eventually("the manager is back", || lab.leader("m1"));

    lab.drover("m1", &format!("stack deploy -d -c {} pay", file.display())).success();

    lab.drover("m1", DISABLE).fails_with(&["--opt encrypted", "pay_cards"]);
    lab.drover("m1", "stack rm pay").success();
}

/// Returns the id of the process that serves the tunnel of `m1`.
fn tunnel_process(lab: &Lab) -> String {
    let find = || lab.sh("m1", r"ss -ulnp 'sport = :4790' | grep -oP -m 1 'pid=\K\d+'").into_result();
    eventually("a process serves the tunnel", find).0.lines().next().unwrap().to_owned()
}

/// Connections through a published port and an overlay, requests for a route, and a capture of them on `m1`.
struct Traffic<'a> {
    lab: &'a Lab,
    connections: [Connection; 2],
    capture: Capture,
}

impl<'a> Traffic<'a> {
    fn start(lab: &'a Lab) -> Self {
        lab.load_on_all_hosts(&image_archive("busybox"));
        lab.drover("m1", "swarm update --acme-directory none").success();
        lab.drover("m1", "network create --driver overlay --subnet 10.77.0.0/24 back").success();
        let services = [
            ("echo", "w1", "--network back --publish 7000:7 busybox nc -ll -p 7 -e cat"),
            ("relay", "m1", "--network back --publish 7001:7 busybox nc -ll -p 7 -e nc echo 7"),
            ("web", "w1", "--route https://web.test --label drover.route.port=8080 drover/whoami"),
        ];
        for (name, host, args) in services {
            let args = format!("--no-resolve-image --constraint node.hostname=={host} {args}");
            Service::create(lab, "m1", name, &args).wait_until_running(1);
        }
        let connections = [(7000, INGRESS), (7001, OVERLAY)]
            .map(|(port, text)| Connection::open(lab.address("m1"), port, text));
        // Everything but the test's own connections to m1.
        let capture = Capture::start(lab, "m1", &format!("not tcp or host {}", lab.address("w1")));
        Self { lab, connections, capture }
    }

    fn assert_open(&self, event: &str) {
        for connection in &self.connections {
            let pause = connection.check().unwrap_or_else(|error| panic!("after {event}: {error}"));
            println!("{event}: longest round trip {}", format_duration(pause));
        }
        wait_for(
            self.lab.address("m1"),
            &format!("--insecure --user-agent {ROUTE} https://web.test"),
            "node: w1",
        );
    }

    /// Returns the kinds of clear text that were captured since the last call.
    fn clear_text(&mut self) -> Vec<&'static str> {
        let packets = self.capture.take();
        CLEAR_TEXT.into_iter().filter(|text| packets.contains(text)).collect()
    }
}
