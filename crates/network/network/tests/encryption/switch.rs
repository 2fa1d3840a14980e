//! Switching to the tunnel and back, and changes while it is in use.

use std::net::{IpAddr, UdpSocket};

use network::tunnel::Phase::{Enforced, Prepared, Sending};

use crate::pair::{HOSTS, Pair, assert_open, has_counted, set_rule};
use crate::support::{Lab, differences, echoes, eventually, inside, wait};

pub fn connection_survives_each_step_of_switching_on_and_off(lab: &Lab) {
    let pair = Pair::new(lab);
    let device_index =
        || lab.run_in(&lab.run_dir(1).join("overlays/net"), "ip -o link show vx0 | cut -d: -f1");
    let (mut connection, index) = (pair.connect(), device_index());
    pair.switch(Prepared);
    eventually("the tunnel works", || pair.passes_probe());

    for phase in [Some(Sending), Some(Enforced), Some(Sending), Some(Prepared), None] {
        for host in HOSTS {
            pair.apply(host, phase);
            assert!(echoes(&mut connection, "between two phases"));
        }

        let is_encrypted = phase >= Some(Sending);
        set_rule(lab, 1, "postrouting", "oifname u0 udp dport 4789 counter");
        assert_open(&mut connection);
        assert_eq!(has_counted(lab, 1), !is_encrypted, "{phase:?}");
        pair.assert_mtu(if is_encrypted { 1390 } else { 1450 });
        assert_eq!(differences(pair.network(1)), "", "{phase:?}");
    }
    assert_eq!(device_index(), index);
    assert!(
        !lab.run_on(1, "ip link").contains("dwg0") && !lab.run_on(1, "nft list tables").contains("tunnel")
    );
}

pub fn connection_survives_the_switch_between_ipv6_addresses(lab: &Lab) {
    let nodes = HOSTS.map(|host| {
        lab.run_on(host, &format!("ip addr add fd00::{host}/64 dev u0 nodad"));
        IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, host as u16])
    });
    let pair = Pair::with_addresses(lab, nodes);
    let mut connection = pair.connect();

    for (phase, mtu) in [(Prepared, 1430), (Sending, 1370), (Enforced, 1370), (Prepared, 1430)] {
        pair.switch(phase);

        eventually("the next path works", || phase == Enforced || pair.passes_probe());
        assert_open(&mut connection);
        pair.assert_mtu(mtu);
    }
}

pub fn connection_survives_new_keys_and_a_new_daemon(lab: &Lab) {
    let mut pair = Pair::new(lab);
    pair.switch(Enforced);
    let mut connection = pair.connect();

    pair.generation = 2;
    pair.switch(Enforced);
    assert_open(&mut connection);
    let status = pair.status(1);
    assert_eq!(Vec::from_iter(status.public_keys.keys().copied()), [2, 3]);

    pair.reopen(1);
    wait(pair.network(1).reconcile()).unwrap();
    assert_open(&mut connection);
    pair.apply(1, Some(Enforced));
    assert_open(&mut connection);
    assert_eq!((pair.status(1), differences(pair.network(1))), (status, String::new()));
}

pub fn probes_fail_while_a_firewall_drops_wireguard_or_the_vxlan_in_it(lab: &Lab) {
    let pair = Pair::new(lab);
    pair.switch(Prepared);
    eventually("the tunnel works", || pair.passes_probe());

    for (rule, reported) in [
        ("udp dport 4790 drop", Some(4790)),
        ("iifname dwg0 drop", Some(4789)),
        ("udp dport 4789 ip saddr != 192.0.2.0/24 drop", None),
        ("udp dport 4790 ip length > 1400 drop", None),
    ] {
        set_rule(lab, 2, "input", rule);

        assert!(!pair.passes_probe(), "{rule}");
        let drops = wait(pair.network(2).firewall_drops()).unwrap();
        assert_eq!(drops.first().map(|drop| drop.port.unwrap().1), reported, "{rule}");
    }
}

pub fn port_in_use_is_reported_and_retried(lab: &Lab) {
    let pair = Pair::new(lab);
    let other_program = inside(&lab.host(1), || UdpSocket::bind("0.0.0.0:4790").unwrap());

    pair.switch(Prepared);

    let failure = pair.status(1).failure.unwrap();
    assert!(failure.contains("4790") && failure.contains("in use"), "{failure}");
    assert_open(&mut pair.connect());
    drop(other_program);
    wait(pair.network(1).reconcile()).unwrap();
    assert_eq!(pair.status(1).failure, None);
    eventually("the tunnel works", || pair.passes_probe());
}

pub fn overlays_in_the_tunnel_adapt_to_the_path(lab: &Lab) {
    let mut pair = Pair::new(lab);
    pair.path_mtu = Some(1380);
    // A veth passes a batch of datagrams on as one packet, which the rule would drop.
    lab.run_on(1, "ip link set u0 gso_max_segs 1");
    set_rule(lab, 2, "prerouting", "iifname u0 ip length > 1380 drop");

    pair.switch(Prepared);
    eventually("packets of full size pass", || pair.passes_probe());
    pair.switch(Enforced);

    pair.assert_mtu(1262);
}
