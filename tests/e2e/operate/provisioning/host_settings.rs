//! Servers as providers deliver them: with a firewall, with only IPv6, or with a key of their own.

use std::process::Command;

use super::{Setup, WORKSTATION, servers_are_empty_and_isolated};
use crate::support::{CommandOutput, tests_dir};

const CREATE: &str = "drover cluster create --yes --dispatcher-heartbeat 5s --acme-directory none prod";

#[test]
fn servers_with_firewalld_and_iptables_become_ready() {
    let setup = Setup::start();
    servers_are_empty_and_isolated(&setup);
    for host in ["m1", "m2"] {
        let mut start = Command::new(tests_dir().join("empty-hosts/firewalld.sh"));
        CommandOutput::run(start.args([setup.lab.name(), host])).success();
    }
    // An interrupted command may have left it.
    setup.ssh("m2", "firewall-cmd --permanent --new-zone=drover-bridges").success();

    setup.sh(&format!("{CREATE} root@m1 root@m2")).prints(&["Cluster prod is ready"]);

    containers_reach_the_outside_but_not_the_ports_of_their_host(&setup);
    missing_rules_are_named_before_any_change(&setup);
    repetition_ends_with_the_problems(&setup);
}

fn containers_reach_the_outside_but_not_the_ports_of_their_host(setup: &Setup) {
    let (outside, host) = (setup.lab.address(WORKSTATION), setup.lab.address("m1"));
    let serve = "mkdir -p /tmp/www; echo hello >/tmp/www/index.html; /root/busybox httpd -p 8000 -h /tmp/www";
    setup.sh("ssh root@m1 'cat >/root/busybox; chmod +x /root/busybox' <$(command -v busybox)").success();
    setup.ssh("m1", serve).success();
    setup.sh("echo hello >index.html; busybox httpd -p 8000").success();
    let get = |name: &str, address: &dyn std::fmt::Display| {
        let job = "--mode replicated-job --restart-condition none --constraint node.hostname==m1";
        setup.sh(&format!(
            "drover service create --name {name} {job} drover/whoami --get http://{address}:8000/"
        ))
    };

    get("outside", &outside).success();
    assert!(!get("closed", &host).is_success());
    setup.ssh("m1", "firewall-cmd --zone=drover-bridges --add-port=8000/tcp").success();
    get("opened", &host).success();

    setup.sh("drover service rm outside closed opened").success();
    // Since version 2.2, firewalld allows no rules of others in its table.
    let table = setup.lab.sh("m1", "nft list table inet firewalld").success();
    assert!(!table.contains("comment \"drover\""), "{table}");
}

fn missing_rules_are_named_before_any_change(setup: &Setup) {
    for rule in ["-m conntrack --ctstate ESTABLISHED,RELATED", "-i lo", "-p icmp", "-p tcp --dport 22"] {
        setup.lab.sh("m3", &format!("iptables -A INPUT {rule} -j ACCEPT")).success();
    }
    setup.lab.sh("m3", "iptables -A INPUT -j REJECT && iptables -A FORWARD -j REJECT").success();
    // The firewall of the worker m2 has to admit the new host.
    let add = "drover node add --yes root@m3 root@m2";

    let errors = setup.sh(add).fails_with(&["`iptables -I INPUT -i dwg0 -j ACCEPT`", "Nothing was changed."]);
    let rules: Vec<&str> = errors.split('`').skip(1).step_by(2).collect();
    setup.lab.sh("m3", &rules.join(" && ")).success();

    assert_eq!(rules.len(), 5, "{errors}");
    setup.sh(add).prints(&["The nodes are ready."]);
}

fn repetition_ends_with_the_problems(setup: &Setup) {
    setup.lab.sh("m3", "iptables -D INPUT -i dwg0 -j ACCEPT").success();

    let output = setup.sh(&format!("{CREATE} root@m1"));

    output.prints(&["the firewall of m3 drops", "iptables -I INPUT -i dwg0 -j ACCEPT"]);
}

#[test]
fn servers_with_ipv6_and_their_own_key_become_a_cluster() {
    let setup = Setup::start();
    servers_are_empty_and_isolated(&setup);
    setup.sh("ssh-keygen -q -t ed25519 -N '' -f key.pem").success();
    setup.lab.sh(WORKSTATION, "ip address add 2001:db8::100/64 dev eth0 nodad").success();
    for number in 1..=3 {
        move_to_ipv6(&setup, number);
    }

    let create = setup.sh(&format!("{CREATE} -i key.pem root@2001:db8::1 'root@[2001:db8::2]:22' 2>&1"));

    create.prints(&[
        "create the cluster at 2001:db8::1",
        "no default route for IPv4",
        "Cluster prod is ready",
    ]);
    setup.sh("cd /; drover node add --yes root@2001:db8::3").prints(&["The nodes are ready."]);
    let refusal = "Please login as root";
    setup.sh("drover node add --yes guest@2001:db8::3").fails_with(&[refusal]);
    setup.sh("drover -H 'ssh://guest@[2001:db8::3]' node ls").fails_with(&[refusal]);
    failure_of_a_credential_helper_is_reported(&setup);
}

/// Leaves a server an unrouted IPv4 address, and an sshd at which root needs `key.pem`.
fn move_to_ipv6(setup: &Setup, number: u8) {
    let (host, address) = (format!("m{number}"), format!("2001:db8::{number}"));
    setup.lab.sh(&host, &format!("ip address add {address}/64 dev eth0 nodad")).success();
    let script = format!(
        r#"ssh root@{host} 'cat >/etc/ssh/root' <key.pem.pub
        echo "command=\"echo Please login as root\" $(<~/.ssh/key.pub)" | ssh root@{host} 'cat >/etc/ssh/guest'
        ssh root@{host} "$(command -v sshd) -o ListenAddress={address} -o AuthorizedKeysFile=/etc/ssh/%u"
        echo "{address} $(ssh root@{host} cat /etc/ssh/host_key.pub)" >>~/.ssh/known_hosts"#
    );
    setup.sh(&script).success();
    let unrouted = format!("ip -4 address flush dev eth0 && ip address add 100.64.0.{number}/32 dev eth0");
    setup.lab.sh(&host, &unrouted).success();
}

fn failure_of_a_credential_helper_is_reported(setup: &Setup) {
    let script = r#"printf '#!/bin/sh\necho the session has expired; exit 1\n' >~/bin/docker-credential-cloud
        chmod +x ~/bin/docker-credential-cloud
        echo '{"credsStore": "cloud"}' >~/.docker/config.json
        drover pull localhost:5000/missing"#;

    setup
        .sh(script)
        .fails_with(&["warning: credential helper docker-credential-cloud: the session has expired"]);
}
