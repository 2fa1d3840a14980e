//! The limit of concurrency, the queue, holding without replicas, and the measurement of load.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::num::NonZeroU32;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use ingress::AppProtocol::{Bytes, Http};
use ingress::{Backend, Config, Ingress, Policy, Table};

use crate::http::{Client, GET, POST, named, ok, web};
use crate::http2;
use crate::routes::EdgeProxy;
use crate::service::{ID, Service, table, wait_for_queue};
use crate::support::{DEADLINE, backend, connect, echo, eventually, publish, refusing, task, wait};

const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable";
pub const BLOCK: &str = "GET /block HTTP/1.1\r\nHost: shop.test\r\n\r\n";
const ROUTED: &str = "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n";

pub fn limited() -> Policy {
    Policy { max_concurrency: NonZeroU32::new(1), is_measured: true, ..Policy::default() }
}

fn holding() -> Policy {
    Policy { holds_from_zero: true, is_measured: true, ..Policy::default() }
}

/// Starts a backend that answers requests for `/block` once the sender is dropped.
pub fn blocking() -> (SocketAddr, mpsc::Sender<()>) {
    let (release, released) = mpsc::channel();
    let released = Mutex::new(released);
    let address = web(move |request| {
        if request.first.contains("/block") {
            let _ = released.lock().unwrap().recv();
        }
        Some(ok("old"))
    });
    (address, release)
}

/// Sends a request, and waits until it is in flight or queued.
pub fn send(ingress: &Ingress, port: u16, request: &str) -> Client {
    let (before, mut client) = (ingress.load()[ID].requests, Client::new(port));
    client.send(request);
    eventually("the request has arrived", || ingress.load()[ID].requests > before);
    client
}

#[test]
fn new_replica_takes_over_the_queue_in_order() {
    let (old, _release) = blocking();
    let service = Service::start(Http, limited(), &[old]);
    let [_blocked, queued @ ..] =
        [BLOCK, GET, POST, GET].map(|text| send(&service.ingress, service.port, text));
    let load = service.load();
    assert_eq!((load.requests, load.waiting, load.arrived), (4, 3, 4));

    let served = AtomicUsize::new(0);
    service.update(limited(), &[old, web(move |_| Some(ok(&served.fetch_add(1, SeqCst).to_string())))]);

    assert_eq!(queued.map(|mut client| client.read().body), ["0", "1", "2"]);
}

#[test]
fn limit_holds_for_all_threads_and_during_failover() {
    let replica = || {
        let active = AtomicUsize::new(0);
        web(move |_| {
            active.fetch_add(1, SeqCst);
            std::thread::sleep(Duration::from_millis(1));
            Some(ok(&active.fetch_sub(1, SeqCst).to_string()))
        })
    };
    let service = Service::start(Http, limited(), &[replica(), replica(), refusing()]);

    std::thread::scope(|scope| {
        for _ in 0..16 {
            let mut client = Client::new(service.port);
            scope.spawn(move || (0..20).for_each(|_| assert_eq!(client.ask(POST).body, "1")));
        }
    });

    eventually("the load stops growing", || service.load().request_time == service.load().request_time);
    let load = service.load();
    assert_eq!((load.requests, load.arrived, load.rejected), (0, 320, 0));
    assert!(load.request_time >= Duration::from_millis(320), "{load:?}");
}

#[test]
fn request_beyond_the_length_or_the_timeout_of_the_queue_gets_503() {
    let full = Policy { queue_length: 1, ..limited() };
    let slow = Policy { queue_timeout: Duration::from_millis(20), ..limited() };
    for (policy, expected) in [(full, (2, 0)), (slow, (0, 2))] {
        let (replica, _release) = blocking();
        let service = Service::start(Http, limited(), &[replica]);
        let _clients = [BLOCK, GET].map(|text| send(&service.ingress, service.port, text));
        service.update(policy, &[replica]);

        let response = Client::new(service.port).ask(GET);
        let (status, fields, _) =
            wait(async { http2::ask(&mut http2::client(service.port).await, http2::get("/")).await });

        assert_eq!((response.first.as_str(), response.field("retry-after")), (UNAVAILABLE, "1"));
        assert_eq!((status.as_u16(), fields["retry-after"].to_str().unwrap()), (503, "1"));
        assert_eq!((service.counters().queue_overflows, service.counters().queue_timeouts), expected);
        assert_eq!((service.load().rejected, service.load().waiting), (2, 1));
    }
}

#[test]
fn held_connection_beyond_the_length_or_the_timeout_of_the_queue_is_reset() {
    let full = Policy { queue_length: 1, ..holding() };
    let slow = Policy { queue_timeout: Duration::from_millis(200), ..holding() };
    for (policy, expected) in [(full, (1, 0)), (slow, (0, 1))] {
        let service = Service::start(Bytes, holding(), &[]);
        let _held = connect(service.port);
        wait_for_queue(&service.ingress, 1);
        service.update(policy, &[]);

        let result = TcpStream::connect((Ipv4Addr::LOCALHOST, service.port)).and_then(|mut client| {
            client.set_read_timeout(Some(DEADLINE))?;
            client.read(&mut [0])
        });

        assert_eq!(result.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
        assert_eq!((service.counters().queue_overflows, service.counters().queue_timeouts), expected);
    }
}

#[test]
fn client_that_leaves_frees_its_place() {
    let [http, tcp] = [Http, Bytes].map(|protocol| Service::start(protocol, holding(), &[]));
    let mut clients = [GET, POST.trim_end_matches("body")].map(|text| send(&http.ingress, http.port, text));
    clients[1].send("body");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut http2_client = runtime.block_on(http2::client(http.port));
    let stream = http2_client.send_request(http2::get("/"));
    let connection = connect(tcp.port);
    wait_for_queue(&http.ingress, 3);
    wait_for_queue(&tcp.ingress, 1);

    drop((clients, stream, connection));

    for service in [http, tcp] {
        wait_for_queue(&service.ingress, 0);
        assert_eq!(service.load().rejected, 0);
    }
}

#[test]
fn connection_is_held_with_its_data_until_the_first_replica() {
    let service = Service::start(Bytes, holding(), &[]);
    let (held, mut client) = (service.ingress.held_services(), connect(service.port));
    client.write_all(b"early").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    let known = held.wait(&BTreeSet::new(), DEADLINE).unwrap();
    assert_eq!((&known, service.load().connections), (&[ID.to_owned()].into(), 1));

    service.update(holding(), &[echo("first")]);

    let mut received = String::new();
    client.read_to_string(&mut received).unwrap();
    assert_eq!(received, "first\nearly");
    assert_eq!(held.wait(&known, DEADLINE), Some(BTreeSet::new()));
}

#[test]
fn time_in_the_queue_does_not_count_as_idle() {
    let service = Service::start(Http, holding(), &[]);
    let mut with_timeout = table(service.port, Http, holding(), &[]);
    with_timeout.ports.get_mut(&service.port).unwrap().tcp_timeouts.stream_idle =
        Some(Duration::from_secs(1));
    service.ingress.apply(with_timeout);
    let mut client = send(&service.ingress, service.port, POST);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut http2_client = runtime.block_on(http2::client(service.port));
    let response = http2_client.send_request(http2::get("/"));
    wait_for_queue(&service.ingress, 2);
    eventually("both have waited for longer", || service.load().request_time > Duration::from_millis(2600));

    service.update(holding(), &[named("first")]);

    assert_eq!(client.read().body, "first");
    assert_eq!(runtime.block_on(response).unwrap().status(), 200);
}

#[test]
fn queue_is_released_when_the_limit_is_removed() {
    let (replica, _release) = blocking();
    let service = Service::start(Http, limited(), &[replica]);
    let [_blocked, mut queued] = [BLOCK, GET].map(|text| send(&service.ingress, service.port, text));

    service.update(Policy::default(), &[replica]);

    assert_eq!(queued.read().body, "old");
}

#[test]
fn held_request_is_rejected_once_no_replica_can_come() {
    let [removed, reassigned, stopped] = [(); 3].map(|()| Service::start(Http, holding(), &[]));
    let clients = [&removed, &reassigned, &stopped].map(|service| send(&service.ingress, service.port, GET));
    let mut other = table(reassigned.port, Http, holding(), &[named("other")]);
    other.ports.get_mut(&reassigned.port).unwrap().tcp_service_id = "other".into();

    removed.ingress.apply(Table::default());
    reassigned.ingress.apply(other);
    wait(stopped.ingress.shutdown(DEADLINE));

    assert_eq!(clients.map(|mut client| client.read().first), [UNAVAILABLE; 3]);
    assert_eq!(removed.ingress.service_counters(), []);
}

#[test]
fn upgraded_connection_counts_as_load_but_not_against_the_limit() {
    const FIELDS: &str = "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n";
    let replica = web(|_| Some(format!("HTTP/1.1 101 Switching Protocols\r\n{FIELDS}")));
    let service = Service::start(Http, limited(), &[replica]);
    let mut clients = [(); 3].map(|()| Client::new(service.port));

    for client in &mut clients {
        assert!(client.ask(&format!("GET / HTTP/1.1\r\nHost: h\r\n{FIELDS}")).first.contains("101"));
    }

    assert_eq!(service.load().requests, 3);
}

#[test]
fn routes_and_ports_share_the_limit_of_a_replica() {
    let (edge, (replica, release)) = (EdgeProxy::start(&[]), blocking());
    let other_address = Backend::new(named("port"), task(replica));
    let port = publish(&edge.ingress, |port| {
        let Table { ports, routing, .. } = edge.table(&[("http://shop.test", "", &[replica])]);
        let mut table = Table { routing, ..table(port, Http, limited(), &[]) };
        table.ports.get_mut(&port).unwrap().tcp.as_mut().unwrap().backends.push(other_address.clone());
        table.ports.extend(ports);
        table
    });

    let _blocked = send(&edge.ingress, edge.http, BLOCK);
    let mut queued = send(&edge.ingress, port, GET);

    wait_for_queue(&edge.ingress, 1);
    drop(release);
    assert_eq!(queued.read().body, "port");
}

#[test]
fn sticky_request_waits_for_its_replica_and_blocks_no_other() {
    let (edge, (replica, release)) = (EdgeProxy::start(&[]), blocking());
    let mut table = edge.table(&[("http://shop.test", "sticky=s", &[replica])]);
    table.routing.services.get_mut(ID).unwrap().backends =
        ["a", "b"].map(|id| Backend::new(replica, id)).into();
    table.policies.insert(ID.into(), limited());
    edge.ingress.apply(table);
    let sticky = |text: &str| send(&edge.ingress, edge.http, &text.replace("Host", "Cookie: s=a\r\nHost"));
    let [_blocked, mut queued] = [BLOCK, ROUTED].map(sticky);

    let other = Client::new(edge.http).ask(ROUTED);

    assert!(other.field("set-cookie").starts_with("s=b;"), "{other:?}");
    wait_for_queue(&edge.ingress, 1);
    drop(release);
    let response = queued.read();
    assert_eq!((response.body.as_str(), response.field("set-cookie")), ("old", ""));
}

#[test]
fn weighted_route_holds_the_share_of_a_service_without_replicas() {
    let edge = EdgeProxy::start(&[]);
    let url = "http://shop.test";
    let mut scaled =
        edge.table(&[(url, "weight=1", &[named("first")]), (url, "weight=0", &[named("other")])]);
    scaled.policies.insert(ID.into(), holding());
    let mut at_zero = scaled.clone();
    at_zero.routing.services.get_mut(ID).unwrap().backends.clear();
    edge.ingress.apply(at_zero);
    let mut client = send(&edge.ingress, edge.http, ROUTED);

    edge.ingress.apply(scaled);

    assert_eq!(client.read().body, "first");
}

#[test]
fn queue_waits_while_its_only_replica_refuses_connections() {
    let config = Config { threads: 2, refused_timeout: DEADLINE, ..Config::default() };
    let (ingress, crashed) = (Ingress::start(config).unwrap(), refusing());
    let port = publish(&ingress, |port| table(port, Http, limited(), &[crashed]));
    let clients = [POST; 3].map(|text| send(&ingress, port, text));
    eventually("the first has tried again", || ingress.counters()[0].backends[0].failed > 3);
    assert_eq!(ingress.load()[ID].waiting, 2);

    ingress.apply(table(port, Http, limited(), &[named("new")]));

    assert_eq!(clients.map(|mut client| client.read().body), ["new"; 3]);
}

#[test]
fn server_that_handles_one_connection_at_a_time_serves_all_nodes() {
    let turn = Mutex::new(());
    let serial = backend(move |mut stream| {
        let _turn = turn.lock().unwrap();
        stream.set_read_timeout(None).unwrap();
        while let Ok(1..) = stream.read(&mut [0; 4096]) {
            let _ = stream.write_all(ok("serial").as_bytes());
        }
    });
    let nodes = [(); 2].map(|()| Service::start(Http, limited(), &[serial]));

    for node in &nodes {
        assert_eq!(Client::new(node.port).ask(GET).body, "serial");
        assert_eq!(
            wait(async { http2::ask(&mut http2::client(node.port).await, http2::get("/")).await }).2,
            "serial"
        );
    }
}
