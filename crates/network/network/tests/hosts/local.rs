//! Local networks, and containers that join and leave them.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use network::{
    Attachment, DEFAULT_NETWORK, Error, HostPort, InterfaceOptions, InterfaceSysctl, Ipv4Net,
    LocalAttachment, LocalAttachmentStatus, LocalDriver, LocalEndpoint, LocalNetwork, Network,
};

use crate::support::{
    DEADLINE, Lab, connect, eventually, greeting, is_reachable, node, reaches, seen_as, serve, tcp_port, wait,
};

const SWITCH: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);

/// Returns a network with a /24 subnet of its own.
pub fn local(id: &str, third: u8) -> LocalNetwork {
    let subnet = Ipv4Net::new(Ipv4Addr::new(172, 20, third, 0), 24).unwrap();
    LocalNetwork {
        id: id.into(),
        driver: LocalDriver::Bridge { link: format!("br-{id}"), is_isolated: false, is_masqueraded: true },
        subnet,
        gateway: Ipv4Addr::new(172, 20, third, 1),
        range: subnet,
        reserved: Vec::new(),
        ipv6: None,
        mtu: None,
        is_internal: false,
    }
}

fn endpoint(network: &str) -> LocalEndpoint {
    LocalEndpoint { network: network.into(), ..LocalEndpoint::default() }
}

/// Returns an attachment to these networks.
pub fn attachment_to(
    networks: &[&str],
    default_route_network: Option<&str>,
    ports: &[HostPort],
) -> LocalAttachment {
    let endpoints = networks.iter().map(|network| endpoint(network)).collect();
    LocalAttachment {
        endpoints,
        default_route_network: default_route_network.map(str::to_owned),
        host_ports: ports.to_vec(),
    }
}

/// A container on local networks; the first has the default route.
struct LocalContainer {
    namespace: PathBuf,
    status: LocalAttachmentStatus,
}

impl LocalContainer {
    fn new(network: &Network, id: &str, networks: &[&str], ports: &[HostPort]) -> Self {
        let attached = wait(network.attach(id, &Attachment::default())).unwrap();
        let status =
            wait(network.attach_local(id, &attachment_to(networks, networks.first().copied(), ports)))
                .unwrap();
        serve(&attached.namespace, 80);
        Self { namespace: attached.namespace, status }
    }

    fn address_on(&self, network: &str) -> (Ipv4Addr, u16) {
        (address(&self.status, network), 80)
    }
}

fn address(status: &LocalAttachmentStatus, network: &str) -> Ipv4Addr {
    status.interfaces.iter().find(|interface| interface.network == network).unwrap().address
}

#[test]
fn containers_are_isolated_by_network_and_have_egress() {
    for filter_frames in [0, 1] {
        let lab = Lab::new(1, 1500);
        lab.filter_frames(1, filter_frames);
        let one = lab.open(1);
        let closed = LocalNetwork { is_internal: true, ..local("in", 3) };
        for network in [local("a", 1), local("b", 2), closed] {
            wait(one.create_local(&network)).unwrap();
        }
        let [a1, a2] = ["a1", "a2"].map(|id| LocalContainer::new(&one, id, &["a"], &[]));
        let b = LocalContainer::new(&one, "b1", &["b"], &[]);
        let usual = LocalContainer::new(&one, "usual", &[DEFAULT_NETWORK], &[]);
        let (in1, in2) = (internal_container(&one, "in1"), internal_container(&one, "in2"));
        serve(&lab.path("switch"), 80);

        assert_eq!(seen_as(&a1.namespace, a2.address_on("a")), a1.address_on("a").0.to_string());
        assert_eq!(seen_as(&a1.namespace, (SWITCH, 80)), node(1).to_string());
        assert_eq!(seen_as(&usual.namespace, (SWITCH, 80)), node(1).to_string());
        assert!(reaches(&in1.namespace, in2.address_on("in")) && reaches(&lab.host(1), a1.address_on("a")));
        for (from, to) in [
            (&a1, b.address_on("b")),
            (&b, a1.address_on("a")),
            (&a1, usual.address_on(DEFAULT_NETWORK)),
            (&usual, a1.address_on("a")),
            (&a1, in1.address_on("in")),
            (&in1, a1.address_on("a")),
            (&in1, (SWITCH, 80)),
        ] {
            assert!(!is_reachable(&from.namespace, to), "{to:?} with {filter_frames}");
        }
    }
}

/// Attaches a container to the internal network.
fn internal_container(network: &Network, id: &str) -> LocalContainer {
    let attached = wait(network.attach(id, &Attachment::default())).unwrap();
    let status = wait(network.attach_local(id, &attachment_to(&["in"], None, &[]))).unwrap();
    serve(&attached.namespace, 80);
    LocalContainer { namespace: attached.namespace, status }
}

#[test]
fn isolated_containers_do_not_reach_each_other_but_for_their_ports() {
    for filter_frames in [0, 1] {
        let lab = Lab::new(1, 1500);
        lab.filter_frames(1, filter_frames);
        let one = lab.open(1);
        let link = "br-a".to_owned();
        let driver = LocalDriver::Bridge { link, is_isolated: true, is_masqueraded: true };
        wait(one.create_local(&LocalNetwork { driver, ..local("a", 1) })).unwrap();
        let web = LocalContainer::new(&one, "web", &["a"], &[tcp_port(8080, 80)]);
        let other = LocalContainer::new(&one, "other", &["a"], &[]);
        serve(&lab.path("switch"), 80);

        assert!(!is_reachable(&other.namespace, web.address_on("a")), "{filter_frames}");
        assert!(reaches(&lab.host(1), web.address_on("a")) && reaches(&other.namespace, (SWITCH, 80)));
    }
}

#[test]
fn running_container_is_connected_and_disconnected() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    for network in [local("a", 1), local("b", 2)] {
        wait(one.create_local(&network)).unwrap();
    }
    serve(&lab.path("switch"), 80);
    let container = LocalContainer::new(&one, "g", &["a"], &[tcp_port(8080, 80)]);
    let b = LocalContainer::new(&one, "b1", &["b"], &[]);
    assert!(!is_reachable(&container.namespace, b.address_on("b")));

    let both =
        wait(one.attach_local("g", &attachment_to(&["a", "b"], Some("a"), &[tcp_port(8080, 80)]))).unwrap();
    assert_eq!(both.interfaces[0], container.status.interfaces[0]);
    assert_eq!(both.interfaces[1].name, "eth1");
    assert!(
        reaches(&container.namespace, b.address_on("b")) && reaches(&lab.path("switch"), (node(1), 8080))
    );

    let later =
        wait(one.attach_local("g", &attachment_to(&["b"], Some("b"), &[tcp_port(8080, 80)]))).unwrap();
    assert_eq!(later.interfaces, both.interfaces[1..]);
    eventually("its port leads to where it is", || is_reachable(&lab.path("switch"), (node(1), 8080)));
    assert!(reaches(&container.namespace, (SWITCH, 80)));
    assert!(!is_reachable(&lab.host(1), container.address_on("a")));

    let detached = wait(one.attach_local("g", &LocalAttachment::default())).unwrap();
    assert_eq!(detached, LocalAttachmentStatus::default());
    assert!(!is_reachable(&lab.path("switch"), (node(1), 8080)));
    let links = lab.run_in(&container.namespace, "ip -br link; ip route");
    assert_eq!(links.lines().count(), 1, "{links}");
}

#[test]
fn ports_are_published_on_the_requested_addresses() {
    let lab = Lab::new(2, 1500);
    let one = lab.open(1);
    wait(one.create_local(&local("a", 1))).unwrap();
    let host_port =
        |host_ip: Ipv4Addr, published| HostPort { host_ip: host_ip.into(), ..tcp_port(published, 80) };
    let ports =
        [host_port(Ipv4Addr::LOCALHOST, 8080), host_port(node(1), 8081), host_port(Ipv4Addr::UNSPECIFIED, 0)];
    let web = LocalContainer::new(&one, "web", &["a"], &ports);
    let neighbour = LocalContainer::new(&one, "other", &["a"], &[]);
    let chosen = web.status.host_ports[2].published;

    let mut client = connect(&lab.host(1), (Ipv4Addr::LOCALHOST, 8080), DEADLINE).unwrap();
    assert_eq!(greeting(&mut client), "172.20.1.1");
    assert!(!is_reachable(&lab.host(2), (node(1), 8080)));
    assert_eq!(seen_as(&lab.host(2), (node(1), 8081)), node(2).to_string());
    assert!(!is_reachable(&lab.host(1), (Ipv4Addr::LOCALHOST, 8081)));
    assert_eq!(seen_as(&lab.host(2), (node(1), chosen)), node(2).to_string());
    assert!(reaches(&neighbour.namespace, (node(1), 8081)) && reaches(&web.namespace, (node(1), 8081)));
    let result = wait(one.attach("late", &Attachment::default())).and_then(|_| {
        wait(one.attach_local("late", &attachment_to(&["a"], Some("a"), &[host_port(node(1), 8081)])))
    });
    assert!(matches!(result, Err(Error::PortInUse { .. })), "{result:?}");
    wait(one.detach("web")).unwrap();
    assert!(!is_reachable(&lab.host(2), (node(1), 8081)));
    wait(one.attach_local("late", &attachment_to(&["a"], Some("a"), &[host_port(node(1), 8081)]))).unwrap();
}

#[test]
fn requested_addresses_are_assigned_or_refused() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let network = LocalNetwork { reserved: vec![Ipv4Addr::new(172, 20, 1, 9)], ..local("a", 1) };
    wait(one.create_local(&network)).unwrap();
    let ask = |id: &str, last: u8, network: &str| {
        wait(one.attach(id, &Attachment::default())).unwrap();
        let address = Some(Ipv4Addr::new(172, 20, 1, last));
        let endpoints = vec![LocalEndpoint { address, ..endpoint(network) }];
        wait(one.attach_local(id, &LocalAttachment { endpoints, ..LocalAttachment::default() }))
    };

    assert_eq!(address(&ask("c1", 77, "a").unwrap(), "a"), Ipv4Addr::new(172, 20, 1, 77));
    for (last, network) in [(77, "a"), (1, "a"), (9, "a"), (255, "a"), (5, "nowhere")] {
        let refused = ask("c2", last, network);
        let is_expected = matches!(
            refused,
            Err(Error::AddressInUse { .. }
                | Error::AddressOutOfSubnet { .. }
                | Error::UnknownLocalNetwork { .. })
        );
        assert!(is_expected, "{last}: {refused:?}");
    }
    // An error keeps the present attachments and leaves nothing of the new ones.
    let mixed = vec![endpoint("a"), endpoint("nowhere")];
    let refused =
        wait(one.attach_local("c1", &LocalAttachment { endpoints: mixed, ..LocalAttachment::default() }));
    assert!(matches!(refused, Err(Error::UnknownLocalNetwork { .. })), "{refused:?}");
    assert_eq!(one.local_attachments().len(), 1);
    let interface = one.local_attachment("c1").unwrap().interfaces.remove(0);
    assert_eq!(one.local_interfaces(&interface.network), [("c1".to_owned(), interface)]);
    assert_eq!(one.local_interfaces("unknown"), []);
    assert_eq!((one.attachment("c"), one.local_attachment("c")), (None, None));
    assert_eq!(address(&one.local_attachments()["c1"], "a"), Ipv4Addr::new(172, 20, 1, 77));
    wait(one.detach("c1")).unwrap();
    ask("c2", 77, "a").unwrap();
}

#[test]
fn restarted_daemon_adopts_local_networks() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    for network in [local("a", 1), local("gone", 2)] {
        wait(one.create_local(&network)).unwrap();
    }
    let web = LocalContainer::new(&one, "web", &["a", DEFAULT_NETWORK], &[tcp_port(0, 80)]);
    let port = web.status.host_ports[0].published;
    drop(one);

    let one = lab.open(1);
    // One network fails, as its parent link does not exist.
    let lost = LocalDriver::Macvlan { parent: "nowhere".into() };
    let networks = vec![local("a", 1), LocalNetwork { driver: lost, ..local("lost", 4) }];
    let failed = wait(one.restore_locals(networks)).unwrap();

    assert_eq!(failed.iter().map(|(id, _)| id.as_str()).collect::<Vec<_>>(), ["lost"]);
    assert_eq!(one.local_attachment("web").unwrap(), web.status);
    assert!(reaches(&lab.path("switch"), (node(1), port)) && reaches(&lab.host(1), web.address_on("a")));
    let second = LocalContainer::new(&one, "second", &["a", DEFAULT_NETWORK], &[]);
    assert_ne!(second.address_on("a"), web.address_on("a"));
    assert_ne!(second.address_on(DEFAULT_NETWORK), web.address_on(DEFAULT_NETWORK));
    let in_use = wait(one.remove_local("a"));
    assert!(
        matches!(&in_use, Err(Error::LocalNetworkInUse { containers, .. }) if containers.len() == 2),
        "{in_use:?}"
    );
    for id in ["web", "second"] {
        wait(one.detach(id)).unwrap();
    }
    wait(one.remove_local("a")).unwrap();
    assert!(!lab.run_on(1, "ip -br link").contains("br-a"));
    wait(one.destroy()).unwrap();
    assert!(!lab.run_on(1, "nft list tables").contains("drover_local"));
}

#[test]
fn unmanaged_link_is_not_modified() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);

    let driver = LocalDriver::Bridge { link: "u0".into(), is_isolated: false, is_masqueraded: true };
    let refused = wait(one.create_local(&LocalNetwork { driver, ..local("a", 1) }));

    assert!(matches!(refused, Err(Error::LinkExists { .. })), "{refused:?}");
    assert!(lab.run_on(1, "ip -br addr show u0").contains("192.0.2.1/24"));
    assert!(wait(one.subnets_in_use()).unwrap().contains(&"192.0.2.0/24".parse().unwrap()));
    wait(one.remove_local("a")).unwrap();
}

#[test]
fn macvlan_containers_are_on_the_link_of_their_host() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let network = LocalNetwork {
        driver: LocalDriver::Macvlan { parent: "u0".into() },
        subnet: "192.0.2.0/24".parse().unwrap(),
        range: "192.0.2.64/26".parse().unwrap(),
        gateway: SWITCH,
        ..local("lan", 1)
    };
    wait(one.create_local(&network)).unwrap();
    let [a, b] = ["a", "b"].map(|id| LocalContainer::new(&one, id, &["lan"], &[]));
    serve(&lab.path("switch"), 80);

    assert_eq!(a.address_on("lan").0, Ipv4Addr::new(192, 0, 2, 64));
    assert_eq!(seen_as(&a.namespace, (SWITCH, 80)), "192.0.2.64");
    assert!(reaches(&lab.path("switch"), b.address_on("lan")) && reaches(&a.namespace, b.address_on("lan")));
}

#[test]
fn attachments_with_an_unreadable_record_are_recovered() {
    let lab = Lab::new(2, 1500);
    let one = lab.open(1);
    wait(one.create_local(&local("own", 7))).unwrap();
    let web = LocalContainer::new(&one, "web", &["own", DEFAULT_NETWORK], &[tcp_port(8080, 80)]);
    drop(one);
    std::fs::write(lab.run_dir(1).join("local/web"), "of a later version\n").unwrap();

    let one = lab.open(1);
    wait(one.restore_locals(vec![local("own", 7)])).unwrap();

    assert_eq!(one.local_attachment("web").unwrap(), web.status);
    assert!(reaches(&lab.host(2), (node(1), 8080)));
    assert!(wait(one.reconcile()).unwrap().differences.is_empty());
}

#[test]
fn network_is_used_once_its_link_appears() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let driver = LocalDriver::Macvlan { parent: "late0".into() };
    let failed = wait(one.restore_locals(vec![LocalNetwork { driver, ..local("lan", 1) }])).unwrap();
    assert!(matches!(failed[..], [(_, Error::UnknownParentLink { .. })]), "{failed:?}");

    lab.run_on(1, "ip link add late0 type veth peer name late1; ip link set late0 up");
    assert!(wait(one.reconcile()).unwrap().failures.is_empty());

    let container = LocalContainer::new(&one, "a", &["lan"], &[]);
    assert_eq!(container.address_on("lan").0, Ipv4Addr::new(172, 20, 1, 2));
}

#[test]
fn interfaces_have_the_requested_names_and_options_also_after_a_repair() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let networks = vec![local("a", 1), local("b", 2)];
    wait(one.restore_locals(networks.clone())).unwrap();
    let namespace = wait(one.attach("c1", &Attachment::default())).unwrap().namespace;
    let options = InterfaceOptions {
        link_local: vec!["169.254.0.7".parse().unwrap(), "fe80::7".parse().unwrap()],
        sysctls: vec![InterfaceSysctl::parse("net.ipv4.conf.IFNAME.arp_ignore=2").unwrap()],
    };
    let named = |network: &str| LocalEndpoint { name: Some("eth0".into()), ..endpoint(network) };
    let mut attachment = attachment_to(&["a"], None, &[]);
    attachment.endpoints.push(LocalEndpoint { options, ..named("b") });
    let assert_options = || {
        let found =
            lab.run_in(&namespace, "ip -br addr show eth0; cat /proc/sys/net/ipv4/conf/eth0/arp_ignore");
        for expected in ["172.20.2.2/24", "169.254.0.7/16", "fe80::7/64", "\n2\n"] {
            assert!(found.contains(expected), "{expected:?} in {found}");
        }
    };

    let status = wait(one.attach_local("c1", &attachment)).unwrap();

    assert_eq!(status.interfaces[0].name, "eth1");
    attachment.endpoints.push(named(DEFAULT_NETWORK));
    let refused = wait(one.attach_local("c1", &attachment));
    assert!(matches!(refused, Err(Error::InterfaceExists { .. })), "{refused:?}");
    assert_options();
    drop(one);
    let one = lab.open(1);
    wait(one.restore_locals(networks)).unwrap();
    lab.run_in(&namespace, "ip link del eth0");
    wait(one.reconcile()).unwrap();
    assert_options();
}
