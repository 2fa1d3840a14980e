//! The backend side of a UDP flow: a connected socket of its own, so that replies can be told from those to other
//! clients.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use load_balancer::{BackendGuard, TriedBackends};
use quinn_udp::UdpSocketState;
use socket2::{Domain, Protocol, Socket, Type};

use super::socket::{BatchedSocket, DatagramBatch};
use crate::client_address;

/// Datagrams up to this size are kept until the backend replies, to resend them to another: the usual MTU, which
/// requests fit.
const RESEND_BYTES_MAX: usize = 1500;

/// The socket from the proxy to the backend of one flow.
pub(crate) struct BackendSocket {
    address: SocketAddr,
    socket: BatchedSocket,
    pub(crate) counted: BackendGuard,
    /// The time of the last datagram in either direction, in milliseconds since the port was opened.
    last_active_ms: AtomicU64,
    unanswered: Mutex<FailoverState>,
}

/// The state that another backend needs to take over a flow.
#[derive(Default, Clone)]
pub(crate) struct FailoverState {
    /// The last datagram that was sent; empty if the backend replied since.
    pub(crate) datagram: Vec<u8>,
    /// The backends that refused this flow since the last reply.
    pub(crate) tried: TriedBackends,
}

impl BackendSocket {
    pub(crate) fn open(
        counted: BackendGuard,
        tried: TriedBackends,
        source: Option<Ipv4Addr>,
        offload: Arc<UdpSocketState>,
    ) -> io::Result<BackendSocket> {
        let address = counted.backend().address;
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        if let Some(source) = source.filter(|_| counted.backend().preserves_client_address) {
            client_address::bind(&socket, source)?;
        }
        // Connected, so that the kernel drops datagrams of other senders and reports ICMP port unreachable as an
        // error.
        socket.connect(&address.into())?;
        let socket = BatchedSocket::new(socket.into(), offload)?;
        let unanswered = Mutex::new(FailoverState { datagram: Vec::new(), tried });
        Ok(BackendSocket { address, socket, counted, last_active_ms: AtomicU64::new(0), unanswered })
    }

    pub(crate) fn send(&self, now_ms: u64, bytes: &[u8], stride: usize) -> io::Result<()> {
        self.last_active_ms.store(now_ms, Ordering::Relaxed);
        self.with_unanswered(|unanswered| {
            let last = bytes.chunks(stride).next_back().unwrap_or_default();
            unanswered.datagram.clear();
            if last.len() <= RESEND_BYTES_MAX {
                unanswered.datagram.extend_from_slice(last);
            }
        });
        self.counted.count_in(bytes.len());
        self.socket.send(self.address, None, bytes, stride)
    }

    /// Waits for replies of the backend.
    pub(crate) async fn receive(
        &self,
        now_ms: impl Fn() -> u64,
        mut take: impl FnMut(DatagramBatch<'_>),
    ) -> io::Result<()> {
        self.socket
            .receive(|received| {
                self.last_active_ms.store(now_ms(), Ordering::Relaxed);
                self.counted.count_out(received.bytes.len());
                self.counted.record_success();
                self.with_unanswered(|unanswered| {
                    unanswered.datagram.clear();
                    unanswered.tried = TriedBackends::default();
                });
                take(received);
            })
            .await
    }

    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.last_active_ms.load(Ordering::Relaxed))
    }

    pub(crate) fn unanswered(&self) -> FailoverState {
        self.with_unanswered(|unanswered| unanswered.clone())
    }

    fn with_unanswered<T>(&self, operation: impl FnOnce(&mut FailoverState) -> T) -> T {
        operation(&mut self.unanswered.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
