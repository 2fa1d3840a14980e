//! The evidence that a container answers its clients.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use network::ResponseMonitor;

use crate::support::{DEADLINE, Lab, connect, inside, node, wait};

/// Starts a process like a container on the network of the first host, which has this socket.
fn observe(lab: &Lab, socket: OwnedFd) -> (Child, ResponseMonitor) {
    let mut command = Command::new("sh");
    command.args(["-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(socket);
    let mut process = inside(&lab.host(1), move || command.spawn()).unwrap();
    process.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let pid = process.id().try_into().unwrap();
    let monitor = wait(lab.open(1).response_monitor(pid, Arc::new(move || vec![pid])));
    (process, monitor.unwrap().unwrap())
}

fn has_answered(monitor: &mut ResponseMonitor) -> bool {
    wait(monitor.responses(Duration::MAX)).unwrap().to_clients
}

#[test]
fn on_the_host_network_only_the_responses_of_the_container_count() {
    let lab = Lab::new(2, 1500);
    let [own, other] =
        inside(&lab.host(1), || [80, 22].map(|port| TcpListener::bind((node(1), port)).unwrap()));
    let (mut process, mut monitor) = observe(&lab, own.try_clone().unwrap().into());

    for (listener, expected) in [(other, false), (own, true)] {
        let mut client = connect(&lab.host(2), listener.local_addr().unwrap(), DEADLINE).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        client.write_all(b"x").unwrap();
        server.read_exact(&mut [0]).unwrap();
        assert!(!has_answered(&mut monitor));
        server.write_all(b"x").unwrap();
        client.read_exact(&mut [0]).unwrap();

        assert_eq!(has_answered(&mut monitor), expected);
    }
    process.wait().unwrap();
}

#[test]
fn udp_server_has_answered_once_it_sends_from_a_port_that_gets_requests() {
    let lab = Lab::new(2, 1500);
    let bind = |host, port: u16| inside(&lab.host(host), move || UdpSocket::bind(("::", port)).unwrap());
    let (own, other, remote, local) = (bind(1, 53), bind(1, 123), bind(2, 1000), bind(1, 1000));
    let (mut process, mut monitor) = observe(&lab, own.try_clone().unwrap().into());
    let [one, two] = [1, 2].map(|host| node(host).to_ipv6_mapped());
    let loopback = std::net::Ipv6Addr::LOCALHOST;
    let locally = [(&local, loopback, &own), (&own, loopback, &local)];

    for (case, datagrams, expected) in [
        ("another program", vec![(&remote, one, &other), (&other, two, &remote)], false),
        ("a response", vec![(&remote, one, &own), (&own, two, &remote)], true),
        ("no response", vec![(&remote, one, &own)], false),
        ("no request", vec![(&own, two, &remote)], false),
        ("a flood", [vec![(&remote, one, &own); 900], vec![(&own, two, &remote)]].concat(), true),
        ("a probe", locally.to_vec(), false),
        ("local clients", locally.repeat(20), true),
    ] {
        for (from, address, to) in datagrams {
            from.send_to(b"x", SocketAddr::from((address, to.local_addr().unwrap().port()))).unwrap();
            to.set_read_timeout(Some(DEADLINE)).unwrap();
            to.recv(&mut [0]).unwrap();
        }

        assert_eq!(has_answered(&mut monitor), expected, "{case}");
    }
    process.wait().unwrap();
}
