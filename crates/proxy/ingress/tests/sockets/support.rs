//! Test backends and clients with real sockets on the loopback interface.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use ingress::{
    AppProtocol, Backend, Config, Ingress, PortCounters, PublishedPort, Table, TcpPort, Transport,
};
use socket2::SockRef;

pub const DEADLINE: Duration = Duration::from_secs(10);

pub fn start() -> Ingress {
    Ingress::start(Config { threads: 2, ..Config::default() }).unwrap()
}

pub fn wait<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// Returns another free port at each call. It is below the ephemeral ports, which any socket may get at any time.
pub fn free_port() -> u16 {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    loop {
        let index = std::process::id() as usize * 613 + CALLS.fetch_add(1, Ordering::Relaxed);
        let port = 12_000 + (index % 4_000) as u16;
        if TcpListener::bind(("::", port)).is_ok() {
            return port;
        }
    }
}

/// Returns the task id of a backend.
pub fn task(address: SocketAddr) -> String {
    format!("task {address}")
}

pub fn members(backends: &[SocketAddr]) -> Vec<Backend> {
    backends.iter().map(|address| Backend::new(*address, task(*address))).collect()
}

/// Publishes one TCP port.
pub fn table(port: u16, protocol: AppProtocol, backends: &[SocketAddr]) -> Table {
    let tcp = Some(TcpPort { carries: protocol, backends: members(backends) });
    Table { ports: [(port, PublishedPort { tcp, ..PublishedPort::default() })].into(), ..Table::default() }
}

/// Publishes one UDP port.
pub fn datagrams(port: u16, backends: &[SocketAddr]) -> Table {
    Table {
        ports: [(port, PublishedPort { udp: Some(members(backends)), ..PublishedPort::default() })].into(),
        ..Table::default()
    }
}

/// Publishes a free port.
pub fn publish(ingress: &Ingress, table: impl Fn(u16) -> Table) -> u16 {
    loop {
        let port = free_port();
        if ingress.apply(table(port)).is_empty() {
            return port;
        }
    }
}

/// Starts a backend that runs `serve` for each connection.
pub fn backend(serve: impl Fn(TcpStream) + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    // With the default backlog of 128 many clients would cause SYN cookies, and the kernel might drop a connection
    // that its client considers established.
    SockRef::from(&listener).listen(4096).unwrap();
    let address = listener.local_addr().unwrap();
    let serve = Arc::new(serve);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (serve, stream) = (serve.clone(), stream.unwrap());
            stream.set_read_timeout(Some(DEADLINE)).unwrap();
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

/// Starts a backend that sends its name and then echoes.
pub fn echo(name: &'static str) -> SocketAddr {
    backend(move |mut stream| {
        let _ = writeln!(stream, "{name}");
        let mut reader = stream.try_clone().unwrap();
        let _ = std::io::copy(&mut reader, &mut stream);
        let _ = stream.shutdown(Shutdown::Write);
    })
}

/// Returns an address that refuses connections.
pub fn refusing() -> SocketAddr {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    // It stays bound without listening, so that no backend of another test gets the port.
    std::mem::forget(socket);
    address
}

pub fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.set_write_timeout(Some(DEADLINE)).unwrap();
    stream
}

pub fn line(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let mut byte = [0];
    while stream.read(&mut byte).unwrap() == 1 && byte[0] != b'\n' {
        bytes.push(byte[0]);
    }
    String::from_utf8(bytes).unwrap()
}

pub fn echoes(stream: &mut TcpStream, text: &str) -> bool {
    stream.write_all(text.as_bytes()).unwrap();
    let mut received = vec![0; text.len()];
    stream.read_exact(&mut received).is_ok() && received == text.as_bytes()
}

pub fn counters(ingress: &Ingress, port: u16) -> PortCounters {
    ingress.counters().into_iter().find(|counters| counters.port == port).unwrap()
}

/// Waits until no socket has a port. A child process of another test has a copy of every socket until it executes its
/// program, so a closed socket may keep its port for a moment.
pub fn wait_until_free(transport: Transport, port: u16) {
    let address = (Ipv4Addr::UNSPECIFIED, port);
    eventually("a free port", || match transport {
        Transport::Tcp => TcpListener::bind(address).is_ok(),
        Transport::Udp => UdpSocket::bind(address).is_ok(),
    });
}

pub fn eventually(description: &str, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < end, "{description} did not become true");
        std::thread::sleep(Duration::from_millis(5));
    }
}
