//! In-flight requests of a container's clients.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use crate::support::{DEADLINE, Lab, connect, eventually, inside, on_overlay, overlay, wait};

const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 3);

#[test]
fn request_counts_until_it_is_answered_and_an_idle_connection_does_not() {
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    wait(one.apply(&[overlay("net", 4097, &[])])).unwrap();
    let server = wait(one.attach("server", &on_overlay("net", SERVER))).unwrap();
    let client = wait(one.attach("client", &on_overlay("net", CLIENT))).unwrap();
    let connections_by_id =
        ["server", "client", "unknown"].map(|id| (id, wait(one.connections(id)).unwrap()));
    let in_flight = |id: &str| {
        let (_, connections) = connections_by_id.iter().find(|(of, _)| *of == id).unwrap();
        wait(connections.in_flight()).unwrap()
    };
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
    let long_enough_to_be_idle = std::time::Instant::now() + std::time::Duration::from_millis(300);
    while std::time::Instant::now() < long_enough_to_be_idle {
        assert_eq!(in_flight("server"), 1, "it is not answered");
    }
    server_stream.write_all(b"answer").unwrap();
    eventually("the answer is known to have arrived", || in_flight("server") == 0);

    let mut late = Vec::new();
    eventually("a connection that waits to be accepted is busy", || {
        late.push(connect());
        in_flight("server") == 1
    });

    let mut at_once = connect();
    at_once.write_all(b"ask").unwrap();
    let _late_accepted: Vec<TcpStream> = late.iter().map(|_| accept(&listener)).collect();
    let mut accepted = accept(&listener);
    accepted.read_exact(&mut [0; 3]).unwrap();
    eventually("only a connection with a request is busy", || in_flight("server") == 1);
    accepted.write_all(b"answer").unwrap();
    eventually("it is answered", || in_flight("server") == 0);
    drop((late, client_stream, at_once));
    eventually("closed connections are over", || in_flight("server") == 0);
}

fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = listener.accept().unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}
