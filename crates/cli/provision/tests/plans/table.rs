//! Single cases.

use std::net::IpAddr;

use provision::{
    Api, Cluster, Daemon, Firewall, Inbound, Membership, NamedContext, Phase, Port, Reason, Role, is_private,
};

use crate::fixture::{Fixture, host};

/// A change of three empty hosts, and the expected text.
type Case = (fn(&mut Fixture), &'static str);

const REFUSALS: &[Case] = &[
    (|it| it.hosts[1].facts.system.errors.push("old kernel".into()), "h2: old kernel"),
    (|it| it.hosts[2].facts.system.hostname = "H1".into(), "h3: has the same host name as h1"),
    (|it| it.hosts[2].facts = host(1).facts, "h3: is the same host as h1"),
    (|it| it.hosts[1].facts.membership = Membership::Node { id: "x".into() }, "h2: is in another cluster"),
    (|it| it.hosts[1].facts.membership = Membership::Unknown { cause: "locked".into() }, "h2: has the state"),
    (|it| it.context = NamedContext::Cluster { id: "x".into() }, "prod: a context of this name"),
    (|it| it.context = NamedContext::WithoutCluster, "prod: a context of this name"),
    (|it| it.hosts[0].facts.system.is_in_docker_swarm = true, "h1: is a node of Docker Swarm"),
    (|it| it.hosts[0].facts.outdated_version = Some("0.0.1".into()), "h1: has an earlier release"),
    (|it| it.hosts[2].clock_offset_seconds = -61, "h3: its clock differs by 61 s"),
    (|it| it.ports_in_use.push((1, Port::MANAGER)), "h2: another program uses 2377/tcp"),
    (
        |it| it.is_blocked = |target| target.host == Some(2) && target.port == Port::Udp(4790),
        "h3: 4790/udp at 10.0.0.3 is not reachable from h1, h2",
    ),
    (
        |it| {
            it.api = Api::Open;
            it.hosts[0].facts.system.has_custom_api = true;
        },
        "h1: its daemon.json",
    ),
    (
        |it| {
            it.complete();
            it.hosts = vec![it.hosts[0].clone(), host(4)];
        },
        "h1: is in another cluster",
    ),
    (
        |it| {
            add(it, 4);
            it.hosts[0].facts.system.hostname = "h2".into();
        },
        "h4: has the same host name as the node h2",
    ),
    (
        |it| {
            add(it, 4);
            it.is_blocked = |target| target.address == IpAddr::from([10, 0, 0, 2]);
        },
        "h2: 2377/tcp at 10.0.0.2 is not reachable from h4",
    ),
    (|it| add_api(it).has_autolock = true, "h1: needs a restart, which would lock it"),
    (|it| add_api(it).nodes[2].is_reachable = false, "h1: needs a restart, which would lose the quorum"),
    (
        |it| {
            add_api(it).has_autolock = true;
            it.api = Api::Closed;
            it.hosts[0].facts.is_accessible = false;
            it.hosts[0].facts.daemon = Daemon::RunningWithoutGroup;
        },
        "h1: needs a restart, which would lock it",
    ),
    (add_beside_blocked_worker, "h4: 7946/tcp at 10.0.0.4 is not reachable from h5"),
    (|it| it.advertised.push(IpAddr::from([10, 0, 0, 9])), "10.0.0.9: --advertise-addr"),
    (
        |it| it.dropped.push((1, OVERLAYS)),
        "h2: its firewall drops the decrypted packets of overlays; run `accept`",
    ),
];

const OVERLAYS: Inbound = Inbound::Tunnel(Port::Udp(4789));

/// Gives each host an IPv6 address, and replaces its IPv4 addresses with one in this network.
fn add_ipv6(fixture: &mut Fixture, [a, b, c]: [u8; 3]) {
    for (host, number) in fixture.hosts.iter_mut().zip(1..) {
        let ipv6 = format!("2001:db8::{number}").parse().expect("it is an address");
        host.facts.system.addresses = vec![(IpAddr::from([a, b, c, number]), 32), (ipv6, 64)];
    }
}

fn name_by_ipv6(fixture: &mut Fixture, network: [u8; 3]) {
    add_ipv6(fixture, network);
    for host in &mut fixture.hosts {
        host.resolved = vec![host.facts.system.addresses[1].0];
    }
}

/// Creates the cluster, and then asks for the API on its first manager.
fn add_api(fixture: &mut Fixture) -> &mut Cluster {
    fixture.complete();
    fixture.hosts.truncate(1);
    fixture.context = NamedContext::Cluster { id: "c1".into() };
    fixture.api = Api::Open;
    fixture.cluster.as_mut().expect("it has been created")
}

fn add_beside_blocked_worker(fixture: &mut Fixture) {
    fixture.hosts.push(host(4));
    add(fixture, 5);
    fixture.is_blocked = |target| target.address == IpAddr::from([10, 0, 0, 4]);
}

fn add(fixture: &mut Fixture, number: u8) {
    fixture.complete();
    fixture.hosts = vec![host(number)];
    fixture.added_role = Some(Role::Worker);
}

#[test]
fn unsuitable_host_is_named_before_any_change() {
    for (arrange, expected) in REFUSALS {
        let mut fixture = Fixture::new(3);
        arrange(&mut fixture);

        let refusals = fixture.run(usize::MAX).expect_err(expected);

        assert!(refusals.len() == 1 && refusals[0].to_string().starts_with(expected), "{refusals:?}");
        assert!(fixture.log.is_empty(), "{expected}");
    }
}

#[test]
fn second_manager_gets_warnings_and_inherits_the_api_of_a_known_manager() {
    for (api, known, role, expected, reasons) in [
        (Api::Open, 1, Role::Manager, Api::Open, vec![Reason::TwoManagers, Reason::EarlierBundles]),
        (Api::Open, 0, Role::Manager, Api::Closed, vec![Reason::TwoManagers, Reason::UnknownApi]),
        (Api::Closed, 1, Role::Manager, Api::Closed, vec![Reason::TwoManagers]),
        (Api::Open, 1, Role::Worker, Api::Open, vec![]),
        (Api::Closed, 1, Role::Worker, Api::Closed, vec![]),
    ] {
        let mut fixture = Fixture { api, ..Fixture::new(1) };
        fixture.complete();
        fixture.hosts.truncate(known);
        fixture.hosts.push(host(2));
        fixture.advertised.push(IpAddr::from([10, 0, 0, 2]));
        (fixture.api, fixture.added_role) = (Api::Closed, Some(role));
        let planner = fixture.planner().unwrap();

        let warnings = planner.plan(&fixture.probe(&planner), Phase::BeforeFirewalls).unwrap().warnings;
        fixture.complete();

        assert_eq!(fixture.hosts[known].facts.api, expected);
        assert_eq!(warnings.into_iter().map(|it| it.reason).collect::<Vec<_>>(), reasons);
    }
}

#[test]
fn worker_gets_the_api_for_its_promotion_unless_it_has_its_own_settings() {
    let mut fixture = Fixture { api: Api::Open, ..Fixture::new(5) };
    fixture.hosts[4].facts.system.has_custom_api = true;

    fixture.complete();

    assert_eq!([3, 4].map(|index| fixture.hosts[index].facts.api), [Api::Open, Api::Closed]);
}

#[test]
fn hosts_above_the_limit_are_refused() {
    assert!(Fixture::new(32).planner().is_ok());
    assert_eq!(Fixture::new(33).planner().unwrap_err()[0].reason, Reason::TooManyHosts);
}

#[test]
fn last_host_gets_its_role_and_the_best_address_that_answers() {
    let cases: &[Case] = &[
        (|_| {}, "h3: join as a manager at 10.0.0.3"),
        (|it| it.advertised.push(IpAddr::from([192, 0, 2, 3])), "h3: join as a manager at 192.0.2.3"),
        (|it| add_ipv6(it, [100, 64, 0]), "h3: join as a manager at 100.64.0.3"),
        (|it| name_by_ipv6(it, [100, 64, 0]), "h3: join as a manager at 2001:db8::3"),
        (|it| name_by_ipv6(it, [10, 0, 0]), "h3: join as a manager at 10.0.0.3"),
        (
            |it| {
                add_ipv6(it, [10, 0, 0]);
                it.advertised.push("2001:db8::1".parse().unwrap());
            },
            "h3: join as a manager at 2001:db8::3",
        ),
        (
            |it| {
                it.hosts.truncate(1);
                it.dropped.push((0, OVERLAYS));
            },
            "h1: create the cluster at 10.0.0.1",
        ),
        (|it| it.hosts.truncate(1), "h1: create the cluster at 10.0.0.1"),
        (|it| it.hosts.truncate(2), "h2: join as a worker at 10.0.0.2"),
        (|it| it.hosts.push(host(4)), "h4: join as a worker at 10.0.0.4"),
        (|it| add(it, 5), "h5: join as a worker at 10.0.0.5"),
        (|it| it.ports_in_use.push((2, Port::Tcp(80))), "h3: join as a manager at 10.0.0.3"),
        (|it| it.is_blocked = |target| is_private(target.address), "h3: join as a manager at 192.0.2.3"),
        (
            |it| it.hosts[2].facts.system.addresses[1].0 = IpAddr::from([10, 0, 0, 1]),
            "h3: join as a manager at 192.0.2.3",
        ),
        (
            |it| {
                it.is_blocked = |target| is_private(target.address);
                it.hosts[2].resolved = vec![IpAddr::from([203, 0, 113, 3])];
            },
            "h3: join as a manager at 203.0.113.3",
        ),
    ];
    for (arrange, expected) in cases {
        let mut fixture = Fixture::new(3);
        arrange(&mut fixture);

        fixture.complete();

        assert_eq!(fixture.log.last().unwrap(), expected);
    }
}

#[test]
fn port_that_is_blocked_behind_a_firewall_is_named_before_the_installation() {
    let mut fixture = Fixture::new(2);
    fixture.hosts[0].facts.firewall = Some(Firewall::Ufw);
    fixture.is_blocked = |target| target.port == Port::MANAGER;

    let refusals = fixture.run(usize::MAX).unwrap_err();

    assert!(matches!(refusals[0].reason, Reason::Blocked { port: Port::MANAGER, .. }));
    assert_eq!(
        fixture.log,
        ["h1: open ports in ufw: 2377/tcp, 7946/tcp, 4790/udp for the nodes; 80/tcp, 443/tcp for everyone"]
    );
}

#[test]
fn firewall_opens_the_ports_of_the_cluster_to_its_hosts_only() {
    let mut fixture = Fixture::new(2);
    fixture.hosts[0].facts.firewall = Some(Firewall::Ufw);
    fixture.hosts[1].facts.system.addresses.truncate(1);

    fixture.complete();

    let commands: Vec<String> = fixture.rules[0].1.commands().iter().map(|words| words.join(" ")).collect();
    let expected = [
        "ufw allow from 192.0.2.2 to any port 2377 proto tcp",
        "ufw allow from 192.0.2.2 to any port 7946 proto tcp",
        "ufw allow from 192.0.2.2 to any port 4790 proto udp",
        "ufw allow 80/tcp",
        "ufw allow 443/tcp",
        "ufw allow in on dwg0",
    ];
    assert_eq!(commands, expected);
    assert_eq!(fixture.rules.len(), 1);
}

#[test]
fn firewalld_is_reloaded_for_the_zone_of_bridges_only_on_new_hosts() {
    let mut fixture = Fixture::new(1);
    fixture.hosts[0].facts.firewall = Some(Firewall::Firewalld { zones: ["public".to_owned()].into() });

    fixture.complete();
    fixture.complete();

    let reloads = |index: usize| fixture.rules[index].1.commands().concat().contains(&"--reload".to_owned());
    assert_eq!([reloads(0), reloads(1)], [true, false]);
}

#[test]
fn restart_is_named_and_ends_when_the_manager_is_reachable() {
    let mut fixture = Fixture::new(3);
    let mut cluster = add_api(&mut fixture).clone();

    fixture.complete();

    assert_eq!(fixture.log, ["h1: restart Drover, with the API on 2376/tcp"]);
    assert!(cluster.has_recovered("h1"));
    cluster.nodes[0].is_reachable = false;
    assert!(!cluster.has_recovered("h1"));
}

#[test]
fn plan_warns_of_what_it_cannot_ensure() {
    let cases: &[Case] = &[
        (|it| it.hosts.truncate(1), "h1: has several addresses"),
        (|it| it.hosts[1].facts.has_dockerd = true, "h2: has Docker"),
        (|it| it.dropped.push((1, Inbound::Port(Port::Tcp(443)))), "h2: its firewall drops 443/tcp; run"),
        (|it| add_api(it).nodes.truncate(1), "h1: the cluster accepts no changes"),
        (
            |it| {
                add_api(it);
                it.hosts[0].facts.has_systemd = false;
            },
            "h1: has no systemd, so the command stops",
        ),
        (
            |it| {
                add_beside_blocked_worker(it);
                it.advertised.push(IpAddr::from([10, 0, 0, 5]));
                it.allows_unreachable_workers = true;
            },
            "h4: 7946/tcp",
        ),
    ];
    for (arrange, expected) in cases {
        let mut fixture = Fixture::new(3);
        arrange(&mut fixture);
        let planner = fixture.planner().unwrap();

        let warnings = planner.plan(&fixture.probe(&planner), Phase::BeforeFirewalls).unwrap().warnings;

        assert!(warnings.len() == 1 && warnings[0].to_string().starts_with(expected), "{warnings:?}");
    }
}
