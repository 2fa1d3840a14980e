//! Container traffic beside the host's own firewall and forwarding policy.

use std::net::Ipv4Addr;

use network::Settings;

use crate::local::local;
use crate::support::{Lab, differences, is_reachable, node, reaches, run, serve, tcp_port, wait};

/// Another host, on a link of the first one that no container uses.
const FAR: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 3);

/// Creates three hosts; the second reaches the third only through the first, if that forwards.
fn lab_with_a_far_host(forwards: u8) -> Lab {
    let lab = Lab::new(3, 1500);
    let remote_host = lab.host(3);
    lab.run_on(1, &format!("echo {forwards} > /proc/sys/net/ipv4/ip_forward"));
    lab.run_on(1, &format!("ip link add f0 type veth peer name f0 netns {}", remote_host.display()));
    lab.run_on(1, "ip addr add 198.51.100.1/24 dev f0; ip link set f0 up");
    lab.run_on(
        3,
        &format!(
            "ip addr add {FAR}/24 dev f0; ip link set f0 up; ip route add {}/32 via 198.51.100.1",
            node(2)
        ),
    );
    lab.run_on(2, &format!("ip route add 198.51.100.0/24 via {}", node(1)));
    serve(&remote_host, 80);
    lab
}

#[test]
fn containers_pass_a_firewall_that_drops_unmatched_packets() {
    for rules in [
        "iptables -P FORWARD DROP",
        "iptables -A FORWARD -p icmp -j ACCEPT; iptables -N last; iptables -A FORWARD -j last; iptables -A last -j REJECT",
        "nft 'add table inet own; add chain inet own pass { type filter hook forward priority 0; policy drop; }'",
        "nft 'add table ip own; add chain ip own pass { type filter hook forward priority 10; }; \
         add rule ip own pass ct state established accept; add rule ip own pass counter reject'",
        // As ufw arranges its chains: the policy drops what they have not decided.
        "iptables -P FORWARD DROP; for step in before after reject track; do iptables -N ufw-$step-forward; \
         iptables -A FORWARD -j ufw-$step-forward; done; iptables -N ufw-user-forward; \
         iptables -A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; \
         iptables -A ufw-before-forward -j ufw-user-forward",
        // As firewalld does: the chain of the default zone rejects, and several rules lead to it.
        "nft 'add table inet firewalld; add chain inet firewalld zones; add chain inet firewalld public; \
         add chain inet firewalld pass { type filter hook forward priority 10; }; \
         add rule inet firewalld pass ct state established,related accept; \
         add rule inet firewalld pass ct status dnat accept; add rule inet firewalld pass jump zones; \
         add rule inet firewalld pass reject; add rule inet firewalld zones iifname u0 goto public; \
         add rule inet firewalld zones goto public; add rule inet firewalld public reject'",
    ] {
        for filter_frames in [0, 1] {
            let lab = lab_with_a_far_host(1);
            lab.filter_frames(1, filter_frames);
            lab.run_on(1, rules);
            let one = lab.open(1);
            let [web, client] = ["web", "client"].map(|name| {
                let ports = if name == "web" { vec![tcp_port(8080, 80)] } else { Vec::new() };
                run(&one, name, &ports)
            });
            serve(&web.namespace, 80);
            serve(&lab.host(2), 81);

            assert!(reaches(&lab.host(2), (node(1), 8080)), "{rules}: a published port");
            assert!(reaches(&client.namespace, (node(2), 81)), "{rules}: egress");
            assert!(
                reaches(&client.namespace, (web.bridge_address.unwrap(), 80)),
                "{rules}: another container"
            );
            assert!(!is_reachable(&lab.host(2), (FAR, 80)), "{rules}: others are dropped as before");
            assert_eq!(differences(&one), "", "{rules}");
        }
    }
}

#[test]
fn administrator_firewall_rules_still_apply_to_containers() {
    for rules in [
        "iptables -P FORWARD DROP; iptables -A FORWARD -p tcp --dport 82 -j DROP",
        "iptables -P FORWARD DROP; iptables -A FORWARD -i drover1 -p tcp --dport 82 -j DROP",
        "iptables -N own; iptables -A FORWARD -j own; iptables -A own -p tcp --dport 82 -j DROP; iptables -A own -j DROP",
    ] {
        let lab = Lab::new(2, 1500);
        for port in [81, 82] {
            serve(&lab.host(2), port);
        }
        lab.run_on(1, rules);
        let one = lab.open(1);
        let client = run(&one, "client", &[]);

        assert!(reaches(&client.namespace, (node(2), 81)), "{rules}");
        assert!(!is_reachable(&client.namespace, (node(2), 82)), "{rules}");
    }
}

#[test]
fn firewall_added_later_is_reported_and_gets_accept_rules() {
    let lab = Lab::new(2, 1500);
    serve(&lab.host(2), 81);
    let one = lab.open(1);
    wait(one.create_local(&local("own", 7))).unwrap();
    let client = run(&one, "client", &[]);

    lab.run_on(1, "iptables -P FORWARD DROP");
    let differences_found = differences(&one);
    let result = wait(one.reconcile()).unwrap();

    assert!(
        differences_found
            .contains("from drover1 in the chain FORWARD of the nftables table ip filter is dropped"),
        "{differences_found}"
    );
    assert!(
        differences_found.contains("`nft insert rule ip filter FORWARD iifname br-own accept`"),
        "{differences_found}"
    );
    assert!(result.failures.is_empty(), "{result:?}");
    assert!(reaches(&client.namespace, (node(2), 81)));
    assert_eq!(differences(&one), "");
    // The rules are visible in iptables.
    let rules = || lab.run_on(1, "iptables -S FORWARD");
    assert!(
        rules().contains("-A FORWARD -i drover1") && rules().contains("-A FORWARD -o br-own"),
        "{}",
        rules()
    );
    wait(one.remove_local("own")).unwrap();
    assert!(!rules().contains("br-own"), "{}", rules());
    wait(one.destroy()).unwrap();
    assert_eq!(rules().trim(), "-P FORWARD DROP");
}

#[test]
fn blocking_firewall_is_reported_with_the_remedy() {
    let lab = Lab::new(2, 1500);
    serve(&lab.host(2), 81);
    let one = lab.open(1);
    let client = run(&one, "client", &[]);
    assert_eq!(differences(&one), "");

    for rules in [
        "iptables-legacy -P FORWARD DROP",
        "iptables-legacy -N last; iptables-legacy -A last -p icmp -j ACCEPT; iptables-legacy -A last -j REJECT;
         iptables-legacy -A FORWARD -i lo -j ACCEPT; iptables-legacy -A FORWARD -j last",
        // Rules that count packets have no target.
        "iptables-legacy -N count; for rule in $(seq 40); do iptables-legacy -A count; done; \
         iptables-legacy -A FORWARD -j count; iptables-legacy -P FORWARD DROP",
    ] {
        lab.run_on(1, rules);
        let differences_found = differences(&one);
        assert!(!is_reachable(&client.namespace, (node(2), 81)));
        assert_eq!(differences_found.lines().count(), 4, "both directions of each bridge: {differences_found}");
        for command in differences_found.split('`').filter(|part| part.starts_with("iptables-legacy -I")) {
            lab.run_on(1, command);
        }

        assert!(reaches(&client.namespace, (node(2), 81)), "{differences_found}");
        assert_eq!(differences(&one), "");
        lab.run_on(1, "iptables-legacy -F; iptables-legacy -X; iptables-legacy -P FORWARD ACCEPT");
    }
}

#[test]
fn host_is_no_router_unless_it_was_one() {
    for forwards in [0, 1] {
        let lab = lab_with_a_far_host(forwards);
        for _ in ["at first", "after a restart"] {
            let one = lab.open(1);

            match forwards {
                0 => assert!(!is_reachable(&lab.host(2), (FAR, 80))),
                _ => assert!(reaches(&lab.host(2), (FAR, 80))),
            }
            let client = run(&one, "client", &[]);
            assert!(reaches(&client.namespace, (FAR, 80)), "containers get out");
        }
    }
}

#[test]
fn forwarding_ends_with_the_networks_unless_other_software_relies_on_it() {
    for (other_software, expected) in [("true", "0"), ("ip link add virbr0 type bridge", "1")] {
        let lab = lab_with_a_far_host(0);
        let one = lab.open(1);
        lab.run_on(1, other_software);

        wait(one.destroy()).unwrap();

        assert_eq!(lab.run_on(1, "cat /proc/sys/net/ipv4/ip_forward").trim(), expected);
    }
}

#[test]
fn host_is_a_router_only_while_configured_as_one() {
    let lab = lab_with_a_far_host(0);

    drop(lab.open_with(1, Settings { ip_forward_no_drop: true, ..Settings::default() }));
    assert!(reaches(&lab.host(2), (FAR, 80)));

    drop(lab.open(1));
    assert!(!is_reachable(&lab.host(2), (FAR, 80)));
}
