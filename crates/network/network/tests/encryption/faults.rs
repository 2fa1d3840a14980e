//! Damage to the tunnel, packets that do not belong into it, and reboots.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;

use network::tunnel::Phase::{Enforced, Sending};
use network::tunnel::{Peer, Settings};

use crate::pair::{Pair, assert_open, container_address, has_counted, set_rule, tunnel_address};
use crate::support::{Lab, differences, eventually, inside, is_reachable, node, serve, wait};

/// Sends a datagram to the port of VXLAN, unless the sender's own rules refuse it.
fn send(namespace: &Path, to: Ipv4Addr) {
    let _ = inside(namespace, move || UdpSocket::bind("0.0.0.0:0").unwrap().send_to(b"marker", (to, 4789)));
}

pub fn damaged_tunnel_leaks_nothing_and_is_repaired(lab: &Lab) {
    let pair = Pair::new(lab);
    pair.switch(Enforced);
    let mut connection = pair.connect();
    set_rule(lab, 1, "postrouting", "oifname u0 udp dport 4789 counter");

    for damage in [
        "ip route del 198.19.0.0/16",
        "ip link set dwg0 down",
        "ip link set dwg0 mtu 1300",
        "ip addr flush dev dwg0",
        "nft delete table inet drover_tunnel",
        "ip route del 198.19.0.0/16; nft delete table inet drover_tunnel",
        "ip route del blackhole 198.19.0.0/16 table local",
        "ip route add default via 192.0.2.254 table 7; ip rule add to 198.18.0.0/15 lookup 7; nft delete table inet drover_tunnel",
        "ip route del 198.19.0.0/16 dev dwg0 table local; nft delete table inet drover_tunnel",
        "ip xfrm policy flush",
        "echo 0 > /proc/sys/net/ipv4/conf/dwg0/disable_policy",
        "ip link del dwg0",
    ] {
        lab.run_on(1, damage);
        send(&pair.container(1), container_address(2));

        assert!(!wait(pair.network(1).reconcile()).unwrap().differences.is_empty(), "{damage}");
        eventually(damage, || {
            wait(pair.network(1).reconcile()).unwrap();
            differences(pair.network(1)).is_empty()
        });
        assert_open(&mut connection);
        assert!(!has_counted(lab, 1), "{damage}");
    }
}

pub fn only_vxlan_of_peers_passes(lab: &Lab) {
    let pair = Pair::new(lab);
    pair.switch(Enforced);
    set_rule(lab, 2, "input", "udp dport 4789 udp length 14 counter");
    eventually("a node reaches the port", || {
        send(&lab.host(1), tunnel_address(2));
        has_counted(lab, 2)
    });
    let _connection = pair.connect();
    set_rule(lab, 2, "input", "udp dport 4789 udp length 14 counter");
    serve(&lab.host(2), 22);

    for namespace in [pair.container(1), pair.container(2), lab.path("switch")] {
        send(&namespace, tunnel_address(2));
        send(&namespace, node(2));
    }
    assert!(!is_reachable(&lab.host(1), (tunnel_address(2), 22)));
    assert!(!has_counted(lab, 2));

    pair.apply_settings(2, Some(Settings { peers: [].into(), ..pair.settings(2, Enforced) }));
    set_rule(lab, 2, "input", "udp dport 4789 counter");
    assert!(!is_reachable(&pair.container(1), (container_address(2), 80)), "removed node");
    pair.apply(1, None);
    pair.apply(2, Some(Enforced));
    assert!(!is_reachable(&pair.container(1), (container_address(2), 80)), "node without encryption");
    assert!(!has_counted(lab, 2));
}

pub fn clear_text_is_dropped_without_nftables(lab: &Lab) {
    let pair = Pair::new(lab);
    pair.switch(Enforced);
    let mut connection = pair.connect();
    lab.run_on(2, "nft flush ruleset; ip addr add fd00::2/64 dev u0 nodad");
    lab.run_on(2, "for link in all u0; do echo 0 > /proc/sys/net/ipv4/conf/$link/rp_filter; done");
    let outsider = lab.path("switch");
    lab.run_in(&outsider, "ip addr add fd00::fe/64 dev sw nodad; ip addr add 198.19.0.1/32 dev sw");
    lab.run_in(&outsider, &format!("ip route add 198.19.0.2 via {}", node(2)));
    lab.run_in(&outsider, "echo 2 > /proc/sys/net/ipv4/conf/sw/arp_announce");
    let blocked = || lab.run_on(2, "awk '/XfrmInPolBlock/ { print $2 }' /proc/net/xfrm_stat");

    for (count, (from, to)) in (1..).zip([
        ("192.0.2.254:0", (IpAddr::from(node(2)), 4789)),
        ("198.19.0.1:0", (tunnel_address(2).into(), 4789)),
        ("198.19.0.1:4789", (tunnel_address(2).into(), 7)),
        ("[fd00::fe]:0", ("fd00::2".parse().unwrap(), 4789)),
    ]) {
        inside(&outsider, move || UdpSocket::bind(from).unwrap().send_to(b"marker", to).unwrap());

        eventually(from, || blocked().trim().parse() == Ok(count));
        assert_open(&mut connection);
    }
}

pub fn policies_of_the_host_are_kept(lab: &Lab) {
    let pair = Pair::new(lab);
    lab.run_on(1, "ip xfrm policy add src 203.0.113.0/24 dst 0.0.0.0/0 dir in tmpl proto esp");
    // This selector is that of the tunnel, which then does without its policies.
    lab.run_on(2, "ip xfrm policy add src 0.0.0.0/0 dst 0.0.0.0/0 proto udp dport 4789 dir in");
    let policies = || [1, 2].map(|host| lab.run_on(host, "ip xfrm policy"));
    let before = policies();

    pair.switch(Enforced);
    assert_open(&mut pair.connect());
    assert_eq!(differences(pair.network(2)), "");
    assert_ne!(policies(), before);

    pair.switch(Sending);
    assert_eq!(policies(), before);
}

pub fn phase_and_keys_survive_a_reboot_but_not_leaving(lab: &Lab) {
    let mut pair = Pair::new(lab);
    pair.switch(Enforced);
    let (status, current) = (pair.status(1), pair.settings(1, Enforced));
    let has_tunnel = || {
        lab.run_on(1, "ip link; nft list tables; ip xfrm policy")
            .split([' ', ':', '\n'])
            .any(|word| ["dwg0", "drover_tunnel", "block"].contains(&word))
    };

    wait(pair.network(1).destroy()).unwrap();
    assert!(!has_tunnel());
    pair.reopen(1);

    let is_outdated = |settings: Option<Settings>| {
        wait(pair.network(1).with_tunnel(move |tunnel| tunnel.is_ahead_of(settings.as_ref()))).unwrap()
    };
    assert!(is_outdated(None) && is_outdated(Some(pair.settings(1, Sending))));
    assert!(is_outdated(Some(Settings { next_key_generation: None, ..current.clone() })));
    assert!(!is_outdated(Some(current)));
    pair.apply(1, Some(Enforced));
    assert!(has_tunnel() && pair.status(1) == status);

    wait(pair.network(1).leave_cluster()).unwrap();
    assert!(!has_tunnel() && !lab.config(1).tunnel.directory.exists());
}

pub fn thousands_of_peers_are_configured(lab: &Lab) {
    const ABSENT: u16 = 2000;
    let pair = Pair::new(lab);
    pair.switch(Enforced);
    let mut connection = pair.connect();
    let mut settings = pair.settings(1, Enforced);
    for [high, low] in (3..3 + ABSENT).map(u16::to_be_bytes) {
        let mut key = [7; 32];
        key[..2].copy_from_slice(&[high, low]);
        settings
            .peers
            .insert([198, 19, high, low].into(), Peer { node: node(254).into(), public_key: Some(key) });
    }

    pair.apply_settings(1, Some(settings));

    assert_open(&mut connection);
    assert_eq!(differences(pair.network(1)), "");
    let silent =
        wait(pair.network(1).with_tunnel(|tunnel| tunnel.peers_without_handshake().unwrap())).unwrap();
    assert_eq!(silent.len(), usize::from(ABSENT));
}
