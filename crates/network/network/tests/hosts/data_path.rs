//! Who can send VXLAN packets into an overlay.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use network::{Attachment, Config, EndpointDelta, HostPort, Network, Overlay, Protocol, Settings, mac_of};
use socket2::{Domain, Socket, Type};

use crate::local::{attachment_to, local};
use crate::support::{
    DEADLINE, Lab, SILENCE, differences, inside, node, on_overlay, overlay, run, tcp_port, wait,
};

const TARGET: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const PEER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 6);
const LATER_PEER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 7);
const VNI: u32 = 4097;
/// Not the default, so that no rule can rely on that.
const PORT: u16 = 7789;
const TARGET_PORT: u16 = 9999;
const ECHO_PORT: u16 = 5000;
const SWITCH: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);

fn net(endpoints: &[(Ipv4Addr, usize)]) -> Overlay {
    Overlay { port: PORT, ..overlay("net", VNI, endpoints) }
}

/// Returns a VXLAN packet with a datagram for the target.
fn packet(text: &str) -> Vec<u8> {
    let length = |headers: usize| ((headers + text.len()) as u16).to_be_bytes();
    let mut ip =
        [&[0x45, 0][..], &length(28), &[0, 0, 0, 0, 64, 17, 0, 0], &PEER.octets(), &TARGET.octets()].concat();
    let sum: u32 = ip.chunks(2).map(|word| u32::from(word[0]) << 8 | u32::from(word[1])).sum();
    ip[10..12].copy_from_slice(&(!((sum & 0xffff) + (sum >> 16)) as u16).to_be_bytes());
    let vxlan = [[8, 0, 0, 0], (VNI << 8).to_be_bytes()].concat();
    let ethernet = [&mac_of(TARGET)[..], &mac_of(PEER), &[8, 0]].concat();
    let udp = [[0, 9], TARGET_PORT.to_be_bytes(), length(8), [0, 0]].concat();
    [vxlan, ethernet, ip, udp, text.into()].concat()
}

fn bind(namespace: &Path, address: impl Into<SocketAddr>) -> UdpSocket {
    let address = address.into();
    let socket = inside(namespace, move || UdpSocket::bind(address).unwrap());
    socket.set_read_timeout(Some(SILENCE)).unwrap();
    socket
}

fn send(namespace: &Path, to: impl Into<IpAddr>, text: &str) {
    let to = to.into();
    let any = if to.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    bind(namespace, (any, 0)).send_to(&packet(text), (to, PORT)).unwrap();
}

/// Sends a packet with a source address that the namespace does not have.
fn send_as(namespace: &Path, from: (Ipv4Addr, u16), to: (Ipv4Addr, u16), text: &str) {
    let socket = inside(namespace, || Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap());
    socket.set_ip_transparent_v4(true).unwrap();
    socket.bind(&SocketAddr::from(from).into()).unwrap();
    socket.send_to(&packet(text), &SocketAddr::from(to).into()).unwrap();
}

/// Answers the next datagram to the socket with its content, if one arrives.
fn echo_once(socket: &UdpSocket) {
    let mut buffer = [0; 200];
    if let Ok((length, client)) = socket.recv_from(&mut buffer) {
        socket.send_to(&buffer[..length], client).unwrap();
    }
}

/// A container on the overlay, on host 1.
struct Target(UdpSocket);

impl Target {
    fn new(network: &Network) -> Target {
        let namespace = wait(network.attach("target", &on_overlay("net", TARGET))).unwrap().namespace;
        Target(bind(&namespace, (TARGET, TARGET_PORT)))
    }

    /// Asserts that exactly one datagram has arrived.
    #[track_caller]
    fn assert_received_only(&self, expected: &str) {
        let (mut received, mut buffer) = (Vec::new(), [0; 200]);
        self.0.set_read_timeout(Some(DEADLINE)).unwrap();
        while let Ok(length) = self.0.recv(&mut buffer) {
            received.push(String::from_utf8_lossy(&buffer[..length]).into_owned());
            if received.iter().any(|text| text == expected) {
                self.0.set_read_timeout(Some(SILENCE)).unwrap();
            }
        }
        assert_eq!(received, [expected]);
    }
}

/// Returns three hosts, of which the first two have the overlay.
fn cluster() -> (Lab, [Network; 2], Target) {
    let lab = Lab::new(3, 1500);
    let networks = [1, 2].map(|host| {
        lab.run_on(host, "sysctl -qw net.ipv4.ip_forward=1");
        lab.run_on(host, "for option in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $option; done");
        let network = lab.open(host);
        wait(network.apply(&[net(&[(TARGET, 1), (PEER, 2)])])).unwrap();
        network
    });
    let target = Target::new(&networks[0]);
    (lab, networks, target)
}

fn on_local_network(network: &Network) -> PathBuf {
    wait(network.create_local(&local("own", 1))).unwrap();
    let namespace = wait(network.attach("local", &Attachment::default())).unwrap().namespace;
    wait(network.attach_local("local", &attachment_to(&["own"], Some("own"), &[]))).unwrap();
    namespace
}

#[test]
fn containers_and_other_hosts_send_nothing_into_an_overlay() {
    let (lab, networks, target) = cluster();
    lab.run_on(1, "ip addr add 192.0.2.101/24 dev u0");

    for (network, host) in networks.iter().zip(1..) {
        wait(network.restore_locals(Vec::new())).unwrap();
        let task = Attachment { egress: true, ..on_overlay("net", Ipv4Addr::new(10, 0, 1, 20 + host)) };
        for (kind, container) in [
            ("default bridge", run(network, "run", &[]).namespace),
            ("task", wait(network.attach("task", &task)).unwrap().namespace),
            ("local network", on_local_network(network)),
        ] {
            let gateway = networks[0].address_on(network::Bridge::Open).address();
            for to in [node(1), Ipv4Addr::new(192, 0, 2, 101), gateway] {
                send(&container, to, &format!("{kind} of host {host} to {to}"));
            }
            send_as(&container, (node(2), 0), (node(1), PORT), &format!("{kind} of host {host} as a node"));
        }
    }
    send(&lab.host(3), node(1), "another host");
    send(&lab.host(1), node(1), "the host itself");
    lab.run_on(
        2,
        "nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 99; }; \
                   add rule ip nat out ip saddr 192.0.2.3 masquerade'",
    );
    lab.run_on(3, "ip route add 192.0.2.1 via 192.0.2.2");
    send(&lab.host(3), node(1), "another host through a node");
    send(&lab.host(2), node(1), "a node");

    target.assert_received_only("a node");
    assert_eq!(differences(&networks[0]), "");
}

#[test]
fn answers_of_published_ports_do_not_enter_an_overlay() {
    let (lab, [one, two], target) = cluster();
    let second_address = Ipv4Addr::new(192, 0, 2, 101);
    lab.run_on(1, &format!("ip addr add {second_address}/24 dev u0"));
    let port = HostPort { protocol: Protocol::Udp, ..tcp_port(ECHO_PORT + 1, ECHO_PORT) };
    let container = run(&two, "echo", &[port]).namespace;
    // The ingress proxy answers from a socket of the host.
    let servers = [(lab.host(2), ECHO_PORT), (container, port.published)];

    for (namespace, published) in servers {
        let server = bind(&namespace, (Ipv4Addr::UNSPECIFIED, ECHO_PORT));
        for client in [node(1), second_address] {
            send_as(&lab.host(3), (client, PORT), (node(2), published), &format!("{published} to {client}"));
            echo_once(&server);
        }
        let client = bind(&lab.path("switch"), (SWITCH, PORT));
        client.send_to(b"query", (node(2), published)).unwrap();
        server.set_read_timeout(Some(DEADLINE)).unwrap();
        echo_once(&server);
        client.set_read_timeout(Some(DEADLINE)).unwrap();
        assert_eq!(client.recv(&mut [0; 9]).unwrap(), 5, "other clients may have this source port");
    }
    send(&lab.host(2), node(1), "a node");

    target.assert_received_only("a node");
    assert_eq!(differences(&one) + &differences(&two), "");
}

#[test]
fn container_does_not_get_packets_of_nodes_as_its_answers() {
    let (lab, [one, _two], target) = cluster();
    let container = bind(&run(&one, "run", &[]).namespace, (Ipv4Addr::UNSPECIFIED, PORT));
    let sender = bind(&lab.host(2), (node(2), ECHO_PORT));

    container.send_to(b"query", (node(2), ECHO_PORT)).unwrap();
    assert!(sender.recv(&mut [0; 9]).is_err());
    sender.send_to(&packet("a node"), (node(1), PORT)).unwrap();

    target.assert_received_only("a node");
}

#[test]
fn nodes_are_accepted_from_joining_until_removal() {
    let (lab, [one, _two], target) = cluster();
    let three = lab.open(3);
    // This node has not learned of the first one yet.
    wait(three.apply(&[net(&[(LATER_PEER, 3)])])).unwrap();
    let added = net(&[(LATER_PEER, 3)]).peers;

    wait(one.apply_deltas(vec![EndpointDelta {
        network_id: "net".into(),
        added,
        ..EndpointDelta::default()
    }]))
    .unwrap();
    send(&run(&three, "run", &[]).namespace, node(1), "its container");
    send(&lab.host(3), node(1), "joined");
    target.assert_received_only("joined");

    wait(one.apply(&[net(&[(TARGET, 1), (LATER_PEER, 3)])])).unwrap();
    send(&lab.host(2), node(1), "removed");
    send(&lab.host(3), node(1), "remaining");
    target.assert_received_only("remaining");

    wait(three.leave_cluster()).unwrap();
    assert!(!lab.run_on(3, "nft list ruleset").contains("data_path"));
}

#[test]
fn filter_outlives_the_daemon_and_is_repaired() {
    let (lab, [one, _two], target) = cluster();
    let assert_filters = || {
        send(&lab.host(3), node(1), "another host");
        send(&lab.host(2), node(1), "a node");
        target.assert_received_only("a node");
    };

    drop(one);
    assert_filters();
    let one = lab.try_open(1, Config { underlay: None, ..lab.config(1) }).unwrap();
    assert_filters();
    lab.run_on(1, "nft add element ip drover nodes '{ 192.0.2.3 }'");
    assert!(differences(&one).contains("the node 192.0.2.3 among the senders"), "{}", differences(&one));
    wait(one.reconcile()).unwrap();
    assert_filters();
}

#[test]
fn configured_sources_and_nodes_behind_another_node_are_accepted() {
    let lab = Lab::new(3, 1500);
    lab.run_on(2, "sysctl -qw net.ipv4.ip_forward=1");
    lab.run_on(3, "ip route add 192.0.2.1 via 192.0.2.2");
    let data_path_sources = vec!["192.0.2.254/31".parse().unwrap()];
    let networks = [lab.open_with(1, Settings { data_path_sources, ..Settings::default() }), lab.open(2)];
    for network in &networks {
        wait(network.apply(&[net(&[(TARGET, 1), (PEER, 2), (LATER_PEER, 3)])])).unwrap();
    }
    let target = Target::new(&networks[0]);

    send_as(&run(&networks[0], "run", &[]).namespace, (SWITCH, 0), (node(1), PORT), "a container");
    send(&lab.path("switch"), node(1), "a gateway");
    target.assert_received_only("a gateway");
    send(&lab.host(3), node(1), "a routed node");
    target.assert_received_only("a routed node");
}

#[test]
fn ipv6_underlay_is_filtered_too() {
    let lab = Lab::new(3, 1500);
    let node = |host: usize| IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, host as u16]);
    for host in 1..=3 {
        lab.run_on(host, &format!("ip addr add {}/64 dev u0 nodad", node(host)));
    }
    let mut net = net(&[(TARGET, 1), (PEER, 2)]);
    net.peers.iter_mut().zip(1..).for_each(|(peer, host)| peer.node = node(host));
    let one = lab.try_open(1, Config { underlay: Some(node(1)), ..lab.config(1) }).unwrap();
    wait(one.apply(&[net])).unwrap();
    let target = Target::new(&one);
    drop(one);
    let one = lab.try_open(1, Config { underlay: None, ..lab.config(1) }).unwrap();
    wait(one.restore_locals(Vec::new())).unwrap();

    send(&lab.host(3), node(1), "another host");
    send(&lab.host(2), node(1), "a node");

    target.assert_received_only("a node");
    assert_eq!(differences(&one), "");
    wait(one.destroy()).unwrap();
    assert_eq!(lab.run_on(1, "nft list tables"), "");
}
