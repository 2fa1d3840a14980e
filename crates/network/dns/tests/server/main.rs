//! The server with real sockets, and upstream servers with all kinds of faults.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod support;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use dns::{Config, Server, Upstream, Zone};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use support::{Behaviour, Container, MockUpstream, back, question};

const QUICK: Duration = Duration::from_millis(300);
/// Longer than any client waits: an answer proves that the server has not waited for this timeout.
const LONG: Duration = Duration::from_secs(100);

fn server() -> Server {
    Server::new(Config { attempt_timeout: LONG, total_timeout: LONG, ..Config::default() })
}

#[tokio::test(flavor = "multi_thread")]
async fn names_resolve_over_udp_and_tcp() {
    let server = server();
    server.put_zone("n1", back(3));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);

    for ask in [Container::ask_udp, Container::ask_tcp] {
        let web = ask(&container, "WEB.", RecordType::A).unwrap();
        let ipv6 = ask(&container, "web", RecordType::AAAA).unwrap();
        let idle = ask(&container, "idle", RecordType::A).unwrap();
        let reverse = ask(&container, "1.1.0.10.in-addr.arpa", RecordType::PTR).unwrap();
        let external = ask(&container, "example.com", RecordType::A).unwrap();

        assert_eq!((web.addresses().len(), web.ttls()), (3, vec![2, 2, 2]));
        assert_eq!((ipv6.code(), ipv6.addresses().len()), (ResponseCode::NoError, 0));
        assert_eq!(idle.addresses(), [Ipv4Addr::new(10, 0, 9, 9)]);
        assert_eq!(idle.ttls(), [600]);
        assert_eq!(reverse.names(), ["web.1.back."]);
        assert_eq!(external.code(), ResponseCode::ServFail);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn host_docker_internal_is_the_gateway_unless_it_is_an_alias() {
    let (server, name) = (server(), "host.docker.internal");
    server.put_zone("n1", Zone::new("front", &[], &[support::member(name, 9)]));
    let plain = Container::serve(&server, "c1", &[], Upstream::Disabled);
    let with_alias = Container::serve(&server, "c2", &["n1"], Upstream::Disabled);

    let gateway = plain.ask_udp("Host.Docker.Internal.", RecordType::A).unwrap();
    let ipv6 = plain.ask_udp(name, RecordType::AAAA).unwrap();
    let alias = with_alias.ask_udp(name, RecordType::A).unwrap();

    assert_eq!(gateway.addresses(), [Ipv4Addr::new(172, 31, 0, 1)]);
    assert_eq!((ipv6.code(), ipv6.addresses().len()), (ResponseCode::NoError, 0));
    assert_eq!(alias.addresses(), [Ipv4Addr::new(10, 0, 2, 9)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn address_order_varies_between_responses() {
    let server = server();
    server.put_zone("n1", back(3));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);

    let first: std::collections::BTreeSet<Ipv4Addr> =
        (0..60).map(|_| container.ask_udp("web", RecordType::A).unwrap().addresses()[0]).collect();

    assert_eq!(first.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn container_resolves_only_current_names_of_its_own_networks() {
    let server = server();
    server.put_zone("n1", back(1));
    server.put_zone("n2", Zone::new("front", &[], &[support::member("shop", 9)]));
    let one = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    let two = Container::serve(&server, "c2", &["n2", "n1"], Upstream::Disabled);

    assert_eq!(one.ask_udp("shop", RecordType::A).unwrap().code(), ResponseCode::ServFail);
    assert_eq!(two.ask_udp("shop", RecordType::A).unwrap().addresses().len(), 1);
    server.put_zone("n1", back(2));
    assert_eq!(one.ask_udp("web", RecordType::A).unwrap().addresses().len(), 2);
    assert_eq!(two.ask_udp("web", RecordType::A).unwrap().addresses().len(), 2);
    assert!(server.replace("c1", support::client(&["n2"], Upstream::Disabled)));
    assert_eq!(one.ask_udp("shop", RecordType::A).unwrap().addresses().len(), 1);
    server.remove_zone("n2");
    assert_eq!(one.ask_udp("shop", RecordType::A).unwrap().code(), ResponseCode::ServFail);
    assert_eq!(server.served(), ["c1", "c2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_container_is_no_longer_served() {
    let server = server();
    server.put_zone("n1", back(1));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    assert!(container.ask_udp("web", RecordType::A).is_some());

    server.stop("c1");

    support::eventually("the sockets are closed", || TcpStream::connect(container.tcp).is_err());
    assert!(!server.replace("c1", support::client(&[], Upstream::Host)));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_responses_are_truncated_over_udp_and_complete_over_tcp() {
    let server = server();
    server.put_zone("n1", back(1000));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);

    let truncated = container.ask_udp("web", RecordType::A).unwrap();
    let complete = container.ask_tcp("web", RecordType::A).unwrap();

    assert!(truncated.is_truncated() && !truncated.addresses().is_empty());
    assert!(!complete.is_truncated());
    assert_eq!(complete.addresses().len(), 1000);
}

#[tokio::test(flavor = "multi_thread")]
async fn external_names_are_forwarded_upstream() {
    for (behaviours, code, attempt_timeout, total_timeout) in [
        (vec![Behaviour::Answers], ResponseCode::NoError, LONG, LONG),
        (vec![Behaviour::Silent, Behaviour::Answers], ResponseCode::NoError, QUICK, LONG),
        (vec![Behaviour::Closed, Behaviour::Answers], ResponseCode::NoError, QUICK, LONG),
        (vec![Behaviour::Fails, Behaviour::Answers], ResponseCode::NoError, LONG, LONG),
        (vec![Behaviour::Lies, Behaviour::Answers], ResponseCode::NoError, QUICK, LONG),
        (vec![Behaviour::Forgets], ResponseCode::NoError, 3 * QUICK, LONG),
        (vec![Behaviour::KnowsNothing, Behaviour::Answers], ResponseCode::NXDomain, LONG, LONG),
        (vec![Behaviour::Fails], ResponseCode::ServFail, LONG, LONG),
        (vec![Behaviour::Silent], ResponseCode::ServFail, QUICK, LONG),
        (vec![Behaviour::Silent, Behaviour::Silent, Behaviour::Silent], ResponseCode::ServFail, LONG, QUICK),
        (vec![], ResponseCode::ServFail, LONG, LONG),
    ] {
        let upstream_servers: Vec<MockUpstream> =
            behaviours.iter().map(|behaviour| MockUpstream::start(*behaviour)).collect();
        let server = Server::new(Config { attempt_timeout, total_timeout, ..Config::default() });
        let upstream = Upstream::Servers(
            upstream_servers.iter().map(|upstream_server| upstream_server.address).collect(),
        );
        let container = Container::serve(&server, "c1", &[], upstream);

        for ask in [Container::ask_udp, Container::ask_tcp] {
            let answer = ask(&container, "example.com", RecordType::A).unwrap();

            assert_eq!(answer.code(), code, "{behaviours:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_upstream_response_is_retried_over_tcp() {
    let upstream_server = MockUpstream::start(Behaviour::CutsOff);
    let server = server();
    let container = Container::serve(&server, "c1", &[], Upstream::Servers(vec![upstream_server.address]));

    let truncated = container.ask_udp("example.com", RecordType::A).unwrap();
    let complete = container.ask_tcp("example.com", RecordType::A).unwrap();

    assert_eq!((truncated.is_truncated(), truncated.addresses().len()), (true, 30));
    assert_eq!((complete.is_truncated(), complete.addresses().len()), (false, 100));
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_answer_is_passed_on_if_its_server_is_silent_over_tcp() {
    let upstream_server = MockUpstream::start(Behaviour::CutsOffWithoutTcp);
    let server = Server::new(Config { attempt_timeout: 3 * QUICK, ..Config::default() });
    let container = Container::serve(&server, "c1", &[], Upstream::Servers(vec![upstream_server.address]));

    let answer = container.ask_udp("example.com", RecordType::A).unwrap();

    assert_eq!((answer.is_truncated(), answer.addresses().len()), (true, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn host_nameservers_are_read_from_resolv_conf() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("resolv.conf");
    std::fs::write(&path, "# nobody\n").unwrap();
    let server = Server::new(Config { resolv_conf: path, ..Config::default() });
    let container = Container::serve(&server, "c1", &[], Upstream::Host);

    assert_eq!(container.ask_udp("example.com", RecordType::A).unwrap().code(), ResponseCode::ServFail);
}

#[tokio::test(flavor = "multi_thread")]
async fn local_names_resolve_while_queries_to_unresponsive_upstreams_accumulate() {
    let upstream_server = MockUpstream::start(Behaviour::Silent);
    let server = server();
    server.put_zone("n1", back(1));
    let container =
        Container::serve(&server, "c1", &["n1"], Upstream::Servers(vec![upstream_server.address]));
    let flood = container.client();
    for number in 0..200 {
        flood.send_to(&question(number, "example.com", RecordType::A), container.udp).unwrap();
    }

    let mut refused = 0;
    let mut buffer = [0; 512];
    while refused < 72 && flood.recv(&mut buffer).is_ok() {
        refused += 1;
    }

    assert_eq!(refused, 72, "what is above 128 is refused at once");
    assert_eq!(container.ask_udp("web", RecordType::A).unwrap().addresses().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_and_idle_connections_do_not_block_other_clients() {
    let server = server();
    server.put_zone("n1", back(1));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    let idle: Vec<TcpStream> = (0..20).map(|_| TcpStream::connect(container.tcp).unwrap()).collect();
    let noise_socket = container.client();
    for length in 0..300 {
        noise_socket.send_to(&vec![length as u8; length], container.udp).unwrap();
    }
    let mut half = TcpStream::connect(container.tcp).unwrap();
    half.write_all(&[0, 40, 1, 2, 3]).unwrap();

    assert_eq!(container.ask_udp("web", RecordType::A).unwrap().addresses().len(), 1);
    assert_eq!(container.ask_tcp("web", RecordType::A).unwrap().addresses().len(), 1);
    let mut invalid_client = TcpStream::connect(container.tcp).unwrap();
    invalid_client.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    invalid_client.write_all(&[0, 3, 1, 2, 3]).unwrap();
    assert_eq!(invalid_client.read(&mut [0; 8]).unwrap(), 0, "what is no message ends a connection");
    drop(idle);
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_above_the_limit_waits_until_another_ends() {
    let server = server();
    server.put_zone("n1", back(1));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    let query = question(1, "web", RecordType::A);
    let ask = || {
        let mut stream = TcpStream::connect(container.tcp).unwrap();
        stream.write_all(&[&(query.len() as u16).to_be_bytes()[..], &query].concat()).unwrap();
        stream
    };
    let is_answered = |stream: &mut TcpStream, wait| {
        stream.set_read_timeout(Some(wait)).unwrap();
        support::read_framed(stream).is_ok()
    };
    let deadline = Duration::from_secs(10);
    let mut open: Vec<TcpStream> = (0..32).map(|_| ask()).collect();
    assert!(open.iter_mut().all(|stream| is_answered(stream, deadline)));

    let mut further = ask();

    assert!(!is_answered(&mut further, QUICK));
    open.pop();
    assert!(is_answered(&mut further, deadline));
}

#[tokio::test(flavor = "multi_thread")]
async fn tcp_connection_serves_many_queries() {
    let server = server();
    server.put_zone("n1", back(1));
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    let mut stream = TcpStream::connect(container.tcp).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();

    let framed = |number: u16| {
        let bytes = question(number, "web", RecordType::A);
        [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
    };
    stream.write_all(&(1..=5).flat_map(framed).collect::<Vec<u8>>()).unwrap();

    for number in 1..=5u16 {
        assert_eq!(support::read_framed(&mut stream).unwrap()[..2], number.to_be_bytes());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn thousand_containers_are_served_without_a_thread_or_much_memory_each() {
    let server = server();
    server.put_zone("n1", back(1));
    let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
    let before = threads();
    let memory_before = support::resident_bytes();

    let containers: Vec<Container> = (0..400)
        .map(|each| Container::serve(&server, &format!("c{each}"), &["n1"], Upstream::Disabled))
        .collect();
    for container in &containers {
        assert_eq!(container.ask_udp("web", RecordType::A).unwrap().addresses().len(), 1);
    }

    let each = support::resident_bytes().saturating_sub(memory_before) / 400;
    eprintln!("{each} bytes per container");
    assert!(threads() <= before + 8, "threads do not grow with containers");
    assert!(each < 40_000, "{each} bytes per container");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_lookup_outlives_its_container_unless_the_name_has_resolved() {
    let server = server();
    let container = Container::serve(&server, "c1", &["n1"], Upstream::Disabled);
    for (name, kind) in [("web", RecordType::A), ("shop_db", RecordType::A), ("mail", RecordType::AAAA)] {
        container.ask_udp(name, kind).unwrap();
    }

    server.put_zone("n1", back(1));
    container.ask_udp("web", RecordType::A).unwrap();
    server.stop("c1");

    let names: Vec<String> = server.failed_lookups().into_iter().map(|lookup| lookup.name).collect();
    assert_eq!(names, ["shop_db"]);
}
