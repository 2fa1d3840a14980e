//! Connections and datagrams that proxies send with the address of their client.

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::path::PathBuf;

use network::{Attachment, Ipv4Net, Network, Overlay};
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Socket, Type};

use crate::support::{
    DEADLINE, Lab, differences, echoes, eventually, greeting, inside, overlay, overlay_address, seen_as,
    serve, wait,
};

const REPLICA: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const CLIENT: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);
const HOSTS: [usize; 3] = [1, 2, 3];

/// Three hosts with proxies; the first has the replica.
struct Cluster {
    networks: Vec<Network>,
    replica: PathBuf,
    lab: Lab,
}

fn proxy_address(host: usize) -> Ipv4Addr {
    Ipv4Addr::new(198, 18, 0, host as u8)
}

impl Cluster {
    fn new(egress: bool) -> Cluster {
        let lab = Lab::new(HOSTS.len(), 1500);
        let networks: Vec<Network> = HOSTS.iter().map(|host| lab.open(*host)).collect();
        for (host, network) in HOSTS.into_iter().zip(&networks) {
            let peers = HOSTS.map(|other| (proxy_address(other), other)).into_iter().chain([(REPLICA, 1)]);
            let ingress = Overlay {
                node_addresses: Ipv4Net::new(proxy_address(host), 32).into_iter().collect(),
                routes: vec!["198.18.0.0/15".parse().unwrap()],
                is_isolated: true,
                transparent_proxies: "198.18.0.0/16".parse().ok(),
                ..overlay("ingress", 4096, &peers.filter(|(_, other)| *other != host).collect::<Vec<_>>())
            };
            let back = Overlay { subnet: "10.0.2.0/24".parse().unwrap(), ..overlay("back", 4097, &[]) };
            wait(network.apply(&[ingress, back])).unwrap();
        }
        let overlays =
            vec![overlay_address("back", Ipv4Addr::new(10, 0, 2, 5)), overlay_address("ingress", REPLICA)];
        let replica =
            wait(networks[0].attach("replica", &Attachment { overlays, egress, ..Attachment::default() }))
                .unwrap()
                .namespace;
        lab.run_in(&replica, "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter");
        serve(&replica, 80);
        Cluster { networks, replica, lab }
    }

    fn proxy(&self, host: usize) -> PathBuf {
        let entries = std::fs::read_dir(self.lab.run_dir(host).join("overlays")).unwrap();
        entries.map(|entry| entry.unwrap().path()).find(|path| path.ends_with("ingress")).unwrap()
    }

    /// Opens a socket like the proxy of a host.
    fn open(&self, host: usize, kind: Type, source: (Ipv4Addr, u16), port: u16) -> std::io::Result<Socket> {
        let socket = inside(&self.proxy(host), move || Socket::new(Domain::IPV4, kind, None).unwrap());
        setsockopt(&socket, sockopt::IpTransparent, &true).unwrap();
        socket.bind(&SocketAddr::from(source).into()).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket.connect_timeout(&SocketAddr::from((REPLICA, port)).into(), DEADLINE).map(|()| socket)
    }

    fn connect(&self, host: usize, source: (Ipv4Addr, u16)) -> TcpStream {
        let mut stream = self.open(host, Type::STREAM, source, 80).unwrap().into();
        assert_eq!(greeting(&mut stream), source.0.to_string());
        stream
    }
}

#[test]
fn replica_answers_through_the_proxy_of_each_host_even_with_equal_ports() {
    for egress in [true, false] {
        let cluster = Cluster::new(egress);

        // The others are clients inside the subnets of the replica.
        for client in [CLIENT, Ipv4Addr::new(10, 0, 1, 99), Ipv4Addr::new(10, 0, 2, 99)] {
            let mut streams = HOSTS.map(|host| cluster.connect(host, (client, 40_000)));

            assert!(streams.iter_mut().all(|stream| echoes(stream, &"x".repeat(60_000))), "{client}");
        }
        for host in HOSTS {
            assert_eq!(seen_as(&cluster.proxy(host), (REPLICA, 80)), proxy_address(host).to_string());
            let refused = cluster.open(host, Type::STREAM, (CLIENT, 0), 81).unwrap_err();
            assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
        }
        assert_eq!(cluster.networks.iter().map(differences).collect::<String>(), "");
    }
}

#[test]
fn udp_server_on_all_addresses_answers_through_the_right_proxy() {
    let cluster = Cluster::new(true);
    let server = inside(&cluster.replica, || UdpSocket::bind("0.0.0.0:53").unwrap());
    server.set_read_timeout(Some(DEADLINE)).unwrap();

    for client in [CLIENT, Ipv4Addr::new(10, 0, 2, 99)] {
        let sockets =
            HOSTS.map(|host| UdpSocket::from(cluster.open(host, Type::DGRAM, (client, 40_000), 53).unwrap()));
        let mut buffer = vec![0; 65_000];
        let senders = sockets.each_ref().map(|socket| {
            socket.send(b"question").unwrap();
            server.recv_from(&mut buffer).unwrap().1
        });

        for (index, (sender, socket)) in senders.iter().zip(&sockets).enumerate() {
            server.send_to(&vec![0; 5000 + index], sender).unwrap();
            assert_eq!((sender.ip(), socket.recv(&mut buffer).unwrap()), (client.into(), 5000 + index));
        }
    }
}

#[test]
fn connection_of_a_proxy_that_is_gone_is_reset() {
    let cluster = Cluster::new(true);
    let listener = inside(&cluster.replica, || std::net::TcpListener::bind("0.0.0.0:81").unwrap());
    let socket = cluster.open(2, Type::STREAM, (CLIENT, 0), 81).unwrap();
    let (mut accepted, _) = listener.accept().unwrap();
    accepted.set_read_timeout(Some(DEADLINE)).unwrap();

    // A socket in repair mode is closed without a word.
    setsockopt(&socket, sockopt::TcpRepair, &1).unwrap();
    drop(socket);
    std::io::Write::write_all(&mut accepted, b"late").unwrap();

    assert_eq!(accepted.read(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[test]
fn proxy_may_reuse_ports_in_time_wait() {
    let cluster = Cluster::new(false);

    let setting = cluster.lab.run_in(&cluster.proxy(1), "cat /proc/sys/net/ipv4/tcp_tw_reuse");

    // The default of a new namespace is 2: only on loopback.
    assert_eq!(setting, "1\n");
}

#[test]
fn damaged_return_path_is_repaired() {
    let cluster = Cluster::new(true);

    for (namespace, damage) in [
        (&cluster.replica, "nft delete table ip drover_return_path"),
        (&cluster.replica, "nft delete table netdev drover_return_path"),
        (&cluster.replica, "nft delete table ip drover_hostname"),
        (&cluster.replica, "ip rule delete table 198"),
        (&cluster.replica, "ip route flush table 198"),
        (&cluster.proxy(1), "nft delete table ip drover_return_path"),
        (&cluster.proxy(1), "ip rule delete table 198"),
    ] {
        cluster.lab.run_in(namespace, damage);
        assert_ne!(differences(&cluster.networks[0]), "", "{damage}");

        eventually(damage, || {
            wait(cluster.networks[0].reconcile()).unwrap();
            differences(&cluster.networks[0]).is_empty()
        });

        cluster.connect(1, (CLIENT, 0));
    }
}
