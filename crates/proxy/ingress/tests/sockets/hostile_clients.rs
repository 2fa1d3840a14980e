//! Hostile and broken clients: too many, silent, slow, and sending garbage.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::support::{
    self, DEADLINE, backend, connect, counters, echo, echoes, eventually, free_port, line, members,
};
use ingress::{AppProtocol, Config, Ingress, PublishedPort, Table, TcpPort};

const ROOM: usize = 400;
const GET: &str = "GET / HTTP/1.1\r\nHost: h\r\n\r\n";

/// Starts a backend that answers each request with the head of that request.
fn request_echo() -> SocketAddr {
    backend(|mut stream| {
        let (mut head, mut byte) = (Vec::new(), [0]);
        while let Ok(1) = stream.read(&mut byte) {
            head.push(byte[0]);
            if head.ends_with(b"\r\n\r\n") {
                let length = head.len();
                let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n");
                let _ = stream.write_all(&head);
                head.clear();
            }
        }
    })
}

/// Publishes one port for TCP and one for HTTP.
fn publish_both(ingress: &Ingress) -> (u16, u16) {
    let (echo, echo_backends) = (members(&[echo("a")]), members(&[request_echo()]));
    loop {
        let (bytes, http) = (free_port(), free_port());
        let tcp = |protocol, backends: &Vec<_>| PublishedPort {
            tcp: Some(TcpPort { carries: protocol, backends: backends.clone() }),
            ..PublishedPort::default()
        };
        let ports =
            [(bytes, tcp(AppProtocol::Bytes, &echo)), (http, tcp(AppProtocol::Http, &echo_backends))].into();
        if bytes != http && ingress.apply(Table { ports, ..Table::default() }).is_empty() {
            return (bytes, http);
        }
    }
}

fn start() -> Ingress {
    let config = Config {
        threads: 2,
        connections_max: ROOM,
        head_timeout: Duration::from_millis(500),
        ..Config::default()
    };
    Ingress::start(config).unwrap()
}

/// Sends `text` and returns the first line of the answer; empty if the connection ends without one.
fn send_request(port: u16, text: &[u8]) -> String {
    let mut stream = connect(port);
    let _ = stream.write_all(text);
    first_line(&mut stream)
}

fn first_line(stream: &mut TcpStream) -> String {
    let (mut bytes, mut byte) = (Vec::new(), [0]);
    while matches!(stream.read(&mut byte), Ok(1)) && byte[0] != b'\n' {
        bytes.push(byte[0]);
    }
    String::from_utf8_lossy(&bytes).trim_end().to_owned()
}

/// Sends a request and reads the whole response.
fn ask(stream: &mut TcpStream) {
    stream.write_all(GET.as_bytes()).unwrap();
    assert_eq!(first_line(stream), "HTTP/1.1 200 OK");
    let mut ends = || first_line(stream).is_empty();
    // One empty line ends the head, and the next the body, which is a head too.
    assert_eq!(std::iter::repeat_with(&mut ends).filter(|ends| *ends).take(2).count(), 2);
}

#[test]
fn overloaded_port_does_not_affect_other_ports() {
    let ingress = start();
    let (crowded_port, quiet_port) = publish_both(&ingress);

    // Connections that are not accepted wait in the kernel's accept queue.
    let connections: Vec<TcpStream> = (0..2 * ROOM).map(|_| connect(crowded_port)).collect();
    eventually("a full port", || counters(&ingress, crowded_port).active >= ROOM * 3 / 4);

    for _ in 0..100 {
        assert_eq!(send_request(quiet_port, GET.as_bytes()), "HTTP/1.1 200 OK");
    }
    assert!((ROOM * 3 / 4..ROOM).contains(&counters(&ingress, crowded_port).active));
    drop(connections);
    eventually("room for all", || counters(&ingress, crowded_port).active == 0);
    assert!(echoes_on(crowded_port));
}

fn echoes_on(port: u16) -> bool {
    let mut stream = connect(port);
    line(&mut stream) == "a" && echoes(&mut stream, "still there")
}

#[test]
fn slow_and_idle_clients_time_out_while_other_clients_are_served() {
    let ingress = start();
    let (_, port) = publish_both(&ingress);

    let mut slow: Vec<TcpStream> = (0..2 * ROOM).map(|_| connect(port)).collect();
    for (number, stream) in slow.iter_mut().enumerate() {
        // Half of them send nothing at all.
        let _ = stream.write_all(&GET.as_bytes()[..number % 2 * 10]);
    }
    let begin = Instant::now();
    assert_eq!(send_request(port, GET.as_bytes()), "HTTP/1.1 200 OK");
    assert!(begin.elapsed() < DEADLINE / 2, "{:?}", begin.elapsed());

    for stream in &mut slow {
        let output = first_line(stream);
        assert!(output.is_empty() || output == "HTTP/1.1 408 Request Timeout", "{output}");
    }
    eventually("no connection", || counters(&ingress, port).active == 0);
}

#[test]
fn long_idle_clients_are_served_normally() {
    /// Longer than the time after which an inactive connection loses its task.
    const SILENCE: Duration = Duration::from_millis(600);
    let ingress = support::start();
    let (_, port) = publish_both(&ingress);
    let mut clients: Vec<TcpStream> = (0..8).map(|_| connect(port)).collect();
    // One of them has not sent a request yet.
    clients.iter_mut().skip(1).for_each(ask);

    for _ in 0..2 {
        std::thread::sleep(SILENCE);
        clients.iter_mut().for_each(ask);
        clients.iter_mut().for_each(ask);
    }
    std::thread::sleep(SILENCE);
    clients.truncate(5);
    eventually("those that stay", || counters(&ingress, port).active == 5);
    let (begin, end) = GET.split_at(10);
    clients[0].write_all(begin.as_bytes()).unwrap();
    std::thread::sleep(SILENCE);
    clients[0].write_all(end.as_bytes()).unwrap();
    assert_eq!(first_line(&mut clients[0]), "HTTP/1.1 200 OK");

    let shutdown = std::thread::spawn(move || support::wait(ingress.shutdown(DEADLINE)));
    eventually("a closed port", || TcpStream::connect(("127.0.0.1", port)).is_err());
    clients[1].write_all(GET.as_bytes()).unwrap();
    let mut output = String::new();
    clients[1].read_to_string(&mut output).unwrap();
    assert!(output.starts_with("HTTP/1.1 200 OK") && output.contains("onnection: close"), "{output}");
    shutdown.join().unwrap();
}

#[test]
fn garbage_is_refused_without_affecting_other_clients() {
    let ingress = start();
    let (_, port) = publish_both(&ingress);
    let mut other = connect(port);
    ask(&mut other);

    let tls = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 hello";
    let zeros = [0; 70_000];
    let binary: Vec<u8> =
        (0..5000_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    let garbage: [&[u8]; 6] = [
        tls,
        &zeros,
        &binary,
        b"\r\n\r\n\r\n\r\n",
        b"GET\r\n\r\n",
        b"PROXY TCP4 1.1.1.1 2.2.2.2 1 2\r\nGET / HTTP/1.1\r\n\r\n",
    ];
    for garbage in garbage {
        let output = send_request(port, garbage);
        let is_refused = ["HTTP/1.1 400 ", "HTTP/1.1 431 ", "HTTP/1.1 408 ", "HTTP/1.1 505 "]
            .iter()
            .any(|start| output.starts_with(start));
        assert!(
            is_refused || output.is_empty(),
            "{output:?} to {:?}",
            String::from_utf8_lossy(&garbage[..10.min(garbage.len())])
        );
    }

    ask(&mut other);
    assert_eq!(counters(&ingress, port).refused, 0, "no backend heard of it");
    eventually("one connection", || counters(&ingress, port).active == 1);
}

#[test]
fn forged_proxy_header_is_treated_as_payload() {
    const FORGED: &str = "PROXY TCP4 9.9.9.9 8.8.8.8 1 2\r\n";
    let ingress = start();
    let (bytes, http) = publish_both(&ingress);

    let mut client = connect(bytes);
    assert_eq!(line(&mut client), "a");
    assert!(echoes(&mut client, FORGED));

    let output = send_request(http, format!("{FORGED}{GET}").as_bytes());
    assert!(output.starts_with("HTTP/1.1 505 "), "{output}");
}
