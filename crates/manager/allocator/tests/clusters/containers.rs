//! Attachments of standalone containers, beside tasks and services.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use allocator::{AttachedContainer, attach};
use model::{AttachmentId, NodeId, Timestamp};
use store::{Change, View};
use testkit::notation::{self, id_bits};
use testkit::{TestCluster, check};

fn container(number: u8, address: &str) -> AttachedContainer {
    let container = format!("c{number}");
    AttachedContainer {
        id: AttachmentId::from_bits(1000 + u128::from(number)),
        node: NodeId::from_bits(id_bits("a")),
        names: vec![container.clone()],
        container,
        address: (!address.is_empty()).then(|| address.parse().unwrap()),
    }
}

/// Attaches container `c9` of node `a` to network `x`, with the address in `requested` if any, and compares the
/// address it gets.
#[track_caller]
fn check_attach(cluster: &str, requested: &str, expected: &str) {
    let view = notation::parse(&format!("node a number=1 | {cluster}"));

    let actual = match attach(&view, view.network_by_name("x").unwrap(), container(9, requested)) {
        Ok(network) => network.attachments.last().unwrap().address.to_string(),
        Err(refusal) => refusal.to_string(),
    };

    assert_eq!(actual, expected, "{cluster}, {requested}");
}

#[test]
fn container_gets_a_free_address() {
    check_attach("net x subnet=10.0.1.0/29 vni=4097", "", "10.0.1.2");
    check_attach(
        "net x subnet=10.0.1.0/29 vni=4097 guest=10.0.1.2→a | web on=x vip=x:10.0.1.3 : 1→a running ip=x:10.0.1.4",
        "",
        "10.0.1.5",
    );
    check_attach(
        "net x subnet=10.0.1.0/30 vni=4097 guest=10.0.1.2→a",
        "",
        "network x has no free address: the 1 addresses of 10.0.1.0/30 are used up",
    );
}

#[test]
fn requested_address_is_allocated_or_refused() {
    let address_in_use = "Address already in use: network x has given 10.0.1.4 to another";
    let address_out_of_subnet = "no configured subnet contains IP address";
    let cluster = "net x ask=10.0.1.0/24 subnet=10.0.1.0/24 range=10.0.1.128/25 vni=4097 guest=10.0.1.4→a \
                | web on=x vip=x:10.0.1.130 : 1→a running ip=x:10.0.1.131";

    check_attach(cluster, "10.0.1.7", "10.0.1.7");
    check_attach(cluster, "10.0.1.4", address_in_use);
    for address in ["10.0.1.1", "10.0.1.130", "10.0.1.131"] {
        check_attach(cluster, address, &address_in_use.replace("10.0.1.4", address));
    }
    for address in ["10.0.2.1", "10.0.1.0", "10.0.1.255", "9.0.0.1"] {
        check_attach(cluster, address, &format!("{address_out_of_subnet} {address}"));
    }
}

#[test]
fn reattached_container_has_one_attachment_and_keeps_its_address() {
    let former = "net x subnet=10.0.1.0/24 vni=4097 guest=10.0.1.9→a guest=10.0.1.8→b";

    check_attach(former, "", "10.0.1.9");
    check_attach(former, "10.0.1.9", "10.0.1.9");
    check_attach(former, "10.0.1.7", "10.0.1.7");
    let view = notation::parse(former);
    let network = attach(&view, view.network_by_name("x").unwrap(), container(9, "")).unwrap();
    assert_eq!(network.attachments.len(), 2);
}

#[test]
fn only_containers_of_removed_nodes_lose_their_attachments() {
    check(
        allocator::plan,
        "node a number=1 down | net x subnet=10.0.1.0/24 vni=4097 guest=10.0.1.5→a guest=10.0.1.6→gone",
        "net x 10.0.1.0/24 vni 4097 10.0.1.5",
    );
}

fn used_addresses(view: &View) -> Vec<Ipv4Addr> {
    let tasks = view.tasks().flat_map(|task| &task.addresses).map(|assigned| assigned.address);
    let attached =
        view.networks().flat_map(|network| &network.attachments).map(|attachment| attachment.address);
    tasks.chain(attached).collect()
}

/// The leader's plan and another manager's answer are based on the same view: the second of them must
/// conflict.
#[test]
fn concurrent_attachments_never_share_an_address() {
    for network in ["net x subnet=10.0.1.0/30 vni=4097 last=10.0.1.2", "net x subnet=10.0.1.0/24 vni=4097"] {
        let cluster =
            TestCluster::parse(&format!("node a number=1 | {network} | web on=x dnsrr allocated : 1 new"));
        let view = &cluster.view;
        let planned = cluster.plan(allocator::plan).changes;
        let attached = attach(view, view.network_by_name("x").unwrap(), container(9, "")).unwrap();
        let attached = vec![Change::Put(attached.into())];

        for (first, second) in [(&planned, &attached), (&attached, &planned)] {
            let mut view = view.clone();
            view.apply(2, Timestamp(1), first.clone()).unwrap();
            assert!(view.apply(3, Timestamp(2), second.clone()).is_err(), "{network}");
        }
    }
}

#[test]
fn containers_and_tasks_never_share_an_address_under_churn() {
    let mut cluster = TestCluster::parse(
        "node a number=1 | net x subnet=10.0.1.0/27 vni=4097 | web on=x dnsrr allocated :",
    );
    let mut random = 1u64;
    for round in 0..2000u64 {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let number = (random >> 33) as u8 % 20;
        let mut network = (**cluster.view.network_by_name("x").unwrap()).clone();
        if random >> 40 & 1 == 0 {
            network.attachments.retain(|attachment| attachment.container != format!("c{number}"));
        } else if let Ok(next) = attach(&cluster.view, &network, container(number, "")) {
            network = next;
        }
        cluster.edit(|draft| {
            draft.put(network);
            let mut task = (**notation::parse("web on=x : 1 new").tasks().next().unwrap()).clone();
            task.id = model::TaskId::from_bits(u128::from(number % 8) + 1);
            draft.delete(task.id);
            draft.put(task);
        });
        let plan = cluster.plan(allocator::plan);
        cluster.apply(&plan);

        let all = used_addresses(&cluster.view);
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len(), "round {round}: {all:?}");
    }
    assert!(used_addresses(&cluster.view).len() > 8);
}
