//! Test containers without network namespaces, and upstream servers.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use dns::{Client, ContainerRecord, Server, Service, Upstream, Zone};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{Name, RData, Record, RecordType};

const DEADLINE: Duration = Duration::from_secs(10);
const ATTEMPTS: u32 = 5;

/// Returns the zone `back` with the services `web`, which has no virtual IP, and `idle`, which has no tasks.
pub fn back(tasks: u32) -> Zone {
    let addresses: Vec<Ipv4Addr> =
        (1..=tasks).map(|task| Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 1, 0).to_bits() + task)).collect();
    let members: Vec<ContainerRecord> = addresses
        .iter()
        .enumerate()
        .map(|(index, address)| ContainerRecord {
            names: vec![format!("web.{}", index + 1)],
            address: *address,
        })
        .collect();
    let web =
        Service { names: vec!["web".into()], stack: None, virtual_ip: None, tasks: addresses, ports: vec![] };
    let idle = Service {
        names: vec!["idle".into()],
        stack: None,
        virtual_ip: Some(Ipv4Addr::new(10, 0, 9, 9)),
        tasks: vec![],
        ports: vec![],
    };
    Zone::new("back", &[web, idle], &members)
}

pub fn member(name: &str, last: u8) -> ContainerRecord {
    ContainerRecord { names: vec![name.into()], address: Ipv4Addr::new(10, 0, 2, last) }
}

pub fn question(number: u16, name: &str, kind: RecordType) -> Vec<u8> {
    let mut message = Message::new(number, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    message.to_vec().unwrap()
}

/// A response to a container.
pub struct Response(Message);

impl Response {
    pub fn code(&self) -> ResponseCode {
        self.0.metadata.response_code
    }

    pub fn is_truncated(&self) -> bool {
        self.0.metadata.truncation
    }

    pub fn ttls(&self) -> Vec<u32> {
        self.0.answers.iter().map(|record| record.ttl).collect()
    }

    pub fn addresses(&self) -> Vec<Ipv4Addr> {
        let addresses = self.0.answers.iter().filter_map(|record| match &record.data {
            RData::A(A(address)) => Some(*address),
            _ => None,
        });
        addresses.collect()
    }

    pub fn names(&self) -> Vec<String> {
        let names = self.0.answers.iter().filter_map(|record| match &record.data {
            RData::PTR(name) => Some(name.0.to_ascii()),
            _ => None,
        });
        names.collect()
    }
}

/// A container whose sockets are on the host's loopback interface.
pub struct Container {
    pub udp: SocketAddr,
    pub tcp: SocketAddr,
}

impl Container {
    pub fn serve(server: &Server, id: &str, networks: &[&str], upstream: Upstream) -> Self {
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let container = Self { udp: udp.local_addr().unwrap(), tcp: tcp.local_addr().unwrap() };
        server.serve(id, client(networks, upstream), (udp, tcp), Arc::new(|| Ok(()))).unwrap();
        container
    }

    pub fn client(&self) -> UdpSocket {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket
    }

    pub fn ask_udp(&self, name: &str, kind: RecordType) -> Option<Response> {
        let socket = self.client();
        socket.connect(self.udp).unwrap();
        socket.set_read_timeout(Some(DEADLINE / ATTEMPTS)).unwrap();
        let mut buffer = [0; 4096];
        // A datagram may be lost under load, and is sent again, as resolvers do.
        let length = (0..ATTEMPTS).find_map(|_| {
            socket.send(&question(77, name, kind)).ok()?;
            socket.recv(&mut buffer).ok()
        })?;
        read(&buffer[..length])
    }

    pub fn ask_tcp(&self, name: &str, kind: RecordType) -> Option<Response> {
        let mut stream = TcpStream::connect(self.tcp).ok()?;
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        write_framed(&mut stream, &question(77, name, kind)).ok()?;
        read(&read_framed(&mut stream).ok()?)
    }
}

fn read(bytes: &[u8]) -> Option<Response> {
    let message = Message::from_vec(bytes).ok()?;
    assert_eq!(message.metadata.id, 77);
    Some(Response(message))
}

pub fn read_framed(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(message)
}

fn write_framed(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(message.len() as u16).to_be_bytes()[..], message].concat())
}

/// The behaviour of an upstream server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behaviour {
    Answers,
    /// Answers NXDOMAIN.
    KnowsNothing,
    /// Answers SERVFAIL.
    Fails,
    /// Does not answer.
    Silent,
    /// Has no socket.
    Closed,
    /// Answers with a wrong id, a wrong name, and garbage.
    Lies,
    /// Drops every other query.
    Forgets,
    /// Truncates UDP answers, and answers completely over TCP.
    CutsOff,
    /// Truncates UDP answers after one record, and does not answer over TCP.
    CutsOffWithoutTcp,
}

/// An upstream server on the host's loopback interface.
pub struct MockUpstream {
    pub address: SocketAddr,
    ended: Arc<AtomicBool>,
}

impl MockUpstream {
    pub fn start(behaviour: Behaviour) -> Self {
        let (tcp, udp) = loop {
            let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
            if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()) {
                break (tcp, udp);
            }
        };
        let server = Self { address: udp.local_addr().unwrap(), ended: Arc::default() };
        if behaviour == Behaviour::Closed {
            return server;
        }
        udp.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
        tcp.set_nonblocking(true).unwrap();
        let ended = server.ended.clone();
        std::thread::spawn(move || serve(behaviour, &udp, &tcp, &ended));
        server
    }
}

impl Drop for MockUpstream {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

fn serve(behaviour: Behaviour, udp: &UdpSocket, tcp: &TcpListener, ended: &AtomicBool) {
    let seen = AtomicUsize::new(0);
    let mut buffer = [0; 4096];
    while !ended.load(Ordering::Relaxed) {
        if let Ok((length, from)) = udp.recv_from(&mut buffer) {
            let number = seen.fetch_add(1, Ordering::Relaxed);
            for answer in answers(behaviour, &buffer[..length], number) {
                let _ = udp.send_to(&answer, from);
            }
        }
        if behaviour != Behaviour::CutsOffWithoutTcp
            && let Ok((mut stream, _)) = tcp.accept()
        {
            stream.set_nonblocking(false).unwrap();
            stream.set_read_timeout(Some(DEADLINE)).unwrap();
            if let Ok(query) = read_framed(&mut stream) {
                let _ = write_framed(&mut stream, &answer(&query, 100, ResponseCode::NoError));
            }
        }
    }
}

fn answers(behaviour: Behaviour, query: &[u8], number: usize) -> Vec<Vec<u8>> {
    let complete = answer(query, 1, ResponseCode::NoError);
    match behaviour {
        Behaviour::Answers => vec![complete],
        Behaviour::KnowsNothing => vec![answer(query, 0, ResponseCode::NXDomain)],
        Behaviour::Fails => vec![answer(query, 0, ResponseCode::ServFail)],
        Behaviour::Silent | Behaviour::Closed => vec![],
        Behaviour::Lies => {
            let mut other_number = complete.clone();
            other_number[0] ^= 1;
            let mut other_name = complete;
            other_name[14] ^= 1;
            vec![other_number, other_name, vec![1, 2, 3], Vec::new()]
        }
        // Each test sends two queries, over UDP and over TCP; the first attempt of each is dropped.
        Behaviour::Forgets => {
            if number.is_multiple_of(2) {
                vec![]
            } else {
                vec![complete]
            }
        }
        Behaviour::CutsOff | Behaviour::CutsOffWithoutTcp => {
            let mut truncated = complete;
            truncated[2] |= 0x02;
            vec![truncated]
        }
    }
}

fn answer(query: &[u8], count: u8, code: ResponseCode) -> Vec<u8> {
    let query = Message::from_vec(query).unwrap();
    let mut message = Message::new(query.metadata.id, MessageType::Response, OpCode::Query);
    message.metadata.response_code = code;
    message.queries.clone_from(&query.queries);
    let name = query.queries[0].name().clone();
    let record = |last| Record::from_rdata(name.clone(), 5, RData::A(A(Ipv4Addr::new(192, 0, 2, last))));
    message.answers = (1..=count).map(record).collect();
    message.to_vec().unwrap()
}

pub fn eventually(description: &str, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < end, "{description} did not become true");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Returns the resident memory of this process.
pub fn resident_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() * 1024
}

/// Returns the settings of a container that is not a task.
pub fn client(networks: &[&str], upstream: Upstream) -> Client {
    let networks = networks.iter().map(|network| (*network).to_owned()).collect();
    Client {
        networks,
        stack: None,
        addresses: Vec::new(),
        health_check: None,
        host_gateway: Some(Ipv4Addr::new(172, 31, 0, 1)),
        upstream,
    }
}
