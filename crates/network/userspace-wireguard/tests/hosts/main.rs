//! The process between two hosts on the real kernel. Its executable is this test program, started again.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod host;

use std::error::Error;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, UdpSocket};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitCode, Stdio};

use nix::net::if_::if_nametoindex;
use nix::sys::signal::{Signal, kill};
use userspace_wireguard::{Config, Key, Peer, WireGuard, public_key};

use host::{Host, PORT, receive, wait_until};

macro_rules! named {
    ($($test:ident),* $(,)?) => { &[$((stringify!($test), $test)),*] };
}

const TESTS: &[harness::Test<[Host; 2]>] = named![
    bursts_arrive_unchanged_over_both_ip_versions_and_a_small_mtu,
    wireguard_go_is_a_peer_as_initiator_and_as_responder,
    packets_wait_for_the_handshake,
    next_daemon_adopts_the_process_and_another_build_replaces_it,
    killed_process_is_restarted_with_its_learned_endpoints,
    deleted_link_is_created_again,
    foreign_source_addresses_and_invalid_datagrams_are_dropped,
    removed_peer_loses_its_session,
    address_moves_to_the_new_key_of_a_peer,
    answers_leave_from_the_address_that_the_peer_uses,
    occupied_port_is_named_and_bound_once_it_is_free,
    one_of_five_thousand_peers_is_reached,
];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args == [userspace_wireguard::SUBCOMMAND] {
        return userspace_wireguard::main();
    }
    harness::run(TESTS, &args, |test| test(&Host::pair()))
}

/// Connects two hosts, of which the first has to learn the endpoint of the second.
fn connect(a: &Host, b: &Host) {
    a.start(&[Peer { endpoint: None, ..b.as_peer() }]);
    b.start(&[a.as_peer()]);
    a.assert_reaches(b);
}

/// Sends datagrams while the process is stopped, so that it finds batches that reach each limit of GSO.
fn assert_burst_arrives(from: &Host, to: &Host) {
    let sizes = [&[1392; 60][..], &[7, 1392, 1391, 1391, 0, 500], &[20; 140]].concat();
    let datagrams: Vec<_> = sizes.iter().zip(0_u8..).map(|(size, index)| vec![index; *size]).collect();
    let (sender, receiver) = from.sockets_to(to);
    let process = from.process().unwrap();

    kill(process, Signal::SIGSTOP).unwrap();
    for datagram in &datagrams {
        sender.send(datagram).unwrap();
    }
    kill(process, Signal::SIGCONT).unwrap();

    let mut received: Vec<_> = datagrams.iter().map(|_| receive(&receiver)).collect();
    let mut expected = datagrams;
    received.sort();
    expected.sort();
    assert!(received == expected);
}

fn bursts_arrive_unchanged_over_both_ip_versions_and_a_small_mtu([a, b]: &[Host; 2]) {
    connect(a, b);

    for (address, mtu) in [("192.0.2.2", 1500), ("192.0.2.2", 1300), ("[fd00::2]", 1500), ("[fd00::2]", 1300)]
    {
        let endpoint = format!("{address}:{PORT}").parse().ok();
        a.sh(&format!("ip link set eth0 mtu {mtu}"));
        a.wireguard.stop().unwrap();
        a.start(&[Peer { endpoint, ..b.as_peer() }]);
        a.assert_reaches(b);

        assert_burst_arrives(a, b);
        assert_eq!(a.wireguard.status().unwrap().peers[0].endpoint, endpoint);
    }
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn wireguard_go_is_a_peer_as_initiator_and_as_responder([a, b]: &[Host; 2]) {
    a.start(&[Peer { endpoint: None, ..b.as_peer() }]);
    b.enter();
    let script = "mount -t tmpfs tmpfs /run; exec \"$0\" --foreground wg0";
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-ec", script]).arg(harness::program_path("wireguard-go"));
    let child = unshare.stderr(Stdio::null()).spawn();
    let child = KillOnDrop(child.unwrap());
    let run = format!("/proc/{}/root/run", child.0.id());
    let open = || UnixStream::connect(format!("{run}/wireguard/wg0.sock"));
    // Before the mount, the path may lead to a link of the machine.
    wait_until(|| if_nametoindex("wg0").is_ok() && open().is_ok());
    let hex = |key: Key| key.map(|byte| format!("{byte:02x}")).concat();
    let (mut control, mut reply) = (open().unwrap(), String::new());
    let own = format!("private_key={}\nlisten_port={PORT}", hex(b.key()));
    let peer = format!("public_key={}\nendpoint=192.0.2.1:{PORT}", hex(a.as_peer().public_key));
    write!(control, "set=1\n{own}\n{peer}\nallowed_ip=198.19.0.1/32\n\n").unwrap();
    control.shutdown(Shutdown::Write).unwrap();
    control.read_to_string(&mut reply).unwrap();
    assert_eq!(reply.trim(), "errno=0");
    b.set_up_link();

    b.assert_reaches(a);
    a.assert_reaches(b);

    a.wireguard.stop().unwrap();
    a.start(&[b.as_peer()]);

    a.assert_reaches(b);
    b.assert_reaches(a);
}

fn packets_wait_for_the_handshake([a, b]: &[Host; 2]) {
    a.start(&[b.as_peer()]);
    b.start(&[]);
    let (sender, receiver) = a.sockets_to(b);
    sender.send(b"early").unwrap();
    assert_eq!(a.wireguard.status().unwrap().peers[0].last_handshake, None);

    b.wireguard.update_peers(&[], &[a.as_peer()]).unwrap();

    assert_eq!(receive(&receiver), b"early");
    assert!(a.wireguard.status().unwrap().peers[0].last_handshake.is_some());
}

fn next_daemon_adopts_the_process_and_another_build_replaces_it([a, b]: &[Host; 2]) {
    let run_daemon = |build: &str| {
        let handle = WireGuard::new(Config { build: build.into(), ..a.enter().config.clone() });
        handle.configure(&a.key(), PORT, &[Peer { endpoint: None, ..b.as_peer() }]).unwrap();
    };
    let state = || (a.process(), a.wireguard.status().unwrap().peers[0].last_handshake);
    run_daemon("first");
    a.set_up_link();
    b.start(&[a.as_peer()]);
    a.assert_reaches(b);
    let before = state();

    run_daemon("first");

    a.assert_reaches(b);
    assert_eq!(state(), before);

    run_daemon("second");

    a.assert_reaches(b);
    assert_ne!(a.process(), before.0);
}

fn killed_process_is_restarted_with_its_learned_endpoints([a, b]: &[Host; 2]) {
    connect(a, b);
    let handshake = |host: &Host| host.wireguard.status().unwrap().peers[0].last_handshake;

    for _ in 0..2 {
        assert!(handshake(a).is_some());
        let before = handshake(b);
        kill(a.process().unwrap(), Signal::SIGKILL).unwrap();

        wait_until(|| handshake(b) != before);
        b.assert_reaches(a);
    }
}

fn deleted_link_is_created_again([a, b]: &[Host; 2]) {
    connect(a, b);

    b.sh("ip link delete wg0");
    b.start(&[a.as_peer()]);

    a.assert_reaches(b);
}

fn foreign_source_addresses_and_invalid_datagrams_are_dropped([a, b]: &[Host; 2]) {
    connect(a, b);
    b.sh("ip addr add 198.19.0.3/32 dev wg0");
    let (sender, receiver) = b.sockets_to(a);
    let (process, outside) = (a.process(), b.bind(Ipv4Addr::UNSPECIFIED));

    for (kind, size) in (0..6).flat_map(|kind| [0, 1, 31, 32, 64, 92, 148, 9000].map(|size| (kind, size))) {
        let mut datagram = vec![kind];
        datagram.resize(size, 0);
        outside.send_to(&datagram, a.as_peer().endpoint.unwrap()).unwrap();
    }
    b.bind([198, 19, 0, 3].into()).send_to(b"foreign", receiver.local_addr().unwrap()).unwrap();
    sender.send(b"own").unwrap();

    assert_eq!(receive(&receiver), b"own");
    assert_eq!(a.process(), process);
}

fn removed_peer_loses_its_session([a, b]: &[Host; 2]) {
    connect(a, b);
    let (sender, receiver) = b.sockets_to(a);
    let sent = || b.wireguard.status().unwrap().peers[0].sent_bytes;
    let before = sent();

    a.start(&[]);
    sender.send(&[0; 1000]).unwrap();
    wait_until(|| sent() > before + 1000);
    a.start(&[b.as_peer()]);
    a.assert_reaches(b);
    sender.send(b"added again").unwrap();

    assert_eq!(receive(&receiver), b"added again");
}

fn address_moves_to_the_new_key_of_a_peer([a, b]: &[Host; 2]) {
    connect(a, b);
    let (key, old) = ([9; 32], b.as_peer());
    let new = Peer { public_key: public_key(&key), ..old };

    a.wireguard.update_peers(&[], &[Peer { address: None, ..new }]).unwrap();
    b.enter().wireguard.configure(&key, PORT, &[a.as_peer()]).unwrap();
    a.wireguard.update_peers(&[], &[new]).unwrap();
    kill(a.process().unwrap(), Signal::SIGKILL).unwrap();
    a.assert_reaches(b);
    a.enter().wireguard.update_peers(&[old.public_key], &[]).unwrap();

    a.assert_reaches(b);
    b.assert_reaches(a);
}

fn answers_leave_from_the_address_that_the_peer_uses([a, b]: &[Host; 2]) {
    let second = Some(([192, 0, 2, 11], PORT).into());
    let endpoint = || b.wireguard.status().unwrap().peers[0].endpoint;
    a.sh("ip addr add 192.0.2.11/24 dev eth0");
    a.start(&[Peer { endpoint: None, ..b.as_peer() }]);
    b.start(&[Peer { endpoint: second, ..a.as_peer() }]);

    a.assert_reaches(b);
    assert_eq!(endpoint(), second);

    a.sh("ip addr delete 192.0.2.11/24 dev eth0");
    a.assert_reaches(b);
    b.start(&[Peer { endpoint: second, ..a.as_peer() }]);
    assert_eq!(endpoint(), a.as_peer().endpoint);
}

fn occupied_port_is_named_and_bound_once_it_is_free([a, _]: &[Host; 2]) {
    a.enter();
    let other = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();

    let error = a.wireguard.configure(&a.key(), PORT, &[]).unwrap_err();
    drop(other);

    assert!(error.source().unwrap().to_string().starts_with("bind UDP port 4790: "), "{error:?}");
    wait_until(|| a.wireguard.status().is_ok());
    a.wireguard.stop().unwrap();
    assert_eq!(a.process(), None);
    assert!(if_nametoindex("wg0").is_ok());
}

fn one_of_five_thousand_peers_is_reached([a, b]: &[Host; 2]) {
    let absent = (256..5255_u16).map(u16::to_be_bytes).map(|[high, low]| Peer {
        public_key: std::array::from_fn(|index| [high, low][index % 2] ^ index as u8),
        address: Some([198, 19, high, low].into()),
        endpoint: Some(([192, 0, 2, 2], 9).into()),
        keepalive_seconds: 25,
    });

    b.start(&[Peer { endpoint: None, ..a.as_peer() }]);
    a.start(&absent.chain([b.as_peer()]).collect::<Vec<_>>());

    a.assert_reaches(b);
    assert_eq!(a.wireguard.status().unwrap().peers.len(), 5000);
}
