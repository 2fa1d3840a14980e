//! Probes of the data path between hosts.

use std::net::{IpAddr, Ipv4Addr};

use network::{Ipv4Net, Network, Overlay, PathFault, Transport};

use crate::support::{Lab, differences, node, on_overlay, overlay, wait};

fn ingress(host: usize) -> Overlay {
    let address = |host| Ipv4Addr::new(198, 18, 0, host as u8);
    Overlay {
        node_addresses: vec![Ipv4Net::new(address(host), 32).unwrap()],
        routes: vec!["198.18.0.0/15".parse().unwrap()],
        is_isolated: true,
        ..overlay("ingress", 4096, &[1, 2, 3].map(|host| (address(host), host)))
    }
}

fn open_hosts(lab: &Lab) -> [Network; 3] {
    [1, 2, 3].map(|host| {
        let network = lab.open(host);
        wait(network.apply(&[ingress(host)])).unwrap();
        network
    })
}

fn faults(first: &Network) -> Vec<(IpAddr, PathFault)> {
    wait(first.probe_paths("ingress", &ingress(1).peers[1..])).unwrap()
}

fn drop_on_third_host(lab: &Lab, packets: &str) {
    let chain = "add table ip path; add chain ip path in { type filter hook prerouting priority 0; }";
    lab.run_on(3, &format!("nft '{chain}; add rule ip path in {packets} drop'"));
}

#[test]
fn node_that_gets_no_vxlan_packets_is_unreachable() {
    let lab = Lab::new(3, 1500);
    let hosts = open_hosts(&lab);
    assert_eq!(faults(&hosts[0]), []);

    drop_on_third_host(&lab, "udp dport 4789");

    assert_eq!(faults(&hosts[0]), [(node(3).into(), PathFault::Unreachable)]);
}

#[test]
fn small_mtu_is_found_without_icmp_between_the_hosts() {
    let lab = Lab::new(3, 1500);
    let hosts = open_hosts(&lab);
    drop_on_third_host(&lab, "ip protocol icmp");
    assert_eq!(faults(&hosts[0]), []);

    drop_on_third_host(&lab, "ip length > 1380");

    let overlays = [("ingress".to_owned(), 1450)].into();
    let fault = PathFault::SmallMtu { path_mtu: 1380, overlay_mtu_max: 1330, overlays };
    assert_eq!(faults(&hosts[0]), [(node(3).into(), fault)]);
}

#[test]
fn overlays_and_containers_follow_the_mtu_of_the_path() {
    let lab = Lab::new(3, 1500);
    let hosts = open_hosts(&lab);
    let container = wait(hosts[0].attach("a", &on_overlay("ingress", [10, 0, 1, 5].into()))).unwrap();

    for (limit, path_mtu, mtu) in [(1380, Some(1380), 1330), (1199, None, 1450), (1500, None, 1450)] {
        lab.run_on(3, "nft 'add table ip path; delete table ip path'");
        drop_on_third_host(&lab, &format!("ip length > {limit}"));

        faults(&hosts[0]);
        assert_eq!(hosts[0].path_mtu(), path_mtu);
        wait(hosts[0].apply_over(Transport { tunnel: None, path_mtu }, &[ingress(1)])).unwrap();

        assert!(lab.run_in(&container.namespace, "ip link show eth0").contains(&format!("mtu {mtu} ")));
        assert_eq!((faults(&hosts[0]).is_empty(), hosts[0].path_mtu()), (limit >= 1200, path_mtu));
    }
}

#[test]
fn loss_of_some_packets_is_no_fault() {
    let lab = Lab::new(3, 1500);
    let hosts = open_hosts(&lab);

    drop_on_third_host(&lab, "udp dport 4789 numgen inc mod 1000 < 5");

    assert_eq!(faults(&hosts[0]), []);
}

#[test]
fn path_mtu_that_the_kernel_has_learned_is_no_route() {
    let lab = Lab::new(3, 1500);
    let hosts = open_hosts(&lab);
    lab.run_on(1, "ip link set u0 mtu 1380");
    // Without the measurement of the underlay, the probe inside the overlay is too large.
    drop_on_third_host(&lab, "ip protocol icmp");

    assert_eq!(faults(&hosts[0]).len(), 2);

    let cache = lab.run_in(&lab.run_dir(1).join("overlays/ingress"), "ip route show cache");
    let found = differences(&hosts[0]);
    assert!(cache.contains("198.18.0.3") && !found.contains("route"), "{cache}{found}");
}
