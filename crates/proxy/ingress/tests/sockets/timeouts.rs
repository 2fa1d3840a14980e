//! Timeouts that a port has in place of the defaults.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use http::Response;
use http_body_util::BodyExt;
use ingress::{AppProtocol, Config, Ingress, Timeouts};
use socket2::{Domain, Socket, Type};

use crate::http2::{ask, client, echo_request, get};
use crate::http2_backends::{echo_body, http2_backend};
use crate::support::{self, DEADLINE, backend, connect, counters, eventually, line, start, wait};

const SHORT: Option<Duration> = Some(Duration::from_millis(100));
const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n";

/// Starts a proxy whose default timeouts do not expire during a test.
fn start_patient() -> Ingress {
    let long = DEADLINE * 10;
    Ingress::start(Config { threads: 1, head_timeout: long, attempt_timeout: long, ..Config::default() })
        .unwrap()
}

fn publish(ingress: &Ingress, backend: SocketAddr, timeouts: Timeouts) -> u16 {
    support::publish(ingress, |port| {
        let mut table = support::table(port, AppProtocol::Http, &[backend]);
        table.ports.get_mut(&port).unwrap().tcp_timeouts = timeouts;
        table
    })
}

fn status_line(port: u16, request: &[u8]) -> String {
    let mut stream = connect(port);
    stream.write_all(request).unwrap();
    line(&mut stream)
}

#[test]
fn connect_timeout_of_a_port_applies() {
    let ingress = start_patient();
    // With a full accept queue the kernel drops further SYNs.
    let listener = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    listener.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    listener.listen(0).unwrap();
    let address = listener.local_addr().unwrap().as_socket().unwrap();
    let _queued = TcpStream::connect(address).unwrap();
    let port = publish(&ingress, address, Timeouts { connect: SHORT, ..Timeouts::default() });

    assert_eq!(status_line(port, GET), "HTTP/1.1 504 Gateway Timeout\r");
}

#[test]
fn header_timeout_of_a_port_applies() {
    let ingress = start_patient();
    let timeouts = Timeouts { header: Some(Duration::from_secs(1)), ..Timeouts::default() };
    let port = publish(&ingress, echo_request(false, "a"), timeouts);

    assert_eq!(status_line(port, &GET[..10]), "HTTP/1.1 408 Request Timeout\r");
}

#[test]
fn idle_timeout_of_a_port_applies() {
    let ingress = start_patient();
    let timeouts = Timeouts { idle: Some(Duration::from_secs(1)), ..Timeouts::default() };
    let port = publish(&ingress, echo_request(false, "a"), timeouts);
    let mut stream = connect(port);

    stream.write_all(GET).unwrap();
    wait(async {
        let mut client = client(port).await;
        assert_eq!(ask(&mut client, get("/")).await.0, 200);
        let closed = async {
            while !client.is_closed() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(DEADLINE, closed).await.unwrap();
    });

    assert!(std::io::read_to_string(stream).unwrap().starts_with("HTTP/1.1 200 OK"));
}

#[test]
fn idle_timeout_of_a_udp_port_applies_to_open_flows() {
    let ingress = start();
    let [server, client] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let backends = [server.local_addr().unwrap()];
    let port = support::publish(&ingress, |port| support::datagrams(port, &backends));
    client.send_to(b"x", ("127.0.0.1", port)).unwrap();
    eventually("a flow", || counters(&ingress, port).active == 1);

    let mut table = support::datagrams(port, &backends);
    table.ports.get_mut(&port).unwrap().udp_timeouts.idle = SHORT;
    ingress.apply(table);

    eventually("no flow", || counters(&ingress, port).active == 0);
}

#[test]
fn stream_idle_timeout_of_a_port_ends_silent_requests() {
    let ingress = start_patient();
    let timeouts = Timeouts { stream_idle: Some(Duration::from_secs(1)), ..Timeouts::default() };
    let silent = backend(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    let without_head = http2_backend(1, |body, respond| async move {
        let _open = (body, respond);
        std::future::pending().await
    });
    let without_body = http2_backend(1, |_, mut respond| async move {
        let _open = respond.send_response(Response::new(()), false);
        std::future::pending().await
    });

    assert_eq!(status_line(publish(&ingress, silent, timeouts), GET), "HTTP/1.1 504 Gateway Timeout\r");
    wait(async {
        let mut waiting = client(publish(&ingress, without_head, timeouts)).await;
        assert_eq!(ask(&mut waiting, get("/")).await.0, 504);
        let mut waiting = client(publish(&ingress, without_body, timeouts)).await;
        let response = waiting.send_request(get("/")).await.unwrap();
        assert!(tokio::time::timeout(DEADLINE, response.into_body().collect()).await.unwrap().is_err());
    });
}

#[test]
fn upload_may_last_longer_than_the_stream_idle_timeout() {
    const LIMIT: Duration = Duration::from_secs(2);
    let ingress = Ingress::start(Config { stall_timeout: LIMIT, ..Config::default() }).unwrap();
    let port = publish(&ingress, http2_backend(1, echo_body), Timeouts::default());

    let response = wait(async {
        let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let (response, mut upload) = client.send_request(get("/").map(drop), false).unwrap();
        for number in 1..=25 {
            tokio::time::sleep(LIMIT / 20).await;
            upload.send_data("x".into(), number == 25).unwrap();
        }
        response.await.unwrap()
    });

    assert_eq!(response.status(), 200);
}

#[test]
fn zero_lifts_a_timeout() {
    let config = Config { stall_timeout: Duration::from_millis(1), ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let slow = backend(|mut stream| {
        while line(&mut stream) != "\r" {}
        std::thread::sleep(Duration::from_millis(500));
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
    });
    let port = publish(&ingress, slow, Timeouts { stream_idle: Some(Duration::ZERO), ..Timeouts::default() });

    assert_eq!(status_line(port, GET), "HTTP/1.1 204 No Content\r");
}
