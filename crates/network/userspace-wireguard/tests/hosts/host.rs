//! Two hosts as network namespaces. Host N has 192.0.2.N and fd00::N on `eth0`, and 198.19.0.N on `wg0`.

use std::fs::File;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::socket::{getsockopt, setsockopt, sockopt};
use nix::unistd::Pid;
use userspace_wireguard::{Config, Key, Peer, WireGuard, public_key};

pub const PORT: u16 = 4790;
pub const DEADLINE: Duration = Duration::from_secs(30);

pub struct Host {
    pub number: u8,
    pub wireguard: WireGuard,
    pub config: Config,
    namespace: File,
    _dir: tempfile::TempDir,
}

impl Host {
    pub fn pair() -> [Self; 2] {
        let hosts = [1, 2].map(Self::new);
        let other = format!("/proc/{}/fd/{}", std::process::id(), hosts[1].namespace.as_raw_fd());
        hosts[0].sh(&format!("ip link add eth0 type veth peer name eth0 netns {other}"));
        for host in &hosts {
            host.sh("ip addr add 192.0.2.$N/24 dev eth0; ip addr add fd00::$N/64 dev eth0 nodad; ip link set eth0 up");
        }
        hosts
    }

    fn new(number: u8) -> Self {
        unshare(CloneFlags::CLONE_NEWNET).expect("these tests need root");
        let dir = tempfile::tempdir().unwrap();
        let config = Config {
            program: std::env::current_exe().unwrap(),
            build: "first".into(),
            socket: dir.path().join("control"),
            link: "wg0".into(),
        };
        let namespace = File::open("/proc/thread-self/ns/net").unwrap();
        Self { number, wireguard: WireGuard::new(config.clone()), config, namespace, _dir: dir }
    }

    /// Moves the calling thread to this host.
    pub fn enter(&self) -> &Self {
        setns(&self.namespace, CloneFlags::CLONE_NEWNET).unwrap();
        self
    }

    /// Runs a script, in which `$N` is the number of the host.
    pub fn sh(&self, script: &str) {
        let status =
            Command::new("sh").args(["-ec", script]).env("N", self.enter().number.to_string()).status();
        assert!(status.unwrap().success(), "{script}");
    }

    pub fn key(&self) -> Key {
        [self.number; 32]
    }

    pub fn address(&self) -> Ipv4Addr {
        Ipv4Addr::new(198, 19, 0, self.number)
    }

    pub fn as_peer(&self) -> Peer {
        Peer {
            public_key: public_key(&self.key()),
            address: Some(self.address()),
            endpoint: Some(([192, 0, 2, self.number], PORT).into()),
            keepalive_seconds: 25,
        }
    }

    pub fn start(&self, peers: &[Peer]) {
        self.enter().wireguard.configure(&self.key(), PORT, peers).unwrap();
        self.set_up_link();
    }

    pub fn set_up_link(&self) {
        self.sh("ip addr replace 198.19.0.$N/16 dev wg0; ip link set wg0 mtu 1420 up");
    }

    pub fn process(&self) -> Option<Pid> {
        let stream = UnixStream::connect(&self.config.socket).ok()?;
        Some(Pid::from_raw(getsockopt(&stream, sockopt::PeerCredentials).unwrap().pid()))
    }

    pub fn bind(&self, address: Ipv4Addr) -> UdpSocket {
        self.enter();
        let socket = UdpSocket::bind((address, 0)).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        setsockopt(&socket, sockopt::RcvBufForce, &(4 << 20)).unwrap();
        socket
    }

    /// Returns a socket of this host, and one of the other to which it is connected through the tunnel.
    pub fn sockets_to(&self, other: &Self) -> (UdpSocket, UdpSocket) {
        let (sender, receiver) = (self.bind(self.address()), other.bind(other.address()));
        sender.connect(receiver.local_addr().unwrap()).unwrap();
        (sender, receiver)
    }

    #[track_caller]
    pub fn assert_reaches(&self, other: &Self) {
        let (sender, receiver) = self.sockets_to(other);
        receiver.set_nonblocking(true).unwrap();
        wait_until(|| receiver.recv(&mut [0]).inspect_err(|_| drop(sender.send(b"x"))).is_ok());
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.wireguard.stop().unwrap();
    }
}

pub fn receive(socket: &UdpSocket) -> Vec<u8> {
    let mut buffer = [0; 2048];
    let size = socket.recv(&mut buffer).unwrap();
    buffer[..size].to_vec()
}

#[track_caller]
pub fn wait_until(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < deadline, "the condition never became true");
        std::thread::sleep(Duration::from_millis(10));
    }
}
