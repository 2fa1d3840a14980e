//! Reconciliation: changes by others are repaired, while connections go on.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use network::{
    Attachment, LocalAttachment, LocalDriver, LocalEndpoint, LocalNetwork, Network, Overlay, RESOLVER,
    ReconcileResult, Resolver, ResolverSockets, VirtualIp,
};

use crate::local::{attachment_to, local};
use crate::support::{
    DEADLINE, Lab, OPEN, connect, eventually, greeting, inside, is_reachable, on_overlay, overlay,
    overlay_address, reaches, serve, tcp_port, wait,
};

const A: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const B: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 6);
const C: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 7);
const VIRTUAL: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const ISOLATED: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 9);
const JOINED: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 11);

/// TCP waits up to twice the duration of an interruption before it retransmits, and interruptions last longer
/// on a busy machine.
const STALL_MAX: Duration = Duration::from_secs(60);

/// A pseudorandom generator; a failure is reproduced with its seed.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) as usize % bound
    }
}

/// A host with two overlays and containers of every kind, and a second host that they reach.
struct Stage {
    lab: Lab,
    one: Network,
    _two: Network,
    a: PathBuf,
    namespaces: Vec<(String, PathBuf)>,
    resolver: ResolverSockets,
}

fn overlays(own: usize) -> Vec<Overlay> {
    let mut net =
        overlay("net", 4097, &[(A, 1), (B, 2), (C, 1), (JOINED, 1), (Ipv4Addr::new(10, 0, 1, 77), 2)]);
    net.virtual_ips = vec![VirtualIp { address: VIRTUAL, backends: vec![B, C] }];
    let nodes = [1, 2].map(|node| Ipv4Addr::new(198, 18, 0, node));
    let endpoints = [(ISOLATED, 1), (nodes[0], 1), (nodes[1], 2)];
    let mut ingress = overlay("ingress", 4096, &endpoints);
    ingress.node_addresses = vec![format!("{}/32", nodes[own - 1]).parse().unwrap()];
    ingress.routes = vec!["198.18.0.0/15".parse().unwrap()];
    ingress.is_isolated = true;
    vec![ingress, net]
}

impl Stage {
    fn new() -> Stage {
        let lab = Lab::new(2, 1500);
        let (one, two) = (lab.open(1), lab.open(2));
        wait(one.apply(&overlays(1))).unwrap();
        wait(two.apply(&overlays(2))).unwrap();
        let full = Attachment {
            overlays: vec![overlay_address("net", A)],
            egress: true,
            host_ports: vec![tcp_port(8080, 80)],
        };
        let a = wait(one.attach("a", &full)).unwrap().namespace;
        let b = wait(two.attach("b", &on_overlay("net", B))).unwrap().namespace;
        let c = wait(one.attach("c", &on_overlay("net", C))).unwrap().namespace;
        let isolated = Attachment { egress: true, ..on_overlay("ingress", ISOLATED) };
        let isolated = wait(one.attach("isolated", &isolated)).unwrap().namespace;
        let open = Attachment { egress: true, host_ports: vec![tcp_port(9090, 80)], ..Attachment::default() };
        let open = wait(one.attach_on(OPEN, "open", &open)).unwrap().namespace;
        let macvlan = LocalNetwork {
            driver: LocalDriver::Macvlan { parent: "u0".into() },
            subnet: "192.0.2.0/24".parse().unwrap(),
            range: "192.0.2.64/26".parse().unwrap(),
            gateway: Ipv4Addr::new(192, 0, 2, 254),
            ..local("lan", 1)
        };
        let local_containers = [(local("made", 1), "bridged"), (macvlan, "beside")].map(|(network, id)| {
            wait(one.create_local(&network)).unwrap();
            let namespace = wait(one.attach(id, &Attachment::default())).unwrap().namespace;
            let ports = if id == "bridged" { vec![tcp_port(7070, 80)] } else { Vec::new() };
            wait(one.attach_local(id, &attachment_to(&[&network.id], Some(&network.id), &ports))).unwrap();
            serve(&namespace, 80);
            (id, namespace)
        });
        let joined = wait(one.attach("joined", &Attachment::default())).unwrap().namespace;
        let endpoint =
            LocalEndpoint { network: "net".into(), address: Some(JOINED), ..LocalEndpoint::default() };
        let local_attachment = LocalAttachment { endpoints: vec![endpoint], ..LocalAttachment::default() };
        wait(one.attach_local("joined", &local_attachment)).unwrap();
        serve(&joined, 80);
        let resolver = wait(one.open_resolver("a", &Resolver::default(), None)).unwrap();
        for served in [&a, &b, &c, &isolated, &open] {
            serve(served, 80);
        }
        let overlay_path = |id: &str| lab.run_dir(1).join("overlays").join(id);
        let namespaces = [
            ("host", lab.host(1)),
            ("net", overlay_path("net")),
            ("ingress", overlay_path("ingress")),
            ("a", a.clone()),
            ("c", c),
            ("isolated", isolated),
            ("open", open),
            ("joined", joined),
        ];
        let namespaces = namespaces.into_iter().chain(local_containers);
        let namespaces = namespaces.map(|(name, path)| (name.to_owned(), path)).collect();
        let stage = Stage { lab, one, _two: two, a, namespaces, resolver };
        let first = wait(stage.one.reconcile()).unwrap();
        assert!(is_nothing(&first), "{first:#?}");
        stage
    }

    /// Uses everything that was changed.
    fn assert_usable(&self) {
        for name in ["a", "c"] {
            assert!((0..10).all(|_| reaches(self.path(name), (VIRTUAL, 80))), "{name}");
        }
        for port in [8080, 9090, 7070] {
            assert!(reaches(&self.lab.host(2), ([192, 0, 2, 1], port)), "{port}");
        }
        assert!(reaches(self.path("c"), (JOINED, 80)));
        assert!(reaches(self.path("joined"), (B, 80)));
        assert!(!is_reachable(self.path("isolated"), (C, 80)));
        inside(&self.a, || {
            let client = UdpSocket::bind("127.0.0.1:0").unwrap();
            client.send_to(b"name?", (RESOLVER, 53)).unwrap();
        });
        let mut question = [0; 8];
        eventually("the query arrives", || self.resolver.udp.recv(&mut question).is_ok());
    }

    fn path(&self, name: &str) -> &Path {
        &self.namespaces.iter().find(|(found, _)| found == name).unwrap().1
    }

    /// Runs a command that may fail, as its target may be missing.
    fn damage(&self, name: &str, command: &str) {
        let net = format!("--net={}", self.path(name).display());
        let mut nsenter = Command::new("nsenter");
        nsenter.args([&net, "sh", "-c", command]).stderr(std::process::Stdio::null());
        nsenter.status().unwrap();
    }

    /// Returns everything visible of the networks, without values that vary.
    fn picture(&self) -> Vec<String> {
        self.namespaces.iter().flat_map(|(name, _)| self.picture_of(name)).collect()
    }

    fn picture_of(&self, name: &str) -> Vec<String> {
        // `bridge` looks up the index of a port's peer in the wrong namespace, and may print any link's name
        // after the `@`.
        let tidy = r"sed -E 's/^[0-9]+: //; s/dv[0-9a-f]{8}/dv/g; s/@[^: ]+:/:/; s/ (state|linkdown|qlen|link-netnsid)( [A-Z0-9]+)?//g; s/link-netns [^ ]+//'";
        let command = format!(
            "ip -o link | grep -v '^[0-9]*: u0' | sed -E 's/NO-CARRIER,//; s/,LOWER_UP//; s/M-DOWN,?//; s/,?M-DOWN//; s/(: (dv|vx).*)link.ether.*/\\1/' | {tidy} | sort;
             ip -4 -o addr | {tidy} | sort; ip -4 route | sed 's/ linkdown//' | {tidy} | sort;
             bridge -d link | sed -E 's/state [a-z]+ //; s/<[^>]*>//' | {tidy} | sort;
             bridge fdb | grep -v dv | grep -E ' dst | static' | sort; ip -4 neigh show nud permanent | sort;
             ip -d link show vx0 2>/dev/null | grep -o -E 'vxlan id [0-9]+|nolearning|proxy' || true;
             cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/route_localnet;
             for t in drover drover_local drover_balance; do nft list table ip $t 2>/dev/null; done | tr ' ,\t' '\n\n\n' | sort | tr '\n' ' '"
        );
        let seen = self.lab.run_in(self.path(name), &command);
        seen.lines().map(|line| format!("{name}: {line}")).collect()
    }
}

/// Asserts that two pictures are equal, and names the lines that differ.
#[track_caller]
fn assert_same(before: &[String], after: &[String], context: &str) {
    let missing_from = |lines: &[String], others: &[String]| {
        let mut left = lines.to_vec();
        for other in others {
            if let Some(position) = left.iter().position(|line| line == other) {
                left.remove(position);
            }
        }
        left
    };
    let (removed, added) = (missing_from(before, after), missing_from(after, before));
    assert!(removed.is_empty() && added.is_empty(), "{context}: lost {removed:#?}, gained {added:#?}");
}

fn is_nothing(result: &ReconcileResult) -> bool {
    result.differences.is_empty() && result.failures.is_empty()
}

fn lines(result: &ReconcileResult) -> Vec<String> {
    result.differences.iter().map(|(subject, difference)| format!("{subject}: {difference}")).collect()
}

/// The changes to repair: where, and the command.
const HARMS: &[(&str, &str)] = &[
    ("net", "ip link del vx0"),
    ("net", "ip link del br0"),
    ("net", "ip link set br0 down"),
    ("net", "ip link set vx0 down"),
    ("net", "ip link set vx0 nomaster"),
    ("net", "ip link set br0 mtu 1000"),
    ("net", "ip link set vx0 mtu 900"),
    ("net", "ip link set br0 address 02:00:00:00:00:01"),
    ("net", "ip link set vx0 type vxlan id 4097 learning"),
    ("net", "ip link set lo down"),
    ("net", "bridge link set dev vx0 learning on"),
    ("net", "bridge fdb del 02:42:0a:00:01:06 dev vx0 self"),
    ("net", "bridge fdb del 02:42:0a:00:01:06 dev vx0 master"),
    ("net", "bridge fdb replace 02:42:0a:00:01:06 dev vx0 dst 192.0.2.77"),
    ("net", "bridge fdb replace 02:42:0a:00:01:06 dev vx0 dst 192.0.2.2 port 9999"),
    ("net", "bridge fdb add 02:42:0a:00:01:63 dev vx0 dst 192.0.2.3"),
    ("net", "bridge fdb add 02:42:0a:00:01:64 dev vx0 master static"),
    ("net", "bridge fdb append 00:00:00:00:00:00 dev vx0 dst 192.0.2.9"),
    ("net", "ip neigh del 10.0.1.6 dev vx0"),
    ("net", "ip neigh flush dev vx0 nud permanent"),
    ("net", "ip neigh replace 10.0.1.6 lladdr 02:00:00:00:00:02 dev vx0 nud permanent"),
    ("net", "ip neigh replace 10.0.1.99 lladdr 02:00:00:00:00:03 dev vx0 nud permanent"),
    ("net", "ip route del 10.0.1.0/24"),
    ("net", "ip route replace 10.0.1.0/24 dev lo"),
    ("net", "ip route replace blackhole 10.0.1.0/24"),
    ("net", "ip route add 10.9.0.0/16 dev br0"),
    ("net", "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do ip link set $d nomaster; done"),
    ("net", "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do ip link set $d down mtu 800; done"),
    (
        "net",
        "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do bridge link set dev $d isolated on; done",
    ),
    ("net", "ip -br link | grep -o '^dv[0-9a-f]*' | head -1 | while read d; do ip link del $d; done"),
    ("ingress", "ip addr del 198.18.0.1/32 dev br0"),
    ("ingress", "ip addr add 198.18.9.9/32 dev br0"),
    ("ingress", "ip addr add 198.19.9.9/24 dev br0"),
    ("ingress", "ip link del vx0"),
    ("ingress", "bridge fdb del 02:42:c6:12:00:02 dev vx0 self master"),
    ("ingress", "ip neigh del 198.18.0.2 dev vx0"),
    (
        "ingress",
        "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do bridge link set dev $d isolated off; done",
    ),
    ("ingress", "ip link del br0; ip link del vx0"),
    ("host", "ip link del drover0"),
    ("host", "ip link del drover1"),
    ("host", "ip link set drover0 down"),
    ("host", "ip link set drover1 mtu 1300 address 02:00:00:00:00:04"),
    ("host", "ip addr flush dev drover0"),
    ("host", "ip route del 172.31.0.0/16"),
    ("host", "ip route replace 172.17.0.0/16 via 192.0.2.254"),
    ("host", "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do ip link set $d nomaster; done"),
    ("host", "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do ip link set $d down; done"),
    ("host", "ip -br link | grep -o '^dv[0-9a-f]*' | head -1 | while read d; do ip link del $d; done"),
    (
        "host",
        "ip -br link | grep -o '^dv[0-9a-f]*' | while read d; do bridge link set dev $d isolated off hairpin off; done",
    ),
    ("host", "echo 0 > /proc/sys/net/ipv4/ip_forward"),
    ("host", "echo 0 > /proc/sys/net/ipv4/conf/drover1/route_localnet"),
    ("host", "nft delete table ip drover"),
    ("host", "nft flush chain ip drover forward"),
    ("host", "nft flush ruleset"),
    ("host", "nft flush map ip drover ports"),
    ("host", "nft add element ip drover ports '{ tcp . 9999 : 192.0.2.9 . 80 }'"),
    ("host", "nft delete element ip drover ports '{ tcp . 8080 }'"),
    ("host", "nft add rule ip drover forward drop"),
    ("host", "nft insert rule ip drover postrouting accept"),
    ("host", "nft add chain ip drover mine"),
    ("host", "nft 'add chain ip drover forward { type filter hook forward priority 0; policy drop; }'"),
    ("host", "nft 'add table ip drover { flags dormant; }'"),
    (
        "host",
        "nft replace rule ip drover guard handle $(nft -a list chain ip drover guard | sed -n 's/.*handle //p' | tail -1) accept",
    ),
    ("host", "ip link del br-made"),
    ("host", "ip link set br-made down"),
    ("host", "ip link set br-made mtu 1300 address 02:00:00:00:00:06"),
    ("host", "ip addr flush dev br-made"),
    ("host", "ip route del 172.20.1.0/24"),
    ("host", "echo 0 > /proc/sys/net/ipv4/conf/br-made/route_localnet"),
    ("host", "nft delete table ip drover_local"),
    ("host", "nft flush map ip drover_local ports"),
    ("host", "nft flush chain ip drover_local forward"),
    ("bridged", "ip link del eth0"),
    ("bridged", "ip link set eth0 down"),
    ("bridged", "ip addr flush dev eth0"),
    ("bridged", "ip route del default"),
    ("beside", "ip link del eth0"),
    ("beside", "ip link set eth0 mtu 700"),
    ("beside", "ip route del default"),
    ("a", "ip link del eth0"),
    ("a", "ip link del eth1"),
    ("a", "ip link set eth0 down"),
    ("a", "ip addr flush dev eth0"),
    ("a", "ip route del default"),
    ("a", "ip route del 10.0.1.0/24"),
    ("a", "ip link set eth1 mtu 700"),
    ("a", "ip link set eth0 address 02:00:00:00:00:05"),
    ("a", "ip link set lo down"),
    ("c", "nft delete table ip drover_balance"),
    ("a", "nft delete table ip drover_names"),
    ("a", "nft flush ruleset"),
    ("c", "nft flush map ip drover_balance backends"),
    ("a", "nft flush chain ip drover_names questions"),
    ("c", "nft delete element ip drover_balance counts '{ 10.0.1.2 }'"),
    ("c", "nft add element ip drover_balance virtual '{ 10.0.1.50 }'"),
    ("c", "nft flush chain ip drover_balance balance"),
    ("c", "nft add rule ip drover_balance balance drop"),
    ("c", "ip link del eth0"),
    (
        "c",
        "ip addr del 10.0.1.7/24 dev eth0; ip addr add 10.0.1.8/24 dev eth0; ip addr del 10.0.1.8/24 dev eth0",
    ),
    ("isolated", "ip route del 198.18.0.0/15"),
    ("isolated", "ip link del eth0"),
    ("isolated", "ip link set eth1 down"),
    ("open", "ip link del eth0"),
    ("open", "ip addr flush dev eth0"),
    ("joined", "ip link del eth0"),
    ("joined", "ip link set eth0 down"),
    ("joined", "ip addr flush dev eth0"),
    ("joined", "ip route del 10.0.1.0/24"),
    ("joined", "ip link set eth0 mtu 700 address 02:00:00:00:00:08"),
];

#[test]
fn every_drift_is_detected_and_repaired_in_one_pass() {
    let stage = Stage::new();
    let expected = stage.picture();
    let mut longest = (Duration::ZERO, "");

    for (namespace, command) in HARMS {
        stage.damage(namespace, command);
        let is_in_namespace = |line: &&String| line.starts_with(&format!("{namespace}: "));
        let expected: Vec<_> = expected.iter().filter(is_in_namespace).cloned().collect();
        let start = Instant::now();
        let result = wait(stage.one.reconcile()).unwrap();
        longest = longest.max((start.elapsed(), *command));

        assert!(result.failures.is_empty(), "{namespace}: {command}: {:?}", result.failures);
        assert!(!result.differences.is_empty(), "{namespace}: {command} was not noticed");
        assert_same(
            &expected,
            &stage.picture_of(namespace),
            &format!("{namespace}: {command}, repaired {:#?}", lines(&result)),
        );
        let again = wait(stage.one.reconcile()).unwrap();
        assert!(is_nothing(&again), "{namespace}: {command}: {again:?}");
    }
    assert_same(&expected, &stage.picture(), "after all repairs");
    stage.assert_usable();
    eprintln!("the longest repair took {longest:?}");
}

#[test]
fn random_drift_is_repaired_and_a_transfer_continues() {
    let seed =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos() as u64 | 1;
    eprintln!("seed {seed}");
    let mut rng = Dice(seed);
    let stage = Stage::new();
    let expected = stage.picture();
    let mut stream = connect(&stage.a, (B, 80), DEADLINE).unwrap();
    greeting(&mut stream);
    stream.set_read_timeout(Some(STALL_MAX)).unwrap();
    stream.set_write_timeout(Some(STALL_MAX)).unwrap();
    let (echo_count, is_stopped) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let transfer = {
        let (echo_count, is_stopped) = (echo_count.clone(), is_stopped.clone());
        std::thread::spawn(move || {
            let (data, mut received) = (vec![7; 20_000], vec![0; 20_000]);
            while !is_stopped.load(Ordering::Relaxed) {
                stream.write_all(&data).unwrap();
                stream.read_exact(&mut received).unwrap();
                assert_eq!(data, received);
                echo_count.fetch_add(1, Ordering::Relaxed);
            }
        })
    };

    for round in 0..15 {
        let commands: Vec<_> = (0..8).map(|_| HARMS[rng.below(HARMS.len())]).collect();
        commands.iter().for_each(|(namespace, command)| stage.damage(namespace, command));
        let result = wait(stage.one.reconcile()).unwrap();

        assert!(
            result.failures.is_empty(),
            "seed {seed} round {round}: {commands:#?}: {:?}",
            result.failures
        );
        let again = wait(stage.one.reconcile()).unwrap();
        assert!(is_nothing(&again), "seed {seed} round {round}: {commands:#?}: {again:?}");
        let before = echo_count.load(Ordering::Relaxed);
        let end = Instant::now() + STALL_MAX;
        while echo_count.load(Ordering::Relaxed) <= before + 2 {
            assert!(Instant::now() < end, "the transfer ended: seed {seed} round {round}: {commands:#?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    assert_same(&expected, &stage.picture(), &format!("seed {seed}"));

    is_stopped.store(true, Ordering::Relaxed);
    transfer.join().unwrap();
    stage.assert_usable();
}
