//! Serves a UDP port on one worker.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use load_balancer::TriedBackends;
use quinn_udp::UdpSocketState;
use tokio::task::JoinHandle;

use super::backend_socket::{BackendSocket, FailoverState};
use super::flows::{FlowKey, FlowTable};
use super::socket::{BatchedSocket, DatagramBatch, detect_offload};
use crate::client_address::LocalSubnets;
use crate::port::{Port, PortGuard};

/// The time that a draining backend has for its last reply.
const LINGER: Duration = Duration::from_secs(1);

/// The limits of the flows of a port on one worker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FlowLimits {
    /// The number of flows; idle ones are evicted for new ones.
    pub(crate) flows_max: usize,
    /// The time after which a flow without datagrams ends.
    pub(crate) idle: Duration,
    /// The time for which a backend that refused is ejected.
    pub(crate) ejection_time: Duration,
}

/// The state of a port on one worker.
struct UdpPort {
    port: Arc<Port>,
    socket: BatchedSocket,
    offload: Arc<UdpSocketState>,
    bounds: FlowLimits,
    local_subnets: Arc<LocalSubnets>,
    born: Instant,
    flows: Mutex<FlowTable<Flow>>,
}

/// The flow of a client; it ends when dropped.
struct Flow {
    backend_socket: Arc<BackendSocket>,
    answers: JoinHandle<()>,
    _port_guard: PortGuard,
}

/// A guard that ends all flows when the port is closed. Their tasks would otherwise keep the state of the port alive.
struct CloseGuard(Arc<UdpPort>);

/// Serves a port until the future is dropped.
pub(crate) async fn serve(
    socket: std::net::UdpSocket,
    port: Arc<Port>,
    bounds: FlowLimits,
    local_subnets: Arc<LocalSubnets>,
) -> io::Result<()> {
    let mut changes = port.changes();
    let offload = detect_offload()?;
    let socket = BatchedSocket::new(socket, offload.clone())?;
    socket.enable_pktinfo()?;
    let flows = Mutex::new(FlowTable::new(bounds.flows_max));
    let served =
        Arc::new(UdpPort { port, socket, offload, bounds, local_subnets, born: Instant::now(), flows });
    let closing = CloseGuard(served.clone());
    let mut interval = served.expiry_interval();
    loop {
        tokio::select! {
            received = served.socket.receive(|received| served.forward(received)) => received?,
            changed = changes.changed() => match changed {
                Ok(()) => {
                    served.detach_draining();
                    let current = served.expiry_interval();
                    if current.period() != interval.period() {
                        interval = current;
                    }
                }
                Err(_) => break,
            },
            _ = interval.tick() => served.expire_idle(),
        }
    }
    drop(closing);
    Ok(())
}

impl UdpPort {
    /// Forwards datagrams of a client to the backend of its flow, or to another if that refuses.
    fn forward(self: &Arc<Self>, received: DatagramBatch<'_>) {
        let DatagramBatch { from, to, bytes, stride } = received;
        let key = FlowKey { client: from, local: to };
        let Some(backend_socket) = self.backend_socket(key) else { return self.port.count_refused() };
        if let Err(error) = backend_socket.send(self.now_ms(), bytes, stride)
            && error.kind() == io::ErrorKind::ConnectionRefused
        {
            // The error belongs to an earlier datagram; this one was not sent, and is the one to resend.
            self.fail_over(key, &backend_socket);
        }
    }

    /// Returns the backend socket of a flow. Starts a new flow if there is none, or if its backend is draining.
    fn backend_socket(self: &Arc<Self>, key: FlowKey) -> Option<Arc<BackendSocket>> {
        let found = self.flows().get(&key).map(|flow| flow.backend_socket.clone());
        match found {
            Some(backend_socket) if !backend_socket.counted.member().is_draining() => Some(backend_socket),
            Some(_) | None => self.begin(key, TriedBackends::default()),
        }
    }

    /// Starts a flow, or moves it to another backend.
    fn begin(self: &Arc<Self>, key: FlowKey, mut tried: TriedBackends) -> Option<Arc<BackendSocket>> {
        let source = self.local_subnets.source_for(key.client);
        let backend_socket = loop {
            let counted = self.port.upstream.pick_for_flow(&mut tried)?;
            match BackendSocket::open(counted, tried, source, self.offload.clone()) {
                Ok(backend_socket) => break Arc::new(backend_socket),
                Err(error) => {
                    tracing::debug!(port = self.port.key.0, %error, "cannot open a UDP socket to a backend");
                }
            }
        };
        let answers = tokio::spawn(forward_replies(self.clone(), key, backend_socket.clone()));
        let flow = Flow {
            backend_socket: backend_socket.clone(),
            answers,
            _port_guard: self.port.track_connection(),
        };
        let now_ms = self.now_ms();
        let age = |flow: &Flow| flow.backend_socket.idle_ms(now_ms);
        let previous = self.flows().insert(key, flow, age, |below| rand::random_range(0..below));
        // An evicted flow ends at once: a client that sends from many addresses must not hold a socket for each.
        if let Some(previous) =
            previous.filter(|previous| previous.backend_socket.counted.member().is_draining())
        {
            linger(previous);
        }
        Some(backend_socket)
    }

    /// Moves a flow from a backend that refused it to another, and resends the unanswered datagram.
    fn fail_over(self: &Arc<Self>, key: FlowKey, refused: &Arc<BackendSocket>) {
        refused.counted.record_failure(self.bounds.ejection_time);
        let is_current =
            self.flows().get(&key).is_some_and(|flow| Arc::ptr_eq(&flow.backend_socket, refused));
        if !is_current {
            return;
        }
        let FailoverState { datagram, tried } = refused.unanswered();
        drop(self.flows().remove(&key));
        match self.begin(key, tried) {
            // If this backend refuses as well, the error is reported to its own reader.
            Some(backend_socket) if !datagram.is_empty() => {
                drop(backend_socket.send(self.now_ms(), &datagram, datagram.len()))
            }
            Some(_) => {}
            None => self.port.count_refused(),
        }
    }

    fn detach_draining(&self) {
        for (_, flow) in self.flows().take_if(|flow| flow.backend_socket.counted.member().is_draining()) {
            linger(flow);
        }
    }

    fn idle_timeout(&self) -> Duration {
        self.port.timeouts.idle.or(self.bounds.idle)
    }

    /// Returns the interval at which idle flows are looked for.
    fn expiry_interval(&self) -> tokio::time::Interval {
        tokio::time::interval((self.idle_timeout() / 4).max(Duration::from_millis(10)))
    }

    fn expire_idle(&self) {
        let now_ms = self.now_ms();
        let idle_ms = self.idle_timeout().as_millis() as u64;
        drop(self.flows().take_if(|flow| flow.backend_socket.idle_ms(now_ms) >= idle_ms));
    }

    fn now_ms(&self) -> u64 {
        self.born.elapsed().as_millis() as u64
    }

    fn flows(&self) -> MutexGuard<'_, FlowTable<Flow>> {
        // Each step leaves the table consistent.
        self.flows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Forwards the replies of a flow's backend to its client.
async fn forward_replies(served: Arc<UdpPort>, key: FlowKey, backend_socket: Arc<BackendSocket>) {
    loop {
        let carry = |received: DatagramBatch<'_>| {
            // An error means that the client is gone.
            let _ = served.socket.send(key.client, key.local, received.bytes, received.stride);
        };
        match backend_socket.receive(|| served.now_ms(), carry).await {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                // This ends the current task too, at its next await.
                served.fail_over(key, &backend_socket);
            }
            Err(error) => {
                tracing::debug!(port = served.port.key.0, %error, "closed a UDP flow after a socket error");
                drop(served.flows().remove(&key));
                return;
            }
        }
    }
}

/// Ends a flow: at once, or after a short time if a reply is outstanding.
fn linger(flow: Flow) {
    if flow.backend_socket.unanswered().datagram.is_empty() {
        return;
    }
    tokio::spawn(async move {
        tokio::time::sleep(LINGER).await;
        drop(flow);
    });
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.answers.abort();
    }
}

impl Drop for CloseGuard {
    fn drop(&mut self) {
        drop(self.0.flows().take_if(|_| true));
    }
}
