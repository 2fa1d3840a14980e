//! UDP ports with real sockets on the loopback interface.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use crate::support::{
    self, DEADLINE, counters, datagrams, eventually, publish, start, task, wait, wait_until_free,
};
use ingress::{Config, Ingress, Table, Transport};

/// Starts a backend that answers each datagram with its name, the sender's port and the payload.
fn namer(name: &'static str) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    std::thread::spawn(move || {
        let mut buffer = vec![0; 65_536];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let mut answer = format!("{name} {} ", from.port()).into_bytes();
            answer.extend(&buffer[..length]);
            let _ = socket.send_to(&answer, from);
        }
    });
    address
}

/// Returns an address without a listener.
fn closed_address() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    // Connected to itself, it refuses all other senders, and no other socket gets the port.
    socket.connect(address).unwrap();
    std::mem::forget(socket);
    address
}

fn client(port: u16) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // Connected, so that only replies from the address it sent to arrive.
    socket.connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket
}

fn ask(client: &UdpSocket, text: &str) -> String {
    client.send(text.as_bytes()).unwrap();
    answer(client)
}

fn answer(client: &UdpSocket) -> String {
    let mut buffer = vec![0; 65_536];
    let length = client.recv(&mut buffer).unwrap();
    String::from_utf8(buffer[..length].to_vec()).unwrap()
}

fn split_answer(answer: &str) -> (&str, &str, &str) {
    let mut parts = answer.splitn(3, ' ');
    (parts.next().unwrap(), parts.next().unwrap(), parts.next().unwrap())
}

#[test]
fn each_client_has_its_own_flow_with_backend_affinity() {
    let ingress = start();
    let backends = [namer("a"), namer("b"), namer("c")];
    let port = publish(&ingress, |port| datagrams(port, &backends));
    let clients: Vec<_> = (0..90).map(|_| client(port)).collect();

    let first: Vec<_> = clients.iter().map(|client| ask(client, "x")).collect();
    let second: Vec<_> = clients.iter().map(|client| ask(client, "x")).collect();

    assert_eq!(first, second);
    let ports: BTreeSet<_> = first.iter().map(|answer| split_answer(answer).1).collect();
    assert_eq!(ports.len(), 90, "one port per client: {first:?}");
    for name in ["a", "b", "c"] {
        let count = first.iter().filter(|answer| split_answer(answer).0 == name).count();
        // The power of two choices leaves this range once in ten million runs.
        assert!((25..=33).contains(&count), "{first:?}");
    }
    assert_eq!(counters(&ingress, port).active, 90);
}

#[test]
fn reply_source_is_the_destination_address_of_the_request() {
    let ingress = start();
    let backends = [namer("a")];
    let port = publish(&ingress, |port| datagrams(port, &backends));

    for (own, destination) in [
        (SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), SocketAddr::from(([127, 7, 7, 7], port))),
        (SocketAddr::from((Ipv6Addr::LOCALHOST, 0)), SocketAddr::from((Ipv6Addr::LOCALHOST, port))),
    ] {
        let client = UdpSocket::bind(own).unwrap();
        client.connect(destination).unwrap();
        client.set_read_timeout(Some(DEADLINE)).unwrap();
        assert_eq!(split_answer(&ask(&client, "x")).0, "a");
    }
}

#[test]
fn flow_moves_at_once_when_its_backend_is_withdrawn() {
    let ingress = start();
    let (a, b) = (namer("a"), namer("b"));
    let port = publish(&ingress, |port| datagrams(port, &[a]));
    let client = client(port);
    assert_eq!(split_answer(&ask(&client, "1")).0, "a");

    ingress.apply(datagrams(port, &[b]));
    assert_eq!(split_answer(&ask(&client, "2")).0, "b");

    assert_eq!(wait(ingress.drained(&task(a), DEADLINE)), 0);
    ingress.apply(datagrams(port, &[a, b]));
    assert_eq!(split_answer(&ask(&client, "3")).0, "b", "a flow stays where it is");
}

#[test]
fn reply_of_a_draining_backend_still_arrives() {
    let ingress = start();
    let slow = UdpSocket::bind("127.0.0.1:0").unwrap();
    slow.set_read_timeout(Some(DEADLINE)).unwrap();
    let address = slow.local_addr().unwrap();
    let port = publish(&ingress, |port| datagrams(port, &[address]));
    let client = client(port);
    client.send(b"question").unwrap();
    let (_, from) = slow.recv_from(&mut [0; 100]).unwrap();

    let other = namer("b");
    ingress.apply(datagrams(port, &[other]));
    assert_eq!(ingress.in_flight(&task(address)), 1);
    slow.send_to(b"late", from).unwrap();

    assert_eq!(answer(&client), "late");
    assert_eq!(split_answer(&ask(&client, "next")).0, "b");
    assert_eq!(wait(ingress.drained(&task(address), DEADLINE)), 0);
}

#[test]
fn refused_datagram_is_given_to_a_live_backend() {
    let ingress = start();
    for _ in 0..20 {
        let backends = [closed_address(), namer("live"), closed_address()];
        let port = publish(&ingress, |port| datagrams(port, &backends));
        let answer = ask(&client(port), "once");
        assert_eq!((split_answer(&answer).0, split_answer(&answer).2), ("live", "once"));
    }
}

#[test]
fn flows_of_a_dead_backend_move_to_a_live_backend() {
    let ingress = start();
    let dying_socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let dying = dying_socket.local_addr().unwrap();
    let port = publish(&ingress, |port| datagrams(port, &[dying]));
    let client = client(port);
    client.send(b"x").unwrap();
    let (_, from) = dying_socket.recv_from(&mut [0; 10]).unwrap();
    dying_socket.send_to(b"answer", from).unwrap();
    assert_eq!(answer(&client), "answer");
    ingress.apply(datagrams(port, &[dying, namer("live")]));

    // With another peer, the socket refuses the proxy at once. Closing it would leave the copies of child processes.
    dying_socket.connect(dying).unwrap();

    assert_eq!(split_answer(&ask(&client, "y")).0, "live");
}

#[test]
fn datagrams_do_not_loop_without_a_live_backend() {
    let ingress = start();
    let port = publish(&ingress, |port| datagrams(port, &[closed_address(), closed_address()]));
    let client = client(port);

    client.send(b"x").unwrap();

    eventually("the refusal", || counters(&ingress, port).refused == 1);
    eventually("no flow", || counters(&ingress, port).active == 0);
    let failed: u64 = counters(&ingress, port).backends.iter().map(|backend| backend.failed).sum();
    assert_eq!(failed, 2);
}

#[test]
fn flows_are_bounded_and_end_when_idle() {
    let config =
        Config { threads: 1, flows_max: 10, flow_idle: Duration::from_millis(300), ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let backends = [namer("a")];
    let port = publish(&ingress, |port| {
        // No flow may expire while it waits for its reply.
        let mut table = datagrams(port, &backends);
        table.ports.get_mut(&port).unwrap().udp_timeouts.idle = Some(10 * DEADLINE);
        table
    });

    // All sockets stay open, as the kernel might reuse the port of a closed one.
    let clients: Vec<_> = (0..100).map(|_| client(port)).collect();
    for client in &clients {
        assert_eq!(split_answer(&ask(client, "x")).0, "a");
        assert!(counters(&ingress, port).active <= 11);
    }

    assert_eq!(counters(&ingress, port).total, 100);
    ingress.apply(datagrams(port, &backends));
    eventually("no flow", || counters(&ingress, port).active == 0);
    eventually("an idle backend", || counters(&ingress, port).backends[0].active == 0);
}

#[test]
fn datagrams_of_any_size_pass_whole() {
    let ingress = start();
    let backends = [namer("a")];
    let port = publish(&ingress, |port| datagrams(port, &backends));
    let client = client(port);

    for size in [0, 1, 1400, 1500, 9000, 60_000, 65_000] {
        let sent = "x".repeat(size);
        assert_eq!(split_answer(&ask(&client, &sent)).2.len(), size);
    }
}

#[test]
fn bursts_arrive_whole_and_in_order() {
    let ingress = start();
    let sink = UdpSocket::bind("127.0.0.1:0").unwrap();
    sink.set_read_timeout(Some(DEADLINE)).unwrap();
    let port = publish(&ingress, |port| datagrams(port, &[sink.local_addr().unwrap()]));
    let client = client(port);
    let mut buffer = [0; 2000];

    for round in 0..50u32 {
        for number in 0..20u32 {
            let text = format!("{round} {number} {}", "y".repeat(number as usize * 60));
            client.send(text.as_bytes()).unwrap();
        }
        for number in 0..20u32 {
            let length = sink.recv(&mut buffer).unwrap();
            let text = std::str::from_utf8(&buffer[..length]).unwrap();
            assert_eq!(text, format!("{round} {number} {}", "y".repeat(number as usize * 60)));
        }
    }
}

#[test]
fn coalesced_datagrams_arrive_separately() {
    let ingress = start();
    let sink = UdpSocket::bind("127.0.0.1:0").unwrap();
    sink.set_read_timeout(Some(DEADLINE)).unwrap();
    let port = publish(&ingress, |port| datagrams(port, &[sink.local_addr().unwrap()]));
    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    let sender = quinn_udp::UdpSocketState::new((&client).into()).unwrap();
    let contents: Vec<u8> = (0..4_700u32).map(|index| (index % 251) as u8).collect();

    // Sent with GSO, they cross the loopback interface as one buffer and are received with GRO.
    let transmit = quinn_udp::Transmit {
        destination: (Ipv4Addr::LOCALHOST, port).into(),
        ecn: None,
        contents: &contents,
        segment_size: Some(1_000),
        src_ip: None,
    };
    sender.try_send((&client).into(), &transmit).unwrap();

    for expected in contents.chunks(1_000) {
        let mut buffer = [0; 2_000];
        let length = sink.recv(&mut buffer).unwrap();
        assert!(buffer[..length] == *expected, "{length} bytes for {}", expected.len());
    }
}

#[test]
fn closed_port_ends_its_flows_and_is_free() {
    let ingress = start();
    let a = namer("a");
    let port = publish(&ingress, |port| datagrams(port, &[a]));
    ask(&client(port), "x");

    assert!(ingress.apply(Table::default()).is_empty());

    wait_until_free(Transport::Udp, port);
    let begin = Instant::now();
    assert_eq!(wait(ingress.drained(&task(a), DEADLINE)), 0);
    assert!(begin.elapsed() < DEADLINE / 2);
}

#[test]
fn tcp_and_udp_share_a_port_number() {
    let ingress = start();
    let (bytes, flows) = (support::echo("tcp"), namer("udp"));
    let both = |port| {
        let mut table = datagrams(port, &[flows]);
        let tcp = support::table(port, ingress::AppProtocol::Bytes, &[bytes]);
        table.ports.get_mut(&port).unwrap().tcp = tcp.ports[&port].tcp.clone();
        table
    };
    let port = publish(&ingress, both);

    assert_eq!(support::line(&mut support::connect(port)), "tcp");
    assert_eq!(split_answer(&ask(&client(port), "x")).0, "udp");
}
