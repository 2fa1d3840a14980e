//! Connections end when their endpoint is gone, and no others.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use network::{Loss, Network, Overlay, VirtualIp};

use crate::support::{DEADLINE, Lab, SILENCE, connect, inside, node, on_overlay, overlay, wait};

const VIRTUAL: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 6);
/// Longer than a tick of the kernel's clock, and than a listing of sockets.
const MARGIN: Duration = Duration::from_secs(1);

/// A client on the first host, and a server on the second.
struct Pair {
    hosts: [Network; 2],
    client: PathBuf,
    listener: TcpListener,
    lab: Lab,
}

fn balanced(backend: Ipv4Addr) -> [Overlay; 1] {
    let virtual_ips = vec![VirtualIp { address: VIRTUAL, backends: vec![backend] }];
    [Overlay { virtual_ips, ..overlay("net", 4097, &[(CLIENT, 1), (SERVER, 2)]) }]
}

impl Pair {
    fn new() -> Pair {
        let lab = Lab::new(2, 1500);
        let hosts = [1, 2].map(|host| lab.open(host));
        let [client, server] = [(&hosts[0], CLIENT), (&hosts[1], SERVER)].map(|(host, address)| {
            wait(host.apply(&balanced(SERVER))).unwrap();
            wait(host.attach("a", &on_overlay("net", address))).unwrap().namespace
        });
        let listener = inside(&server, || TcpListener::bind((SERVER, 80)).unwrap());
        Pair { hosts, client, listener, lab }
    }

    fn connect(&self, address: Ipv4Addr) -> (TcpStream, TcpStream) {
        (connect(&self.client, (address, 80), DEADLINE).unwrap(), self.listener.accept().unwrap().0)
    }

    /// Returns the number of nodes that still answer.
    fn lose_server(&self, loss: Loss) -> usize {
        wait(self.hosts[0].reset_connections([("net".to_owned(), [(SERVER, loss)].into())].into()))
            .unwrap()
            .len()
    }
}

fn end(mut stream: &TcpStream) -> Result<usize, ErrorKind> {
    stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind())
}

#[test]
fn unsent_data_of_a_detached_container_ends_with_a_reset() {
    let pair = Pair::new();
    let [(slow, mut blocked), (complete, mut finished)] = [VIRTUAL; 2].map(|address| pair.connect(address));
    blocked.set_write_timeout(Some(SILENCE)).unwrap();
    while blocked.write(&[0; 1 << 16]).is_ok() {}
    finished.write_all(b"all").unwrap();
    drop((blocked, finished));

    wait(pair.hosts[1].detach("a")).unwrap();

    assert_eq!([end(&slow), end(&complete)], [Err(ErrorKind::ConnectionReset), Ok(3)]);
}

#[test]
fn removal_spares_the_next_owner_of_the_address() {
    let pair = Pair::new();
    let old = [SERVER, VIRTUAL].map(|address| pair.connect(address));
    old[1].0.shutdown(Shutdown::Write).unwrap();
    std::thread::sleep(MARGIN);
    let removed = Loss::Removed(Instant::now());
    std::thread::sleep(MARGIN);
    let (new, accepted) = pair.connect(VIRTUAL);

    pair.lose_server(removed);

    drop(accepted);
    assert_eq!(end(&new), Ok(0));
    assert_eq!(old.map(|streams| end(&streams.0)), [Err(ErrorKind::ConnectionAborted); 2]);
}

#[test]
fn node_that_is_down_keeps_its_connections_while_it_answers() {
    let (pair, down) = (Pair::new(), Loss::NodeDown(node(2).into()));
    let (client, _accepted) = pair.connect(VIRTUAL);

    assert_eq!(pair.lose_server(down), 1);
    assert!(client.take_error().unwrap().is_none());

    pair.lab.run("switch", "ip link set p2 down");
    assert_eq!(pair.lose_server(down), 0);
    assert_eq!(end(&client), Err(ErrorKind::ConnectionAborted));
}

#[test]
fn unanswered_attempt_to_connect_to_a_removed_endpoint_is_aborted() {
    let pair = Pair::new();
    // The client then knows the MAC address, so that no failure of ARP ends its attempt.
    pair.connect(VIRTUAL);
    pair.lab.run("switch", "ip link set p2 down");

    let result = std::thread::scope(|scope| {
        let attempt = scope.spawn(|| connect(&pair.client, (VIRTUAL, 80), DEADLINE));
        while !attempt.is_finished() {
            pair.lose_server(Loss::Removed(Instant::now()));
            std::thread::sleep(SILENCE);
        }
        attempt.join().unwrap()
    });

    assert_eq!(result.unwrap_err().kind(), ErrorKind::ConnectionAborted);
}

#[test]
fn containers_that_come_and_go_fail_no_update_and_need_no_repair() {
    let pair = Pair::new();
    let host = &pair.hosts[0];
    let churn = |last: u8| {
        for _ in 0..10 {
            wait(host.attach(&last.to_string(), &on_overlay("net", Ipv4Addr::new(10, 0, 1, last)))).unwrap();
            wait(host.detach(&last.to_string())).unwrap();
        }
    };

    std::thread::scope(|scope| {
        let threads = [10, 11, 12].map(|last| scope.spawn(move || churn(last)));
        while !threads.iter().all(|thread| thread.is_finished()) {
            for backend in [CLIENT, SERVER] {
                wait(host.apply(&balanced(backend))).unwrap();
            }
            assert_eq!(crate::support::differences(host), "");
        }
    });
}
