//! Relays TCP connections and DNS queries to the network of the calling thread.

use std::io;
use std::net::{
    IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, SocketAddrV4, TcpListener, TcpStream, UdpSocket,
};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sys::socket::{SockaddrIn, getsockopt, setsockopt, sockopt};

use super::{DNS_PORT, resolv_conf};

/// The maximum of connections, and that of queries. Together they need fewer than 1,024 file descriptors.
const THREADS_MAX: usize = 300;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the next name server is asked. Resolvers wait 5 s for the relay.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle time after which a connection is probed: a killed host closes none.
const KEEPALIVE_SECONDS: u32 = 60;
const DATAGRAM_BYTES_MAX: usize = 65_535;

/// A limited number of threads.
#[derive(Default)]
struct Threads(Vec<JoinHandle<io::Result<()>>>);

impl Threads {
    /// Starts a thread, or drops the work at the limit. Clients see any failure as a closed connection or a timeout.
    fn spawn(&mut self, work: impl FnOnce() -> io::Result<()> + Send + 'static) {
        self.0.retain(|thread| !thread.is_finished());
        if self.0.len() < THREADS_MAX {
            self.0.extend(thread::Builder::new().spawn(work));
        }
    }
}

pub(super) fn serve_connections(listener: &TcpListener, gateway: Ipv4Addr) {
    let mut threads = Threads::default();
    for client in listener.incoming().flatten() {
        threads.spawn(move || relay_connection(&client, gateway));
    }
}

pub(super) fn serve_queries(socket: UdpSocket) {
    let (socket, mut threads) = (Arc::new(socket), Threads::default());
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let Ok((length, client)) = socket.recv_from(&mut buffer) else { continue };
        let (socket, query) = (socket.clone(), buffer[..length].to_vec());
        threads.spawn(move || {
            let answer = name_servers().into_iter().find_map(|server| ask(server, &query).ok());
            socket.send_to(&answer.ok_or(io::ErrorKind::TimedOut)?, client).map(drop)
        });
    }
}

/// Reads the name servers for each query, since a laptop changes its network.
fn name_servers() -> Vec<SocketAddr> {
    resolv_conf::name_servers(&resolv_conf::read())
        .into_iter()
        .map(|server| (server, DNS_PORT).into())
        .collect()
}

fn ask(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
    socket.connect(server)?;
    socket.send(query)?;
    let mut answer = vec![0; DATAGRAM_BYTES_MAX];
    let length = socket.recv(&mut answer)?;
    answer.truncate(length);
    Ok(answer)
}

/// Returns `true` if a router would forward packets to an address. Others mean the machine itself, or its link.
fn is_routable(address: Ipv4Addr) -> bool {
    !(address.is_unspecified() || address.is_loopback() || address.is_link_local())
}

fn relay_connection(client: &TcpStream, gateway: Ipv4Addr) -> io::Result<()> {
    let destination = SocketAddrV4::from(SockaddrIn::from(getsockopt(client, sockopt::OriginalDst)?));
    let targets = match *destination.ip() {
        address if address == gateway => name_servers(),
        address if is_routable(address) => vec![destination.into()],
        _ => Vec::new(),
    };
    let server = targets.iter().find_map(|target| TcpStream::connect_timeout(target, CONNECT_TIMEOUT).ok());
    let server = server.ok_or(io::ErrorKind::HostUnreachable)?;
    for stream in [client, &server] {
        stream.set_nodelay(true)?;
        setsockopt(stream, sockopt::KeepAlive, &true)?;
        setsockopt(stream, sockopt::TcpKeepIdle, &KEEPALIVE_SECONDS)?;
    }
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || copy(client, &server))?;
        copy(&server, client)
    })
}

/// Copies one direction. Its end is passed on, and an error ends the other direction too.
fn copy(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    let is_complete = io::copy(&mut from, &mut to).is_ok();
    to.shutdown(if is_complete { Shutdown::Write } else { Shutdown::Both })
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use super::*;

    #[test]
    fn loopback_and_link_of_the_machine_are_no_destinations() {
        let addresses = ["0.0.0.0", "127.0.0.53", "169.254.0.1", "192.0.2.1"];

        assert_eq!(addresses.map(|text| is_routable(text.parse().unwrap())), [false, false, false, true]);
    }

    #[test]
    fn work_above_the_limit_is_dropped() {
        static PAUSE: RwLock<()> = RwLock::new(());
        let (mut threads, _paused) = (Threads::default(), PAUSE.write().unwrap());

        for _ in 0..=300 {
            threads.spawn(|| {
                drop(PAUSE.read());
                Ok(())
            });
        }

        assert_eq!(threads.0.len(), 300);
    }
}
