//! The simulated network: TCP connections with latency, loss, partitions in either direction, and resets.
//!
//! As with TCP, a partition loses no data: what cannot pass waits until the partition ends, or the connection does.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use identity::tcp::{self, Stream};
use rand::Rng;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::clock;
use crate::host::{self, HostId};

thread_local! {
    static NETWORK: RefCell<Network> = RefCell::default();
}

/// Returns the address of a host. No socket is opened on it.
pub fn address_of(host: HostId) -> SocketAddr {
    (Ipv4Addr::new(127, 0, 1, host.0), 2377).into()
}

/// Runs a function on the network.
pub fn with<T>(function: impl FnOnce(&mut Network) -> T) -> T {
    NETWORK.with_borrow_mut(function)
}

/// The index of a socket. The ends of a connection differ in their lowest bit.
type SocketId = usize;

#[derive(Default)]
pub struct Network {
    /// The upper limit of the latency between two hosts.
    pub latency_max: Duration,
    pub wan: Option<Wan>,
    sockets: Vec<Socket>,
    listeners: BTreeMap<(HostId, u16), Backlog>,
    /// The sockets whose next segment arrives at a time.
    arrivals: BTreeSet<(Duration, SocketId)>,
    /// The sockets whose next segment cannot pass.
    blocked: BTreeSet<SocketId>,
    /// The senders and receivers between which nothing passes.
    partitions: BTreeSet<(HostId, HostId)>,
    /// The hosts without power.
    unreachable: BTreeSet<HostId>,
    /// A hash of everything that was delivered, and when.
    trace: DefaultHasher,
    pub delivered_count: u64,
}

/// Links with a long delay and loss.
pub struct Wan {
    /// The hosts that have such links to all others.
    pub distant_hosts: BTreeSet<HostId>,
    /// The mean delay in each direction.
    pub delay: Duration,
    /// The largest deviation from it.
    pub jitter: Duration,
    /// The probability that a segment is lost.
    pub loss: f64,
}

impl Wan {
    /// Returns the time until a segment arrives. Each loss costs a retransmission timeout, which doubles as on Linux.
    fn transit_time(&self, segment: &Segment) -> Duration {
        let mut timeout = match segment {
            Segment::Syn | Segment::SynAck => Duration::from_secs(1),
            Segment::Data(_) | Segment::Fin | Segment::Reset => self.delay * 2 + Duration::from_millis(200),
        };
        let mut time = self.delay - self.jitter + (self.jitter * 2).mul_f32(rand::rng().random());
        while rand::rng().random_bool(self.loss) {
            time += timeout;
            timeout *= 2;
        }
        time
    }
}

#[derive(Default)]
struct Backlog {
    sockets: VecDeque<SocketId>,
    waker: Option<Waker>,
}

struct Socket {
    host: HostId,
    /// 0 for the connecting side.
    port: u16,
    state: State,
    /// The segments on their way to this socket, with their times of arrival.
    in_flight: VecDeque<(Duration, Segment)>,
    received: VecDeque<u8>,
    waker: Option<Waker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Established,
    /// The peer sends no more.
    Finished,
    Reset,
    /// The socket is not open: it answers with a reset.
    Closed,
}

#[derive(Debug)]
enum Segment {
    Syn,
    SynAck,
    Data(Vec<u8>),
    Fin,
    Reset,
}

impl Network {
    /// Returns the time at which the next segment arrives.
    pub fn next_arrival(&self) -> Option<Duration> {
        self.arrivals.first().map(|(time, _)| *time)
    }

    /// Delivers the next segment, and returns the host that has received it.
    pub fn deliver(&mut self) -> Option<HostId> {
        let (_, id) = self.arrivals.pop_first()?;
        let (from, to) = (self.sockets[id ^ 1].host, self.sockets[id].host);
        if self.partitions.contains(&(from, to)) || self.unreachable.contains(&to) {
            self.blocked.insert(id);
            return None;
        }
        let (_, segment) = self.sockets[id].in_flight.pop_front()?;
        // The end of a TLS record authenticates all of it.
        let tag = if let Segment::Data(bytes) = &segment { bytes.last_chunk::<8>() } else { None };
        (clock::now(), id, tag).hash(&mut self.trace);
        self.delivered_count += 1;
        self.schedule(id);
        self.receive(id, segment);
        Some(to)
    }

    fn receive(&mut self, id: SocketId, segment: Segment) {
        let socket = &mut self.sockets[id];
        match (segment, socket.state) {
            (Segment::Syn, _) => match self.listeners.get_mut(&(socket.host, socket.port)) {
                Some(backlog) => {
                    socket.state = State::Established;
                    backlog.sockets.push_back(id);
                    backlog.waker.take().into_iter().for_each(Waker::wake);
                    self.send(id, Segment::SynAck);
                }
                None => self.send(id, Segment::Reset),
            },
            (Segment::SynAck | Segment::Data(_), State::Closed) => self.send(id, Segment::Reset),
            (_, State::Closed | State::Reset) => {}
            (Segment::SynAck, _) => socket.state = State::Established,
            (Segment::Data(bytes), _) => socket.received.extend(&bytes),
            (Segment::Fin, _) => socket.state = State::Finished,
            (Segment::Reset, _) => socket.state = State::Reset,
        }
        self.sockets[id].waker.take().into_iter().for_each(Waker::wake);
    }

    fn send(&mut self, from: SocketId, segment: Segment) {
        let id = from ^ 1;
        let latency_max = match self.sockets[from].host == self.sockets[id].host {
            true => Duration::ZERO,
            false => self.latency_max,
        };
        let latency = match self.wan_between(id) {
            Some(wan) => wan.transit_time(&segment),
            None => Duration::from_micros(50) + latency_max.mul_f32(rand::rng().random()),
        };
        let in_flight = &mut self.sockets[id].in_flight;
        in_flight.push_back((clock::now() + latency, segment));
        if in_flight.len() == 1 {
            self.schedule(id);
        }
    }

    /// Returns the WAN if it is between a socket and its peer.
    fn wan_between(&self, id: SocketId) -> Option<&Wan> {
        let ends = [id, id ^ 1].map(|end| self.sockets[end].host);
        self.wan
            .as_ref()
            .filter(|wan| ends[0] != ends[1] && ends.iter().any(|end| wan.distant_hosts.contains(end)))
    }

    fn schedule(&mut self, id: SocketId) {
        if let Some((time, _)) = self.sockets[id].in_flight.front() {
            self.arrivals.insert((clock::now().max(*time), id));
        }
    }

    fn close(&mut self, id: SocketId) {
        let state = std::mem::replace(&mut self.sockets[id].state, State::Closed);
        if matches!(state, State::Connecting | State::Established | State::Finished)
            && !host::has_current_crashed()
        {
            self.send(id, Segment::Fin);
        }
    }

    /// Lets nothing pass from one host to another.
    pub fn partition(&mut self, from: HostId, to: HostId) {
        self.partitions.insert((from, to));
    }

    /// Returns `true` if segments pass between two hosts in both directions.
    pub fn are_connected(&self, one: HostId, other: HostId) -> bool {
        !self.partitions.contains(&(one, other)) && !self.partitions.contains(&(other, one))
    }

    /// Returns the addresses of the hosts that would not answer a probe of this one.
    pub fn unreachable_from(&self, host: HostId) -> BTreeSet<IpAddr> {
        let cut_off = self.partitions.iter().flat_map(|(from, to)| [*from, *to]);
        let cut_off = cut_off.filter(|other| !self.are_connected(host, *other));
        cut_off.chain(self.unreachable.iter().copied()).map(|other| address_of(other).ip()).collect()
    }

    /// Ends all partitions.
    pub fn heal(&mut self) {
        self.partitions.clear();
        self.retransmit();
    }

    /// Resets the connections of a host at both ends, as a firewall does that has lost its state.
    pub fn reset_connections(&mut self, host: HostId) {
        for id in 0..self.sockets.len() {
            if self.sockets[id].host == host && self.sockets[id].state == State::Established {
                for end in [id, id ^ 1] {
                    // What is on its way is lost.
                    self.sockets[end].in_flight.clear();
                    self.arrivals.retain(|(_, socket)| *socket != end);
                    self.blocked.remove(&end);
                    self.send(end ^ 1, Segment::Reset);
                }
            }
        }
    }

    /// Closes the sockets of a host without telling their peers.
    pub fn power_off(&mut self, host: HostId) {
        self.unreachable.insert(host);
        self.listeners.retain(|(owner, _), _| *owner != host);
        self.sockets
            .iter_mut()
            .filter(|socket| socket.host == host)
            .for_each(|socket| socket.state = State::Closed);
    }

    pub fn power_on(&mut self, host: HostId) {
        self.unreachable.remove(&host);
        self.retransmit();
    }

    fn retransmit(&mut self) {
        std::mem::take(&mut self.blocked).into_iter().for_each(|id| self.schedule(id));
    }

    /// Returns a hash of all traffic so far.
    pub fn trace_hash(&self) -> u64 {
        self.trace.finish()
    }

    fn add_socket(&mut self, host: HostId, port: u16, state: State) -> SocketId {
        self.sockets.push(Socket {
            host,
            port,
            state,
            in_flight: VecDeque::new(),
            received: VecDeque::new(),
            waker: None,
        });
        self.sockets.len() - 1
    }
}

/// The system calls of the running host.
pub struct SocketApi;

#[tonic::async_trait]
impl tcp::simulation::Network for SocketApi {
    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn tcp::Listener>> {
        let key = (host::current(), address.port());
        with(|network| match network.listeners.contains_key(&key) {
            true => Err(ErrorKind::AddrInUse.into()),
            false => {
                network.listeners.insert(key, Backlog::default());
                Ok(Box::new(Listener(key)) as _)
            }
        })
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let Ok(SocketAddr::V4(address)) = address.parse() else {
            return Err(ErrorKind::HostUnreachable.into());
        };
        let connection = with(|network| {
            let id = network.add_socket(host::current(), 0, State::Connecting);
            network.add_socket(HostId(address.ip().octets()[3]), address.port(), State::Closed);
            network.send(id, Segment::Syn);
            Connection(id)
        });
        let established = std::future::poll_fn(|context| {
            connection.poll(context, |socket| match socket.state {
                State::Connecting => None,
                State::Established | State::Finished => Some(Ok(())),
                State::Reset | State::Closed => Some(Err(ErrorKind::ConnectionRefused.into())),
            })
        });
        established.await?;
        Ok(Box::new(connection))
    }
}

struct Listener((HostId, u16));

impl tcp::Listener for Listener {
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>> {
        with(|network| {
            let Some(backlog) = network.listeners.get_mut(&self.0) else { return Poll::Pending };
            let Some(id) = backlog.sockets.pop_front() else {
                backlog.waker = Some(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(Ok((Box::new(Connection(id)) as _, address_of(network.sockets[id ^ 1].host))))
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        with(|network| {
            let backlog = network.listeners.remove(&self.0).unwrap_or_default();
            backlog.sockets.into_iter().for_each(|id| network.close(id));
        });
    }
}

struct Connection(SocketId);

impl Connection {
    /// Polls the socket until `attempt` has a result.
    fn poll(
        &self,
        context: &Context<'_>,
        attempt: impl FnOnce(&mut Socket) -> Option<io::Result<()>>,
    ) -> Poll<io::Result<()>> {
        with(|network| {
            let socket = &mut network.sockets[self.0];
            attempt(socket).map(Poll::Ready).unwrap_or_else(|| {
                socket.waker = Some(context.waker().clone());
                Poll::Pending
            })
        })
    }

    fn send(&self, segment: Segment) -> io::Result<()> {
        // The disk may have ended the host in the middle of its work.
        let has_crashed = host::has_current_crashed();
        with(|network| match network.sockets[self.0].state {
            State::Established | State::Finished if !has_crashed => {
                network.send(self.0, segment);
                Ok(())
            }
            _ => Err(ErrorKind::BrokenPipe.into()),
        })
    }
}

impl Stream for Connection {
    fn round_trip(&self) -> Duration {
        with(|network| network.wan_between(self.0).map_or(Duration::ZERO, |wan| wan.delay * 2))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        with(|network| network.close(self.0));
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll(context, |socket| match socket.state {
            _ if !socket.received.is_empty() => {
                let length = socket.received.as_slices().0.len().min(buffer.remaining());
                buffer.put_slice(&socket.received.as_slices().0[..length]);
                socket.received.drain(..length);
                Some(Ok(()))
            }
            State::Connecting | State::Established => None,
            State::Finished => Some(Ok(())),
            State::Reset | State::Closed => Some(Err(ErrorKind::ConnectionReset.into())),
        })
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut bytes = Vec::new();
        parts.iter().for_each(|part| bytes.extend_from_slice(part));
        let length = bytes.len();
        Poll::Ready(self.send(Segment::Data(bytes)).map(|()| length))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.send(Segment::Fin))
    }
}
