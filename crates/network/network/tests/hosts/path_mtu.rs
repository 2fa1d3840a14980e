//! Overlays on paths that carry less than the links of the hosts.

use std::net::Ipv4Addr;

use network::Overlay;

use crate::support::{Lab, differences, overlay, wait};

fn overlay_of_three_hosts(mtu: Option<u32>) -> Overlay {
    let endpoints = [1, 2, 3].map(|host| (Ipv4Addr::new(10, 0, 1, 10 + host as u8), host));
    Overlay { mtu, ..overlay("net", 4097, &endpoints) }
}

#[test]
fn path_that_silently_drops_large_packets_is_reported_with_the_mtu_that_fits() {
    let lab = Lab::new(3, 9000);
    let one = lab.open(1);
    wait(one.apply(&[overlay_of_three_hosts(None)])).unwrap();
    assert_eq!(differences(&one), "");

    lab.run_on(
        3,
        "nft 'add table ip path; add chain ip path in { type filter hook prerouting priority 0; }; \
                   add rule ip path in ip length > 1380 drop'",
    );

    let found = differences(&one);
    assert!(
        found.starts_with(
            "the MTU is 8950 and should be at most 1330, since the path to 192.0.2.3 carries 1380 bytes"
        ),
        "{found}"
    );
    assert!(found.contains("`--opt com.docker.network.driver.mtu=1330`"), "{found}");
    wait(one.apply(&[overlay_of_three_hosts(Some(1330))])).unwrap();
    assert_eq!(differences(&one), "");
}

#[test]
fn router_with_a_smaller_mtu_is_reported() {
    let lab = Lab::new(3, 1500);
    lab.run_on(
        1,
        "ip route add 192.0.2.3 via 192.0.2.2; sysctl -qw net.ipv4.conf.u0.accept_redirects=0 \
                   net.ipv4.conf.all.accept_redirects=0",
    );
    lab.run_on(2, "sysctl -qw net.ipv4.ip_forward=1; ip route add 192.0.2.3 dev u0 mtu lock 1400");
    let one = lab.open(1);

    wait(one.apply(&[overlay_of_three_hosts(None)])).unwrap();

    let found = differences(&one);
    assert!(found.contains("at most 1350, since the path to 192.0.2.3 carries 1400 bytes"), "{found}");
}

#[test]
fn node_that_answers_no_echo_request_is_not_reported() {
    let lab = Lab::new(3, 1500);
    lab.run_on(2, "sysctl -qw net.ipv4.icmp_echo_ignore_all=1");
    let one = lab.open(1);

    wait(one.apply(&[overlay_of_three_hosts(None)])).unwrap();

    assert_eq!(differences(&one), "");
}
