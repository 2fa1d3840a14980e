//! IPv6 on local networks.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;

use network::{
    Attachment, DEFAULT_NETWORK, Error, HostPort, Ipv6Request, Ipv6Subnet, LocalAttachment, LocalDriver,
    LocalNetwork, Network, Protocol, Settings,
};
use socket2::{Domain, Socket, Type};

use crate::local::{attachment_to, local};
use crate::support::{
    Lab, SILENCE, differences, eventually, inside, is_reachable, node, reaches, seen_as, serve_at, tcp_port,
    wait,
};

const SWITCH: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0xfe);
const HOST: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);

/// Returns a lab whose host and switch have IPv6. The switch has a server, and routes to all containers.
fn lab() -> Lab {
    let lab = Lab::new(1, 1500);
    lab.run(
        "switch",
        &format!("ip link set lo up; ip addr add {SWITCH}/64 dev sw nodad; ip route add fd00::/8 via {HOST}"),
    );
    lab.run_on(1, &format!("ip addr add {HOST}/64 dev u0 nodad"));
    serve_at(&lab.path("switch"), (Ipv6Addr::UNSPECIFIED, 80).into());
    lab
}

fn dual_stack(id: &str, number: u8) -> LocalNetwork {
    let subnet = format!("fd00:{number}::/64").parse().unwrap();
    LocalNetwork { ipv6: Some(Ipv6Subnet::new(subnet)), ..local(id, number) }
}

/// A container with a server on port 80.
struct Container {
    namespace: PathBuf,
    server: SocketAddr,
}

fn run(network: &Network, id: &str, attachment: &LocalAttachment) -> Container {
    let namespace = wait(network.attach(id, &Attachment::default())).unwrap().namespace;
    let status = wait(network.attach_local(id, attachment)).unwrap();
    let address = status.interfaces.iter().find_map(|interface| interface.ipv6);
    serve_at(&namespace, (Ipv6Addr::UNSPECIFIED, 80).into());
    Container {
        namespace,
        server: (address.map_or(Ipv6Addr::UNSPECIFIED, |ipv6| ipv6.address.addr()), 80).into(),
    }
}

fn on(network: &str, ports: &[HostPort]) -> LocalAttachment {
    attachment_to(&[network], Some(network), ports)
}

#[test]
fn networks_are_isolated_and_masqueraded_as_with_ipv4() {
    for filter_frames in [0, 1] {
        let lab = lab();
        lab.filter_frames(1, filter_frames);
        lab.run_on(
            1,
            "echo 0 > /proc/sys/net/bridge/bridge-nf-call-ip6tables || true; ip6tables -P FORWARD DROP",
        );
        let one = lab.open(1);
        let driver = LocalDriver::Bridge { link: "br-b".into(), is_isolated: true, is_masqueraded: false };
        let internal = LocalNetwork { is_internal: true, ..dual_stack("in", 3) };
        for network in [dual_stack("a", 1), LocalNetwork { driver, ..dual_stack("b", 2) }, internal] {
            wait(one.create_local(&network)).unwrap();
        }
        let [a1, a2] = ["a1", "a2"].map(|id| run(&one, id, &on("a", &[])));
        let [b1, b2] = ["b1", "b2"].map(|id| run(&one, id, &on("b", &[])));
        let [in1, in2] = ["in1", "in2"].map(|id| run(&one, id, &attachment_to(&["in"], None, &[])));
        lab.run_in(&in1.namespace, "ip -6 route add default via fd00:3::1");

        assert_eq!(seen_as(&a1.namespace, a2.server), "fd00:1::2");
        assert_eq!(seen_as(&a1.namespace, (SWITCH, 80)), HOST.to_string());
        assert_eq!(seen_as(&b1.namespace, (SWITCH, 80)), "fd00:2::2");
        assert!(reaches(&in1.namespace, in2.server) && reaches(&lab.host(1), a1.server));
        for (from, to) in [
            (&a1.namespace, b1.server),
            (&b1.namespace, b2.server),
            (&a1.namespace, in1.server),
            (&in1.namespace, (SWITCH, 80).into()),
            (&lab.path("switch"), a1.server),
        ] {
            assert!(!is_reachable(from, to), "{from:?} reaches {to} with {filter_frames}");
        }
        assert_eq!(differences(&one), "");
        assert!(!lab.run_on(1, "ip6tables -S FORWARD").contains("drover1"));
    }
}

#[test]
fn ports_are_published_on_ipv6_addresses() {
    let lab = lab();
    let one = lab.open(1);
    wait(one.restore_locals(vec![dual_stack("a", 1), local("four", 2)])).unwrap();
    let at = |address: Ipv6Addr, published| HostPort { host_ip: address.into(), ..tcp_port(published, 80) };
    let (switch, host) = (lab.path("switch"), lab.host(1));

    let web =
        run(&one, "web", &on("a", &[tcp_port(8000, 80), at(HOST, 8001), at(Ipv6Addr::LOCALHOST, 8002)]));
    run(&one, "old", &on("four", &[at(HOST, 8003)]));

    for port in [8000, 8001] {
        assert_eq!(seen_as(&switch, (HOST, port)), SWITCH.to_string());
        assert!(reaches(&host, (HOST, port)) && reaches(&web.namespace, (HOST, port)));
    }
    for port in [8000, 8002] {
        assert_eq!(seen_as(&host, (Ipv6Addr::LOCALHOST, port)), "172.20.1.1");
    }
    assert_eq!(seen_as(&switch, (HOST, 8003)), "172.20.2.1");
    assert!(!is_reachable(&switch, (HOST, 8002)) && !is_reachable(&switch, (node(1), 8001)));
    let udp = HostPort { protocol: Protocol::Udp, ..at(HOST, 53) };
    let refused = wait(one.attach_local("old", &on("four", &[udp])));
    assert!(matches!(refused, Err(Error::UdpOverIpv6 { .. })), "{refused:?}");
    wait(one.detach("web")).unwrap();
    assert!(!lab.run_on(1, "nft list table ip6 drover_ipv6").contains("800"));
}

#[test]
fn udp_flow_follows_its_port_to_the_next_container() {
    let lab = lab();
    let one = lab.open(1);
    wait(one.create_local(&dual_stack("a", 1))).unwrap();
    let client = inside(&lab.path("switch"), || UdpSocket::bind("[::]:0").unwrap());

    for id in ["first", "second"] {
        let container =
            run(&one, id, &on("a", &[HostPort { protocol: Protocol::Udp, ..tcp_port(5300, 53) }]));
        let server = inside(&container.namespace, || UdpSocket::bind("[::]:53").unwrap());
        server.set_read_timeout(Some(SILENCE)).unwrap();

        eventually(id, || {
            client.send_to(b"x", (HOST, 5300)).unwrap();
            server.recv_from(&mut [0]).is_ok_and(|(_, sender)| sender.ip() == IpAddr::V6(SWITCH))
        });
        wait(one.detach(id)).unwrap();
    }
}

#[test]
fn addresses_survive_a_restart_and_are_repaired() {
    let lab = lab();
    let settings = Settings { ipv6: true, ..Settings::default() };
    let open = || {
        let one = lab.open_with(1, settings.clone());
        assert!(wait(one.restore_locals(vec![dual_stack("a", 1), local("four", 2)])).unwrap().is_empty());
        one
    };
    let one = open();
    // The default route of IPv4 is on a network without IPv6.
    let mut fixed = attachment_to(&["four", "a"], Some("four"), &[tcp_port(8000, 80)]);
    fixed.endpoints[1].ipv6 = Ipv6Request::Address("fd00:1::2".parse().unwrap());
    let (web, usual) = (run(&one, "web", &fixed), run(&one, "usual", &on(DEFAULT_NETWORK, &[])));
    let default_subnet = one.default_ipv6_subnet().cloned();
    drop(one);

    let one = open();

    assert_eq!(one.default_ipv6_subnet().cloned(), default_subnet);
    let next = run(&one, "next", &on("a", &[]));
    assert_eq!(next.server.ip().to_string(), "fd00:1::3");
    fixed.host_ports.clear();
    let refused = wait(one.attach_local("next", &fixed));
    assert!(matches!(refused, Err(Error::AddressInUse { .. })), "{refused:?}");
    for (namespace, damage) in [
        (&lab.host(1), "nft delete table ip6 drover_ipv6"),
        (&lab.host(1), "echo 0 > /proc/sys/net/ipv6/conf/all/forwarding"),
        (&lab.host(1), "ip -6 route del fd00:1::/64"),
        (&lab.host(1), "ip link del br-a; ip -6 addr flush dev drover1 scope global"),
        (&web.namespace, "ip -6 route del default"),
        (&web.namespace, "ip link set eth1 down"),
        (&web.namespace, "ip link del eth1"),
    ] {
        lab.run_in(namespace, damage);
        assert_ne!(differences(&one), "", "{damage}");
        eventually(damage, || wait(one.reconcile()).is_ok() && differences(&one).is_empty());
    }
    assert!(reaches(&web.namespace, (SWITCH, 80)) && reaches(&usual.namespace, (SWITCH, 80)));
    assert_eq!(seen_as(&lab.path("switch"), (HOST, 8000)), SWITCH.to_string());
    // A container that turns IPv6 off keeps it off.
    lab.run_in(&web.namespace, "echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6");
    assert_eq!(differences(&one), "");
    wait(one.destroy()).unwrap();
    assert_eq!(lab.run_on(1, "nft list tables ip6; cat /proc/sys/net/ipv6/conf/all/forwarding"), "0\n");
}

/// Sends a router advertisement with this lifetime from the switch.
fn advertise_router(lab: &Lab, lifetime_seconds: u8) {
    const ROUTER_ADVERTISEMENT: u8 = 134;
    inside(&lab.path("switch"), move || {
        let socket =
            Socket::new(Domain::IPV6, Type::from(libc::SOCK_RAW), Some(socket2::Protocol::ICMPV6)).unwrap();
        socket.set_multicast_hops_v6(255).unwrap();
        socket.set_multicast_loop_v6(false).unwrap();
        socket.set_multicast_if_v6(nix::net::if_::if_nametoindex("sw").unwrap()).unwrap();
        let message = [ROUTER_ADVERTISEMENT, 0, 0, 0, 64, 0, 0, lifetime_seconds, 0, 0, 0, 0, 0, 0, 0, 0];
        let all_nodes: SocketAddr = "[ff02::1]:0".parse().unwrap();
        // Fails until the switch has its link-local address.
        let _ = socket.send_to(&message, &all_nodes.into());
    });
}

#[test]
fn host_keeps_its_advertised_route_and_becomes_no_router() {
    let lab = lab();
    let has_route = || !lab.run_on(1, "ip -6 route show default").is_empty();
    let advertise_until = |lifetime_seconds: u8| {
        eventually("the host follows the advertisement", || {
            advertise_router(&lab, lifetime_seconds);
            has_route() == (lifetime_seconds > 0)
        });
    };
    advertise_until(250);
    let one = lab.open(1);
    wait(one.restore_locals(Vec::new())).unwrap();
    assert_eq!(lab.run_on(1, "nft list tables ip6; cat /proc/sys/net/ipv6/conf/all/forwarding"), "0\n");

    wait(one.create_local(&dual_stack("a", 1))).unwrap();

    assert!(has_route());
    advertise_until(0);
    advertise_until(250);
    assert_eq!(lab.run_on(1, "cat /proc/sys/net/ipv6/conf/br-a/accept_ra"), "0\n");
    // A neighbour on another link of the host, which the host would reach by forwarding.
    let neighbour = wait(one.attach("neighbour", &Attachment::default())).unwrap().namespace;
    lab.run_on(1, &format!("ip link add u1 type veth peer name n0 netns {}", neighbour.display()));
    lab.run_on(1, "ip link set u1 up; ip addr add fd00:9::1/64 dev u1 nodad");
    lab.run_in(
        &neighbour,
        "echo 0 > /proc/sys/net/ipv6/conf/n0/disable_ipv6; ip link set n0 up; ip addr add fd00:9::2/64 dev n0 nodad; \
         ip route add default via fd00:9::1",
    );
    wait(one.remove_local("a")).unwrap();
    assert!(!is_reachable(&neighbour, (SWITCH, 80)));
    lab.run_on(1, "nft delete table ip6 drover_ipv6");
    assert!(reaches(&neighbour, (SWITCH, 80)));
}

#[test]
fn macvlan_containers_have_addresses_of_the_parent_network() {
    let lab = lab();
    let one = lab.open(1);
    let subnet = Ipv6Subnet::new("2001:db8::/64".parse().unwrap());
    let ipv6 = Some(Ipv6Subnet { gateway: SWITCH, range: "2001:db8::100/120".parse().unwrap(), ..subnet });
    let driver = LocalDriver::Macvlan { parent: "u0".into() };
    wait(one.create_local(&LocalNetwork { driver, ipv6, ..local("lan", 1) })).unwrap();

    let container = run(&one, "c1", &on("lan", &[]));

    assert_eq!(seen_as(&container.namespace, (SWITCH, 80)), "2001:db8::101");
    assert_eq!(lab.run_on(1, "cat /proc/sys/net/ipv6/conf/all/forwarding"), "0\n");
}
