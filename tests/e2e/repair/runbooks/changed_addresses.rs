//! A worker, one of several managers, and the only manager get other addresses.

use std::net::Ipv4Addr;

use super::runbook::Runbook;
use super::{demote_m2_and_m3, join_token, node_id};
use crate::support::{Lab, Service, eventually, fetch};

const PORT: u16 = 8080;

#[test]
fn nodes_keep_their_identity_and_containers_with_other_addresses() {
    let lab = Lab::start_for_faults("addresses", 3, 1);
    let mut page = Runbook::open(&lab, "repair/changed-addresses");
    let token = join_token(&lab, "worker");
    page.set("TOKEN", &token);
    let flags = "--constraint node.hostname==w1 --publish 8080:8080 drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);
    let identities = || (["m1", "m3", "w1"].map(|host| node_id(&lab, host)), lab.all_containers());
    let before = identities();
    page.follow("Before a planned change");

    page.set("NEW_ADDRESS", change_address(&lab, "w1", "eth0"));
    page.follow("Another address on the same interface");
    eventually("the replica answers at its new address", || fetch(lab.address("m1"), PORT));

    let address = change_address(&lab, "m3", "eth0:1");
    page.set("NEW_ADDRESS", address);
    page.follow("Several new addresses, or one on another interface");
    eventually("the manager that moved reaches the replica", || fetch(address, PORT));

    demote_m2_and_m3(&lab);
    let address = change_address(&lab, "m1", "eth0:1");
    page.set("NEW_ADDRESS", address);
    page.follow("The only manager waits for its former address");
    failed_join_changes_nothing(&lab, &token, address);
    page.follow("Workers cannot find a manager");
    eventually("the only manager reaches the replica", || fetch(address, PORT));
    assert_eq!(identities(), before);
    page.follow("After a planned change");

    unreachable_manager_is_refused(&lab, address);
}

/// Returns an address in the lab's subnet that no host has at its start.
fn other_address(lab: &Lab, host: &str, offset: u8) -> Ipv4Addr {
    let [a, b, c, last] = lab.address(host).octets();
    Ipv4Addr::new(a, b, c, last + offset)
}

/// Replaces the address of a host. With the label `eth0:1`, the new one is listed as that of another interface.
fn change_address(lab: &Lab, host: &str, label: &str) -> Ipv4Addr {
    let (old, new) = (lab.address(host), other_address(lab, host, 50));
    lab.sh(host, &format!("ip addr del {old}/24 dev eth0 && ip addr add {new}/24 dev eth0 label {label}"))
        .success();
    new
}

fn failed_join_changes_nothing(lab: &Lab, token: &str, manager: Ipv4Addr) {
    let record = || std::fs::read(lab.host_dir("w1").join("data/swarm/place.json")).unwrap();
    let before = record();
    let join = |arguments: String| lab.drover("w1", &format!("swarm join {arguments}"));
    eventually("w1 has noticed the loss", || {
        let error = lab.drover("w1", "info --format '{{.Swarm.Error}}'").success();
        if error.is_empty() { Err("no error".to_owned()) } else { Ok(()) }
    });

    let of_other_cluster = format!("SWMTKN-1-{}-{}", "1".repeat(50), "1".repeat(25));
    join(format!("--token {of_other_cluster} {manager}")).fails_with(&["already part of a swarm"]);
    join(format!("--token {token} {}", lab.address("m2"))).fails_with(&["Connection refused"]);
    join(format!("--token {token} --availability drain {manager}")).fails_with(&["drover node update"]);

    assert_eq!(record(), before);
}

fn unreachable_manager_is_refused(lab: &Lab, manager: Ipv4Addr) {
    let token = join_token(lab, "manager");
    let (own, unassigned) = (lab.address("m2"), other_address(lab, "m2", 60));
    lab.drover("m2", "swarm leave --force").success();
    let join = |flags: String| lab.drover("m2", &format!("swarm join --token {token} {flags} {manager}"));

    let nodes = lab.drover("m1", "node ls -q").success();

    join(format!("--advertise-addr {unassigned} --data-path-addr {own}"))
        .fails_with(&["the leader cannot connect to"]);
    let remaining = lab.drover("m1", "node ls -q").success();
    assert!(remaining.lines().all(|id| nodes.contains(id)), "the refused node is listed: {remaining}");
    assert_eq!(lab.drover("m1", "info --format '{{.Swarm.Managers}}'").success(), "1");
    lab.drover("m1", "config create after-it /etc/hostname").success();

    join("--availability active".to_owned()).success();
    lab.drover("m2", "node ls").prints(&["Reachable"]);
}
