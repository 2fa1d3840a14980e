//! Published UDP ports: datagrams to any node reach a replica, and its responses reach the client.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use crate::support::{Client, Lab, Service, eventually};

/// A UDP echo server.
const ECHO: &str = "cron perl -e 'use Socket; socket(S, PF_INET, SOCK_DGRAM, 17) || die; \
    bind(S, sockaddr_in(9000, INADDR_ANY)) || die; while ($a = recv(S, $b, 99, 0)) { send(S, \"got $b\", 0, $a) }'";

#[test]
fn datagrams_are_answered_on_every_node() {
    let lab = Lab::start("udp", 1, 1);
    let [client, _] = Client::both(&lab, "m1");
    for host in lab.hosts() {
        Client { host, ..client }.load("cron");
    }
    let service = Service::create(&lab, "m1", "echo", &format!("--publish 9000:9000/udp {ECHO}"));
    service.wait_until_running(1);

    for host in lab.hosts() {
        eventually(&format!("{host} forwards datagrams"), || request(lab.address(host)));
    }
    service.remove();
    lab.wait_until_clean();
}

fn request(host: Ipv4Addr) -> Result<(), String> {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    socket.connect((host, 9000)).unwrap();
    let mut response = [0; 99];
    let length =
        socket.send(b"hello").and_then(|_| socket.recv(&mut response)).map_err(|error| error.to_string())?;
    if &response[..length] == b"got hello" { Ok(()) } else { Err(format!("{:?}", &response[..length])) }
}
