//! The connections and listening ports of a container.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use network::DrainedWhen;

use crate::support::{DEADLINE, Lab, connect, eventually, inside, on_overlay, overlay, wait};

const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 3);

#[test]
fn used_connection_counts_until_it_is_closed_and_an_unused_one_does_not() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    wait(one.apply(&[overlay("net", 4097, &[])])).unwrap();
    let server = wait(one.attach("server", &on_overlay("net", SERVER))).unwrap();
    let client = wait(one.attach("client", &on_overlay("net", CLIENT))).unwrap();
    let connections_by_id =
        ["server", "client", "unknown"].map(|id| (id, wait(one.container_sockets(id)).unwrap()));
    let count = |id: &str, rule| {
        let (_, connections) = connections_by_id.iter().find(|(of, _)| *of == id).unwrap();
        wait(connections.activity(Arc::new(Vec::new), |_, _| rule)).unwrap().busy.len()
    };
    let in_flight = |id: &str| count(id, DrainedWhen::Closed);
    assert_eq!((in_flight("server"), in_flight("unknown")), (0, 0));
    let listener = inside(&server.namespace, || TcpListener::bind("0.0.0.0:80").unwrap());

    // A connection without a request is busy for a moment only, which a loaded machine may take to look at it.
    let connect = || connect(&client.namespace, SocketAddr::from((SERVER, 80)), DEADLINE).unwrap();
    let mut both_ends = None;
    eventually("a new connection is busy at the server, and not at the client", || {
        both_ends = Some((connect(), accept(&listener)));
        (in_flight("server"), in_flight("client")) == (1, 0)
    });
    let (mut client_stream, mut server_stream) = both_ends.unwrap();
    eventually("an unused connection is idle", || in_flight("server") == 0);

    client_stream.write_all(b"ask").unwrap();
    eventually("the request arrives", || in_flight("server") == 1);
    server_stream.read_exact(&mut [0; 3]).unwrap();
    let idle = DrainedWhen::IdleFor(Duration::from_millis(200));
    let end_of_pause = Instant::now() + Duration::from_millis(300);
    while Instant::now() < end_of_pause {
        assert_eq!(count("server", idle), 1, "the request has no response");
    }
    server_stream.write_all(b"first part").unwrap();
    eventually("an answered connection is idle", || count("server", idle) == 0);
    assert_eq!(in_flight("server"), 1, "the response may go on");
    assert_eq!(
        connections_by_id.each_ref().map(|(_, sockets)| sockets.established().unwrap().len()),
        [1, 0, 0]
    );
    drop(server_stream);
    eventually("a closed connection is over", || in_flight("server") == 0);

    let mut late = connect();
    late.write_all(b"ask").unwrap();
    eventually("a connection that waits to be accepted is busy", || in_flight("server") == 1);
}

#[test]
fn request_that_follows_a_response_at_once_is_in_flight_and_a_fast_response_is_not() {
    const IDLE_TIMEOUT: Duration = Duration::from_millis(200);
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    wait(one.apply(&[overlay("net", 4097, &[])])).unwrap();
    let server = wait(one.attach("server", &on_overlay("net", SERVER))).unwrap();
    let client = wait(one.attach("client", &on_overlay("net", CLIENT))).unwrap();
    let listener = inside(&server.namespace, || TcpListener::bind("0.0.0.0:80").unwrap());
    let sockets = wait(one.container_sockets("server")).unwrap();
    let client_stream = connect(&client.namespace, SocketAddr::from((SERVER, 80)), DEADLINE).unwrap();
    let server_stream = accept(&listener);
    // The process of the container that has the socket.
    let mut cat = Command::new("cat");
    cat.stdin(Stdio::piped()).stdout(OwnedFd::from(server_stream.try_clone().unwrap()));
    let mut process = inside(&server.namespace, move || cat.spawn()).unwrap();
    let pid = process.id().try_into().unwrap();
    let rule = |_, _| DrainedWhen::IdleFor(IDLE_TIMEOUT);
    let activity = || wait(sockets.activity(Arc::new(move || vec![pid]), rule)).unwrap();
    let transfer = |mut from: &TcpStream, mut to: &TcpStream| {
        from.write_all(b"x").unwrap();
        to.read_exact(&mut [0]).unwrap();
    };
    let request = || transfer(&client_stream, &server_stream);
    let respond = || transfer(&server_stream, &client_stream);

    for _ in 0..3 {
        request();
        respond();
        eventually("the connection is idle", || activity().busy.is_empty());

        request();
        respond();
        request();
        eventually("the idle timeout has passed", || {
            u128::from(sockets.established().unwrap()[0].last_received_ms) > 2 * IDLE_TIMEOUT.as_millis()
        });
        let activity = activity();
        assert_eq!((activity.busy.len(), activity.idle.len()), (1, 0));
        respond();
    }
    process.wait().unwrap();
}

#[test]
fn ports_listen_if_other_containers_can_connect_to_them() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    wait(one.apply(&[overlay("net", 4097, &[])])).unwrap();
    let server = wait(one.attach("server", &on_overlay("net", SERVER))).unwrap();
    let client = wait(one.attach("client", &on_overlay("net", CLIENT))).unwrap();
    let addresses =
        ["0.0.0.0:1", "10.0.1.2:2", "[::]:3", "[::ffff:10.0.1.2]:4", "127.0.0.1:5", "[::ffff:127.0.0.1]:6"];

    let _listeners = inside(&server.namespace, move || {
        let listeners = addresses.map(|address| TcpListener::bind(address).unwrap());
        std::fs::write("/proc/sys/net/ipv6/bindv6only", "1").unwrap();
        (listeners, TcpListener::bind("[::]:7").unwrap())
    });

    let ports = wait(one.container_sockets("server")).unwrap().listening_ports().unwrap();
    assert_eq!(ports, [1, 2, 3, 4].into());
    for port in 1..=7 {
        let connected = connect(&client.namespace, SocketAddr::from((SERVER, port)), DEADLINE);
        assert_eq!(connected.is_ok(), ports.contains(&port), "{port}");
    }
}

fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = listener.accept().unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}
