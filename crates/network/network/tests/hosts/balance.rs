//! Load balancing of virtual IPs.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use network::{EndpointDelta, Network, Overlay, ProxiedDestinations, Resolver, VirtualIp};

use crate::support::{
    DEADLINE, Lab, connect, differences, eventually, greeting, inside, is_reachable, on_overlay, overlay,
    wait,
};

const A: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const B: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 6);
const C: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 7);
const WEB: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);

/// Returns the overlay with A and C on the first host and B on the second, and these backends for `WEB`.
fn standing_for(backends: &[Ipv4Addr]) -> Overlay {
    let mut net = overlay("net", 4097, &[(A, 1), (B, 2), (C, 1)]);
    net.virtual_ips = vec![VirtualIp { address: WEB, backends: backends.to_vec() }];
    net
}

fn apply(network: &Network, backends: &[Ipv4Addr]) {
    wait(network.apply(&[standing_for(backends)])).unwrap();
}

/// Answers over TCP and UDP with its name and the client's address; TCP connections are echoed afterwards.
fn serve_as(namespace: &Path, name: &'static str) {
    let (listener, socket) = inside(namespace, || {
        (TcpListener::bind("0.0.0.0:80").unwrap(), UdpSocket::bind("0.0.0.0:80").unwrap())
    });
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let Ok(mut client) = client else { return };
            std::thread::spawn(move || {
                let peer = client.peer_addr().unwrap().ip();
                let _ = client.write_all(format!("{name} {peer}\n").as_bytes());
                let mut reader = client.try_clone().unwrap();
                let _ = std::io::copy(&mut reader, &mut client);
            });
        }
    });
    std::thread::spawn(move || {
        let mut buffer = [0; 64];
        while let Ok((_, from)) = socket.recv_from(&mut buffer) {
            let _ = socket.send_to(format!("{name} {}", from.ip()).as_bytes(), from);
        }
    });
}

fn answered(namespace: &Path, to: Ipv4Addr) -> String {
    greeting(&mut connect(namespace, (to, 80), DEADLINE).unwrap())
}

fn udp_to(namespace: &Path, to: Ipv4Addr) -> UdpSocket {
    let socket = inside(namespace, move || {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.connect((to, 80)).unwrap();
        socket
    });
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket
}

fn ask(socket: &UdpSocket) -> std::io::Result<String> {
    socket.send(b"?")?;
    let mut buffer = [0; 64];
    let length = socket.recv(&mut buffer)?;
    Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
}

fn count_answers(answers: impl Iterator<Item = String>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    answers.for_each(|answer| *counts.entry(answer).or_insert(0) += 1);
    counts
}

#[test]
fn connections_spread_over_hosts_and_keep_the_clients_address() {
    let lab = Lab::new(2, 1500);
    let (one, two) = (lab.open(1), lab.open(2));
    apply(&one, &[A, B]);
    apply(&two, &[A, B]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let b = wait(two.attach("b", &on_overlay("net", B))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");
    serve_as(&b.namespace, "b");

    for (client, address) in [(&c, C), (&a, A), (&b, B)] {
        let tcp = count_answers((0..60).map(|_| answered(&client.namespace, WEB)));
        let udp = count_answers((0..60).map(|_| ask(&udp_to(&client.namespace, WEB)).unwrap()));
        for counts in [tcp, udp] {
            let expected = [format!("a {address}"), format!("b {address}")];
            assert!(counts.keys().eq(&expected), "{counts:?}");
            assert!(counts.values().all(|count| *count >= 10), "{counts:?}");
        }
    }
    let socket = udp_to(&c.namespace, WEB);
    let flow = count_answers((0..20).map(|_| ask(&socket).unwrap()));
    assert_eq!(flow.len(), 1, "the datagrams of one socket stay together: {flow:?}");
}

#[test]
fn sole_backend_reaches_itself_through_its_vip() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    serve_as(&a.namespace, "a");

    for _ in 0..5 {
        assert_eq!(answered(&a.namespace, WEB), format!("a {A}"));
        assert_eq!(ask(&udp_to(&a.namespace, WEB)).unwrap(), format!("a {A}"));
    }
}

#[test]
fn backend_changes_affect_only_new_connections() {
    let lab = Lab::new(2, 1500);
    let (one, two) = (lab.open(1), lab.open(2));
    apply(&one, &[A]);
    apply(&two, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let b = wait(two.attach("b", &on_overlay("net", B))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");
    serve_as(&b.namespace, "b");
    let mut open = connect(&c.namespace, (WEB, 80), DEADLINE).unwrap();
    assert_eq!(greeting(&mut open), format!("a {C}"));

    let many: Vec<Ipv4Addr> = (0..200).map(|each| Ipv4Addr::from_bits(A.to_bits() + each)).collect();
    for backends in [&[A, B][..], &[B], &many, &[], &[B]] {
        apply(&one, backends);
        // The kernel cleans up after a change asynchronously.
        let end = Instant::now() + Duration::from_millis(300);
        while Instant::now() < end {
            assert!(echoes(&mut open), "{} backends", backends.len());
        }
    }

    let answers = count_answers((0..20).map(|_| answered(&c.namespace, WEB)));
    assert_eq!(answers.keys().collect::<Vec<_>>(), [&format!("b {C}")]);
}

#[test]
fn udp_flows_move_only_when_their_backend_is_removed() {
    let lab = Lab::new(2, 1500);
    let (one, two) = (lab.open(1), lab.open(2));
    apply(&one, &[A]);
    apply(&two, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let b = wait(two.attach("b", &on_overlay("net", B))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");
    serve_as(&b.namespace, "b");
    let many: Vec<UdpSocket> = (0..300).map(|_| udp_to(&c.namespace, WEB)).collect();
    let all_answer =
        |expected: &str| many.iter().all(|socket| ask(socket).unwrap() == format!("{expected} {C}"));
    assert!(all_answer("a"));

    apply(&one, &[A, B]);
    assert!(all_answer("a"), "what stays keeps its datagrams");
    apply(&one, &[B]);
    assert!(all_answer("b"));
    drop(one);
    let one = lab.open(1);
    apply(&one, &[A]);
    assert!(all_answer("a"), "a restarted daemon does not know what was before");
}

fn echoes(stream: &mut TcpStream) -> bool {
    crate::support::echoes(stream, "still there")
}

#[test]
fn vip_without_backends_refuses_immediately() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");

    let check = || {
        let refused = connect(&c.namespace, (WEB, 80), DEADLINE).unwrap_err();
        let datagram = ask(&udp_to(&c.namespace, WEB)).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        assert_eq!(datagram.kind(), ErrorKind::ConnectionRefused);
    };
    check();
    let client = udp_to(&c.namespace, WEB);
    ask(&client).unwrap_err();
    apply(&one, &[A]);
    assert_eq!(answered(&c.namespace, WEB), format!("a {C}"));
    assert_eq!(
        ask(&client).unwrap(),
        format!("a {C}"),
        "its conntrack entry is deleted with the first backend"
    );
    apply(&one, &[]);
    check();
}

#[test]
fn daemon_restart_does_not_interrupt_load_balancing() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");
    let mut open = connect(&c.namespace, (WEB, 80), DEADLINE).unwrap();
    greeting(&mut open);

    drop(one);
    assert_eq!(answered(&c.namespace, WEB), format!("a {C}"), "without a daemon");
    let one = lab.open(1);
    assert_eq!(answered(&c.namespace, WEB), format!("a {C}"), "before the daemon is told anything");
    // A daemon resumes its DNS servers and its checks before it has read its assignments.
    let _resolver = wait(one.open_resolver("c", &Resolver::default(), None)).unwrap();
    wait(one.reconcile()).unwrap();
    assert_eq!(answered(&c.namespace, WEB), format!("a {C}"), "after a check");
    apply(&one, &[A]);
    assert_eq!(answered(&c.namespace, WEB), format!("a {C}"));
    apply(&one, &[C]);
    serve_as(&c.namespace, "c");
    assert_eq!(answered(&c.namespace, WEB), format!("c {C}"));
    assert!(echoes(&mut open));
}

#[test]
fn rules_deleted_by_a_container_are_restored_with_the_next_change() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    serve_as(&a.namespace, "a");
    lab.run_in(&a.namespace, "nft delete table ip drover_balance");
    assert!(!is_reachable(&a.namespace, (WEB, 80)));

    apply(&one, &[B, A]);
    apply(&one, &[A]);

    assert_eq!(answered(&a.namespace, WEB), format!("a {A}"));
}

#[test]
fn only_chains_and_elements_in_use_remain() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    for count in [3, 1, 40, 2, 17, 1] {
        let backends: Vec<Ipv4Addr> =
            (0..count).map(|each| Ipv4Addr::from_bits(A.to_bits() + each)).collect();
        apply(&one, &backends);
    }

    let table = lab.run_in(&a.namespace, "nft list table ip drover_balance");

    assert_eq!(table.matches("chain of_").count(), 1, "{table}");
    assert!(table.contains("chain of_1"), "{table}");
    assert_eq!(table.matches(&format!("{WEB} . ")).count(), 1, "{table}");
    wait(one.apply(&[overlay("net", 4097, &[])])).unwrap();
    let table = lab.run_in(&a.namespace, "nft list table ip drover_balance");
    assert!(!table.contains("elements") && !table.contains("chain of_"), "{table}");
}

#[test]
fn single_vip_is_added_and_removed_while_another_keeps_their_chain() {
    let lab = Lab::new(1, 1500);
    let (one, address) = (lab.open(1), Ipv4Addr::new(10, 0, 1, 3));
    apply(&one, &[A]);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    serve_as(&a.namespace, "a");
    let unchanged = EndpointDelta { network_id: "net".into(), ..EndpointDelta::default() };
    let put_virtual_ips = vec![VirtualIp { address, backends: vec![A] }];

    wait(one.apply_deltas(vec![EndpointDelta { put_virtual_ips, ..unchanged.clone() }])).unwrap();
    wait(one.apply_deltas(vec![EndpointDelta { removed_virtual_ips: vec![WEB], ..unchanged }])).unwrap();

    assert_eq!(answered(&a.namespace, address), format!("a {A}"));
    let table = lab.run_in(&a.namespace, "nft list table ip drover_balance");
    assert!(!table.contains(&WEB.to_string()), "{table}");
}

#[test]
fn vips_of_other_overlays_are_unreachable() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let mut red_overlay = overlay("red", 4098, &[(A, 1)]);
    red_overlay.subnet = "10.0.2.0/24".parse().unwrap();
    let other: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);
    red_overlay.virtual_ips = vec![VirtualIp { address: other, backends: vec![Ipv4Addr::new(10, 0, 2, 5)] }];
    wait(one.apply(&[standing_for(&[A]), red_overlay])).unwrap();
    let egress = |id, address| network::Attachment { egress: true, ..on_overlay(id, address) };
    let red_container = wait(one.attach("red", &egress("red", Ipv4Addr::new(10, 0, 2, 5)))).unwrap();
    let c = wait(one.attach("c", &egress("net", C))).unwrap();
    serve_as(&red_container.namespace, "red");

    assert!(!is_reachable(&c.namespace, (other, 80)));
    assert!(!is_reachable(&c.namespace, (Ipv4Addr::new(10, 0, 2, 5), 80)));
    assert!(!is_reachable(&c.namespace, (red_container.bridge_address.unwrap(), 80)));
    eventually("the container reaches itself", || {
        connect(&red_container.namespace, SocketAddr::from((other, 80)), DEADLINE).is_ok()
    });
}

#[test]
fn datagrams_that_came_before_their_virtual_address_are_led_there() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let other = VirtualIp { address: Ipv4Addr::new(10, 0, 1, 3), backends: vec![A] };
    wait(one.apply(&[Overlay { virtual_ips: vec![other], ..standing_for(&[]) }])).unwrap();
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let c = wait(one.attach("c", &on_overlay("net", C))).unwrap();
    serve_as(&a.namespace, "a");
    let early = udp_to(&c.namespace, WEB);
    early.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    early.send(b"?").unwrap();

    apply(&one, &[A]);

    eventually("its datagrams arrive", || ask(&early).is_ok_and(|answer| answer == format!("a {C}")));
}

fn proxy_port(network: &Network, port: u16) {
    let ports = [SocketAddrV4::new(WEB, port)].into();
    let destinations = ProxiedDestinations { ports, ..ProxiedDestinations::default() };
    wait(network.set_proxied([("net".to_owned(), destinations)].into())).unwrap();
}

#[test]
fn only_proxied_ports_of_the_own_overlays_are_redirected_also_after_a_repair() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let same_subnet = Overlay { network_id: "red".to_owned(), vni: 4098, ..standing_for(&[A]) };
    wait(one.apply(&[standing_for(&[A]), same_subnet])).unwrap();
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    let red = wait(one.attach("red", &on_overlay("red", A))).unwrap();
    serve_as(&a.namespace, "a");

    proxy_port(&one, 81);
    assert_eq!(differences(&one), "");
    lab.run_in(&a.namespace, "nft flush set ip drover_proxy virtual_ports");
    wait(one.reconcile()).unwrap();

    let clients: Vec<_> = one.container_listeners().borrow().values().cloned().collect();
    assert_eq!(clients.len(), 1);
    let _redirected = connect(&a.namespace, (WEB, 81), DEADLINE).unwrap();
    eventually("it is accepted", || clients[0].listener.accept().is_ok_and(|(_, from)| from.ip() == A));
    assert_eq!(answered(&a.namespace, WEB), format!("a {A}"));
    assert!(connect(&red.namespace, (WEB, 81), DEADLINE).is_err());
    wait(one.detach("a")).unwrap();
    assert!(one.container_listeners().borrow().is_empty());
}

#[test]
fn redirect_of_an_earlier_process_is_removed() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    apply(&one, &[A]);
    proxy_port(&one, 80);
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap();
    serve_as(&a.namespace, "a");
    drop(one);
    let one = lab.open(1);
    apply(&one, &[A]);
    assert!(lab.run_in(&a.namespace, "nft list tables").contains("drover_proxy"));

    wait(one.set_proxied(BTreeMap::new())).unwrap();

    assert_eq!(answered(&a.namespace, WEB), format!("a {A}"));
}
