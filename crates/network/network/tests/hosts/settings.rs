//! The settings of a host's bridges, their changes across a restart, and the networks of the host itself.

use network::{Bridge, Settings};

use crate::local::local;
use crate::support::{
    DEADLINE, Lab, connect, differences, echoes, eventually, greeting, is_reachable, node, reaches, run,
    serve, tcp_port, wait,
};

fn with_bip(bip: &str) -> Settings {
    Settings { bip: Some(bip.parse().unwrap()), ..Settings::default() }
}

#[test]
fn changed_address_of_the_default_bridge_waits_for_its_containers() {
    let lab = Lab::new(2, 1500);
    serve(&lab.host(2), 81);
    let old = run(&lab.open(1), "old", &[]);

    let one = lab.open_with(1, with_bip("10.9.0.254/24"));
    assert!(reaches(&old.namespace, (node(2), 81)));
    let found = differences(&one);
    assert!(
        found.starts_with("the address of drover1 is 172.17.0.1/16 and should be 10.9.0.254/24"),
        "{found}"
    );
    wait(one.detach("old")).unwrap();
    drop(one);
    eventually("the interface is gone", || lab.run_on(1, "ip link show master drover1").is_empty());

    let one = lab.open_with(1, with_bip("10.9.0.254/24"));
    let new = run(&one, "new", &[]);
    let interface = new.interface.unwrap();
    assert_eq!(format!("{} {}", interface.address, interface.gateway), "10.9.0.1 10.9.0.254");
    assert!(reaches(&new.namespace, (node(2), 81)));
    assert!(!lab.run_on(1, "ip route").contains("172.17."));
    assert_eq!(differences(&one), "");
}

#[test]
fn default_bridge_leaves_its_configured_subnet_to_docker0() {
    let lab = Lab::new(1, 1500);
    lab.run_on(1, "ip link add docker0 type bridge; ip addr add 10.9.0.1/24 dev docker0");

    let one = lab.open_with(1, with_bip("10.9.0.1/24"));

    assert_eq!(one.subnet_of(Bridge::Open).to_string(), "172.17.0.0/16");
    assert!(differences(&one).contains("such as docker0"));
}

#[test]
fn connections_survive_a_changed_mtu() {
    let lab = Lab::new(2, 1500);
    serve(&lab.host(2), 81);
    let client = run(&lab.open(1), "client", &[]);
    let mut stream = connect(&client.namespace, (node(2), 81), DEADLINE).unwrap();
    greeting(&mut stream);

    let one = lab.open_with(1, Settings { mtu: Some(1300), ..Settings::default() });
    wait(one.reconcile()).unwrap();

    assert!(lab.run_in(&client.namespace, "ip link show eth0").contains("mtu 1300"));
    assert!(echoes(&mut stream, &"x".repeat(20_000)));
    assert_eq!(differences(&one), "");
}

#[test]
fn without_icc_containers_reach_only_published_ports_of_each_other() {
    for filter_frames in [0, 1] {
        let lab = Lab::new(2, 1500);
        lab.filter_frames(1, filter_frames);
        let web = run(&lab.open(1), "web", &[tcp_port(8080, 80)]);
        serve(&web.namespace, 80);
        let direct = (web.bridge_address.unwrap(), 80);

        let one = lab.open_with(1, Settings { icc: false, ..Settings::default() });
        wait(one.reconcile()).unwrap();
        let client = run(&one, "client", &[]);
        assert!(!is_reachable(&client.namespace, direct), "{filter_frames}");
        assert!(reaches(&client.namespace, (node(1), 8080)), "{filter_frames}");
        assert!(reaches(&lab.host(2), (node(1), 8080)), "{filter_frames}");
        drop(one);

        wait(lab.open(1).reconcile()).unwrap();
        assert!(reaches(&client.namespace, direct), "{filter_frames}");
    }
}

#[test]
fn vpn_that_overrides_the_default_route_leaves_room_for_bridges() {
    let lab = Lab::new(1, 1500);
    lab.run_on(1, "ip route add 0.0.0.0/1 via 192.0.2.254; ip route add 128.0.0.0/1 via 192.0.2.254");

    let one = lab.open(1);

    assert_eq!(one.subnet_of(Bridge::Open).to_string(), "172.17.0.0/16");
    assert_eq!(differences(&one), "");
}

#[test]
fn later_routes_into_the_subnets_of_bridges_are_reported() {
    let lab = Lab::new(1, 1500);
    let (one, own) = (lab.open(1), local("own", 7));
    wait(one.create_local(&own)).unwrap();

    let inside = own.subnet.address();
    lab.run_on(
        1,
        &format!("ip route add 172.17.8.0/24 via 192.0.2.254; ip route add {inside}/28 via 192.0.2.254"),
    );
    wait(one.reconcile()).unwrap();

    assert!(one.host_networks().contains(&"172.17.8.0/24".parse().unwrap()));
    let found = differences(&one);
    for expected in [
        "172.17.0.0/16 of drover1 is overlapping with the host's network 172.17.8.0/24 on u0".to_owned(),
        format!("of br-own is overlapping with the host's network {inside}/28 on u0"),
    ] {
        assert!(found.contains(&expected), "{found}");
    }
}
