//! Connecting to the backends of a port: parallel attempts with staggered starts, as in happy eyeballs (RFC 8305),
//! and retries.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use load_balancer::{Attempts, BackendGuard, PickError, ResponseClass, TriedBackends};
use nix::errno::Errno;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::client_address;
use crate::port::Port;
use crate::virtual_ip::Redirect;

/// The backoff after all backends have refused.
const REFUSED_BACKOFF: Duration = Duration::from_millis(20);
/// The same for held connections, of which a whole queue may wait for many seconds.
const HELD_BACKOFF: Duration = Duration::from_millis(50);
/// The idle time before TCP keepalive probes on HTTP connections to backends, and their interval.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(20)).with_interval(Duration::from_secs(10));

/// The timeouts and limits of connecting; see [`Config`](crate::Config).
#[derive(Debug, Clone)]
pub(crate) struct ConnectPolicy {
    pub(crate) attempt_delay: Duration,
    pub(crate) attempt_timeout: Duration,
    pub(crate) refused: Duration,
    pub(crate) attempts_max: usize,
    pub(crate) ejection_time: Duration,
    pub(crate) retry_buffer_bytes_max: usize,
}

/// The error of [`connect_with_failover`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectError {
    /// The backends that were not tried are busy, so that the client has to wait in the queue.
    Busy,
    Refused,
    /// At least one backend did not answer in time.
    TimedOut,
}

/// Connects to `first`, or else to a backend that was not tried. If a backend is slow to accept, further attempts
/// start in parallel, and the first that succeeds is used. If all refuse, they are retried for a while, as they may
/// be about to listen. `source` is the address of the client, for backends that are to see it.
pub(crate) async fn connect_with_failover(
    port: &Port,
    first: BackendGuard,
    attempts: &mut Attempts,
    source: Option<Ipv4Addr>,
    policy: &ConnectPolicy,
) -> Result<(BackendGuard, TcpStream), ConnectError> {
    let mut connecting = FuturesUnordered::new();
    let mut outcome = ConnectError::Refused;
    let (mut chosen, mut failed) = (Some(first), None::<BackendGuard>);
    let mut is_first_round = true;
    let began = Instant::now();
    loop {
        let next = match chosen.take() {
            Some(counted) => Ok(counted),
            None if attempts.tried.count() < policy.attempts_max => attempts.next_backend(&port.upstream),
            None => Err(PickError::NoBackend),
        };
        let is_next = next.is_ok();
        match (next, failed.take()) {
            (Ok(counted), _) => connecting.push(attempt(counted, port, source, policy)),
            (Err(PickError::Busy), _) => return Err(ConnectError::Busy),
            (Err(PickError::NoBackend), _) if !connecting.is_empty() => {}
            (Err(PickError::NoBackend), failed) => {
                // A new replica is in the table from its start if managers do not know its port.
                let is_held = failed.as_ref().is_some_and(|counted| counted.member().may_be_starting());
                if outcome != ConnectError::Refused || began.elapsed() >= policy.refused && !is_held {
                    return Err(outcome);
                }
                // The permit is kept, or the whole queue would be let in to be refused too. A held connection
                // still counts as demand.
                let kept = failed.filter(|counted| is_held || counted.has_permit());
                tokio::time::sleep(if is_held { HELD_BACKOFF } else { REFUSED_BACKOFF }).await;
                is_first_round = false;
                attempts.tried = TriedBackends::default();
                chosen = kept.filter(|counted| !counted.member().is_draining());
                chosen.iter().for_each(|counted| attempts.tried.add(counted.member().id));
                continue;
            }
        }
        tokio::select! {
            Some((counted, connected)) = connecting.next() => match connected {
                Ok(server) => return Ok((counted, server)),
                Err(ConnectError::TimedOut) => outcome = ConnectError::TimedOut,
                Err(ConnectError::Refused | ConnectError::Busy) => {
                    // An error of this host ejects no backend, and says nothing about its version.
                    if is_first_round && counted.has_failed_recently() {
                        attempts.count_for_version(counted.member(), ResponseClass::Error);
                    }
                    failed = Some(counted);
                }
            },
            () = tokio::time::sleep(policy.attempt_delay), if is_next => {}
        }
    }
}

/// Connects to one backend, which is ejected as soon as it is slow.
async fn attempt(
    counted: BackendGuard,
    port: &Port,
    source: Option<Ipv4Addr>,
    policy: &ConnectPolicy,
) -> (BackendGuard, Result<TcpStream, ConnectError>) {
    let source = source.filter(|_| counted.backend().preserves_client_address);
    let address = counted.backend().address;
    let connecting = async {
        match port.redirect() {
            Some(redirect) => connect_in_container(address, redirect).await,
            None => connect_with_fallback(address, source, policy.attempt_delay / 2).await,
        }
    };
    tokio::pin!(connecting);
    let limit = port.timeouts.connect.or(policy.attempt_delay + policy.attempt_timeout);
    let mut connected = timeout(policy.attempt_delay.min(limit), &mut connecting).await;
    let is_slow = connected.is_err();
    if is_slow {
        counted.record_failure(policy.ejection_time);
        connected = timeout(limit.saturating_sub(policy.attempt_delay), connecting).await;
    }
    match connected {
        Ok(Ok(server)) => {
            counted.record_success();
            (counted, Ok(server))
        }
        Ok(Err(error)) => {
            if !is_slow && !is_local_error(&error) {
                counted.record_failure(policy.ejection_time);
            }
            (counted, Err(ConnectError::Refused))
        }
        Err(_) => (counted, Err(ConnectError::TimedOut)),
    }
}

/// Connects with the address of the client, and after a delay also with that of the proxy: a backend cannot answer an
/// address that it has itself, or if it has changed its own routes.
async fn connect_with_fallback(
    address: SocketAddr,
    source: Option<Ipv4Addr>,
    delay: Duration,
) -> io::Result<TcpStream> {
    let mut preferred = std::pin::pin!(connect(address, source));
    if source.is_none() {
        return preferred.await;
    }
    match timeout(delay, &mut preferred).await {
        Ok(Err(error)) if error.kind() != io::ErrorKind::ConnectionRefused => connect(address, None).await,
        Ok(connected) => connected,
        Err(_) => tokio::select! {
            biased;
            Ok(server) = preferred => Ok(server),
            connected = connect(address, None) => connected,
        },
    }
}

async fn connect(address: SocketAddr, source: Option<Ipv4Addr>) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    source.map_or(Ok(()), |source| client_address::bind(&socket, source))?;
    connect_socket(socket, address).await
}

async fn connect_in_container(backend: SocketAddr, redirect: &Redirect) -> io::Result<TcpStream> {
    let server = connect_socket(redirect.socket()?, SocketAddr::new(backend.ip(), redirect.port)).await?;
    // A half-closed connection would keep the namespace of a removed container for hours.
    shorten_keepalive(&server);
    Ok(server)
}

/// Connects to a backend and delays the last ACK of the handshake, so that it goes with the first data: one packet
/// less. Without data to send, [`acknowledge`] has to be called.
async fn connect_socket(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpStream> {
    socket.set_nodelay(true)?;
    // TCP keepalive ends connections to backends whose node has died.
    socket.set_keepalive(true)?;
    SockRef::from(&socket).set_tcp_quickack(false)?;
    socket.connect(address).await
}

/// Makes a request without a timeout fail within two minutes if its peer has vanished, and not within the
/// kernel's default of two hours.
pub(crate) fn shorten_keepalive(stream: &TcpStream) {
    // An error shows up in the next read.
    let _ = SockRef::from(stream).set_tcp_keepalive(&KEEPALIVE);
}

/// Sends the ACK that [`connect`] has delayed.
pub(crate) fn acknowledge(server: &TcpStream) {
    // An error shows up in the next read.
    let _ = SockRef::from(server).set_tcp_quickack(true);
}

/// Returns `true` if the error is a lack of resources on this host, which says nothing about the backend.
fn is_local_error(error: &io::Error) -> bool {
    let number = error.raw_os_error().map(Errno::from_raw);
    matches!(
        number,
        Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM | Errno::EADDRNOTAVAIL)
    )
}

/// Makes the following close abort the connection (RST), so that the peer sees an error instead of a regular end.
pub(crate) fn abort_on_close(stream: &TcpStream) {
    // A closed connection has no options to set.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}
