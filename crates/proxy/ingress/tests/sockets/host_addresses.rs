//! Ports that are open on single addresses.

use std::net::{SocketAddr, TcpStream, UdpSocket};

use ingress::{AppProtocol, Config, Ingress, ServiceChange, Table};

use crate::support::{DEADLINE, datagrams, echo, eventually, line, publish, start, table, wait};

const ADDRESSES: [&str; 3] = ["127.0.0.2", "127.0.0.3", "::1"];

fn on(addresses: &[&str], mut table: Table) -> Table {
    for port in table.ports.values_mut() {
        port.tcp_host_ips = addresses.iter().map(|address| address.parse().unwrap()).collect();
        port.udp_host_ips.clone_from(&port.tcp_host_ips);
    }
    table
}

fn tcp(addresses: &[&str], port: u16, backend: SocketAddr) -> Table {
    on(addresses, table(port, AppProtocol::Bytes, &[backend]))
}

#[track_caller]
fn assert_open(ingress: &Ingress, port: u16, addresses: &[&str]) {
    eventually("the port is open", || ingress.problems().is_empty());
    let expected = if addresses.is_empty() { &ADDRESSES } else { addresses };
    for address in ADDRESSES {
        let connect = || TcpStream::connect((address, port));
        if expected.contains(&address) {
            let mut stream = connect().unwrap();
            stream.set_read_timeout(Some(DEADLINE)).unwrap();
            assert_eq!(line(&mut stream), "a", "{address}");
        } else {
            // A child process of another test has a copy of the former listener until it executes its program.
            eventually(&format!("{address} is closed"), || connect().is_err());
        }
    }
}

#[test]
fn port_follows_its_addresses() {
    let (ingress, backend) = (start(), echo("a"));
    let port = publish(&ingress, |port| tcp(&[], port, backend));

    for addresses in [&ADDRESSES[..1], &ADDRESSES[1..]] {
        ingress.apply(tcp(addresses, port, backend));

        assert_open(&ingress, port, addresses);
    }
}

#[test]
fn change_of_one_port_leaves_the_others_open() {
    let (ingress, backend) = (start(), echo("a"));
    let other = publish(&ingress, |port| tcp(&[], port, backend));
    let port = publish(&ingress, |port| {
        let mut both = tcp(&[], other, backend);
        both.ports.extend(tcp(&[], port, backend).ports);
        both
    });
    let after = tcp(&ADDRESSES[1..], port, backend);

    ingress.change_services(ServiceChange { before: tcp(&[], port, backend), after: after.clone() });
    assert_open(&ingress, port, &ADDRESSES[1..]);
    ingress.change_services(ServiceChange { before: after, after: Table::default() });

    assert_eq!(ingress.counters().len(), 1);
    assert_open(&ingress, other, &[]);
}

#[test]
fn inherited_sockets_are_used_only_for_the_same_addresses() {
    let (mut ingress, backend) = (start(), echo("a"));
    let port = publish(&ingress, |port| tcp(&[], port, backend));

    for (addresses, is_same) in [(&ADDRESSES[1..], false), (&ADDRESSES[1..], true), (&ADDRESSES[..1], false)]
    {
        let sockets = ingress.listening_sockets().unwrap();
        wait(ingress.shutdown(DEADLINE));
        let queued =
            addresses.iter().filter(|_| is_same).map(|address| TcpStream::connect((*address, port)).unwrap());
        let mut queued: Vec<TcpStream> = queued.collect();
        ingress = Ingress::resume(Config { threads: 3, ..Config::default() }, sockets).unwrap();
        ingress.apply(tcp(addresses, port, backend));

        assert_open(&ingress, port, addresses);
        assert!(queued.iter_mut().all(|stream| line(stream) == "a"));
    }
}

#[test]
fn datagrams_arrive_only_at_the_addresses_of_their_port() {
    let (ingress, backend) = (start(), UdpSocket::bind("127.0.0.1:0").unwrap());
    backend.set_read_timeout(Some(DEADLINE)).unwrap();
    let port =
        publish(&ingress, |port| on(&ADDRESSES[1..], datagrams(port, &[backend.local_addr().unwrap()])));

    for (address, is_open) in ADDRESSES.into_iter().zip([false, true, true]) {
        let client = UdpSocket::bind((address, 0)).unwrap();
        client.set_read_timeout(Some(DEADLINE)).unwrap();
        client.connect((address, port)).unwrap();
        client.send(b"?").unwrap();
        if is_open {
            backend.send_to(b"!", backend.recv_from(&mut [0]).unwrap().1).unwrap();
        }

        let expected = if is_open { Ok(1) } else { Err(std::io::ErrorKind::ConnectionRefused) };
        assert_eq!(client.recv(&mut [0]).map_err(|error| error.kind()), expected, "{address}");
    }
}
