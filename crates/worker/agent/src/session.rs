//! The session loop: keeps a stream to one of the managers open.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use identity::{Issuer, NodeIdentity, Tls};
use model::{NodeDescription, NodeId, PortFailure, TlsInfo};
use problem::latency::ANNOUNCE_INTERVAL;
use timing::SessionTiming;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::reconnection::Reconnection;
use crate::runtime::Runtime;

/// The capacity of the queue of outgoing messages. A session that does not drain it is considered lost.
const OUTBOX_CAPACITY: usize = 256;
/// The maximum size of a message from a manager: a complete set with 100,000 endpoints of about 100 bytes, and 200
/// secrets and configs of the maximum size of 1 MB.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// An event of the session.
pub(crate) enum SessionEvent {
    /// A session was opened and accepts messages.
    Opened {
        outbox: mpsc::Sender<pb::AgentMessage>,
        bulk: Box<DispatcherClient<tonic::transport::Channel>>,
        /// The session ends when this is dropped.
        session_guard: oneshot::Sender<()>,
    },
    /// A message from the manager.
    Message(pb::manager_message::Kind),
    /// The session has ended; another one will be opened.
    Closed,
}

/// The state of the session loop.
pub(crate) struct SessionLoop {
    pub tls: Tls,
    pub runtime: Arc<dyn Runtime>,
    /// The address at which other nodes reach this node's containers.
    pub address: String,
    /// The addresses of managers, the preferred one first.
    pub managers: watch::Receiver<Vec<String>>,
    /// The advertised addresses of the current managers.
    pub manager_nodes: watch::Receiver<BTreeMap<NodeId, String>>,
    /// The address of the manager of the latest session.
    pub last_manager: watch::Sender<String>,
    pub events: mpsc::Sender<SessionEvent>,
    /// The error of each manager, once all have failed; empty again when a session is opened.
    pub connection_error: watch::Sender<String>,
    /// Notified whenever a lease is due for renewal.
    pub lease_requested: Arc<Notify>,
}

impl SessionLoop {
    /// Opens one session after the other, each with the next manager, until the agent has stopped.
    pub async fn run(self) {
        let mut reconnection = Reconnection::default();
        while !self.events.is_closed() {
            let managers = self.managers.borrow().clone();
            let is_advertised = |address: &str| self.manager_nodes.borrow().values().any(|it| it == address);
            let Some(address) =
                reconnection.next_attempt(managers, self.tls.identity().node_id(), is_advertised)
            else {
                tokio::time::sleep(SessionTiming::BACKOFF.with_jitter(1, rand::random())).await;
                continue;
            };
            if let Err(error) = self.session(&address, &mut reconnection).await {
                tracing::info!(manager = %address, %error, "could not open a session with this manager, trying the next");
                reconnection.record_failure(error.message());
                self.connection_error.send_replace(reconnection.connection_error());
            }
            if self.events.send(SessionEvent::Closed).await.is_err() {
                return;
            }
            reconnection.wait(self.tls.latency(), &self.lease_requested).await;
        }
    }

    /// Opens a session and returns when it has ended, or an error if it could not be opened.
    async fn session(&self, address: &str, reconnection: &mut Reconnection) -> Result<(), tonic::Status> {
        let channel = identity::session_channel(address, &self.tls);
        let mut client = DispatcherClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let (outbox, outgoing) = mpsc::channel(OUTBOX_CAPACITY);
        let mut description = DescriptionWatch::new(self);
        let sent = outbox.try_send(description.hello());
        debug_assert!(sent.is_ok(), "a new queue has room for its first message");
        let latency = self.tls.latency();
        let opened = latency.session_timeout(SessionTiming::open_timeout, async {
            let mut incoming = client.session(ReceiverStream::new(outgoing)).await?.into_inner();
            let first = incoming.message().await?;
            Ok::<_, tonic::Status>((incoming, first))
        });
        let (incoming, first) = opened
            .await
            .map_err(|_| tonic::Status::deadline_exceeded("the manager did not answer in time"))??;
        let Some(pb::manager_message::Kind::Welcome(welcome)) = first.and_then(|first| first.kind) else {
            return Err(tonic::Status::internal("the manager did not welcome this node"));
        };
        tracing::info!(manager = %address, "session opened");
        reconnection.record_open();
        let _shared = self.tls.share_channel(address, channel);
        self.last_manager.send_replace(address.to_owned());
        self.connection_error.send_replace(String::new());
        let (session_guard, dropped) = oneshot::channel();
        // The connection is established when it is first used.
        let bulk = Box::new(DispatcherClient::new(identity::channel(address, &self.tls)));
        let heartbeat = heartbeat_interval(&welcome);
        let welcome = SessionEvent::Message(pb::manager_message::Kind::Welcome(welcome));
        for event in [SessionEvent::Opened { outbox: outbox.clone(), bulk, session_guard }, welcome] {
            if self.events.send(event).await.is_err() {
                return Ok(());
            }
        }
        tokio::select! {
            ended = self.exchange_messages(incoming, &outbox, heartbeat, description) => {
                if let Err(status) = ended {
                    tracing::info!(manager = %address, %status, "session lost");
                }
            }
            _ = dropped => {}
        }
        Ok(())
    }

    /// Passes the manager's messages to the agent and sends heartbeats, until either side ends the session.
    async fn exchange_messages(
        &self,
        mut incoming: Streaming<pb::ManagerMessage>,
        outbox: &mpsc::Sender<pb::AgentMessage>,
        mut heartbeat: tokio::time::Interval,
        mut description: DescriptionWatch<'_>,
    ) -> Result<(), tonic::Status> {
        let mut has_new_description = false;
        let mut announced = self.runtime.report_digest();
        let mut report_check = tokio::time::interval(ANNOUNCE_INTERVAL);
        report_check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let has_long_period = heartbeat.period() > ANNOUNCE_INTERVAL;
            tokio::select! {
                received = incoming.message() => {
                    let Some(received) = received? else { return Ok(()) };
                    let Some(kind) = received.kind else { continue };
                    if let pb::manager_message::Kind::Welcome(welcome) = &kind {
                        heartbeat = heartbeat_interval(welcome);
                    }
                    if self.events.send(SessionEvent::Message(kind)).await.is_err() {
                        return Ok(());
                    }
                }
                () = description.changed() => {
                    has_new_description = true;
                    heartbeat.reset_immediately();
                }
                _ = report_check.tick(), if has_long_period => {
                    if self.runtime.report_digest() != announced {
                        heartbeat.reset_immediately();
                    }
                }
                _ = heartbeat.tick() => {
                    has_new_description |= description.refresh_host();
                    if has_new_description && outbox.try_send(description.hello()).is_ok() {
                        has_new_description = false;
                    }
                    announced = self.runtime.report_digest();
                    let beat = pb::Heartbeat { report_digest: Some(announced) };
                    match outbox.try_send(message(pb::agent_message::Kind::Heartbeat(beat))) {
                        // The queued messages count as heartbeats as well.
                        Ok(()) | Err(mpsc::error::TrySendError::Full(_)) => {}
                        Err(mpsc::error::TrySendError::Closed(_)) => return Ok(()),
                    }
                }
            }
        }
    }
}

/// The parts of this node's description.
struct DescriptionWatch<'a> {
    session_loop: &'a SessionLoop,
    identities: watch::Receiver<Arc<NodeIdentity>>,
    volumes: watch::Receiver<model::VolumeInventory>,
    port_failures: watch::Receiver<Vec<PortFailure>>,
    tunnel: watch::Receiver<Option<model::TunnelStatus>>,
    path_mtu: watch::Receiver<Option<u32>>,
    /// The part that has to be polled.
    host: NodeDescription,
}

impl<'a> DescriptionWatch<'a> {
    fn new(session_loop: &'a SessionLoop) -> Self {
        let SessionLoop { tls, runtime, .. } = session_loop;
        Self {
            session_loop,
            identities: tls.watch(),
            volumes: runtime.volumes(),
            port_failures: runtime.port_failures(),
            tunnel: runtime.tunnel_status(),
            path_mtu: runtime.path_mtu(),
            host: runtime.description(),
        }
    }

    /// Waits for a change of a part that is not polled.
    async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.identities.changed() => {}
            Ok(()) = self.volumes.changed() => {}
            Ok(()) = self.port_failures.changed() => {}
            Ok(()) = self.tunnel.changed() => {}
            Ok(()) = self.path_mtu.changed() => {}
            else => std::future::pending().await,
        }
    }

    /// Reads the description of the host again, and returns `true` if it has changed.
    fn refresh_host(&mut self) -> bool {
        let previous = std::mem::replace(&mut self.host, self.session_loop.runtime.description());
        self.host != previous
    }

    /// Returns the description, which is sent at the start of a session and after each change.
    fn hello(&mut self) -> pb::AgentMessage {
        let identity = self.identities.borrow_and_update().clone();
        let Issuer { subject, public_key } = identity.issuer().clone();
        let tls_info = TlsInfo {
            trust_root_pem: identity.first_root_pem().to_owned(),
            issuer_subject: subject,
            issuer_public_key: public_key,
        };
        let description = NodeDescription {
            tls_info,
            volumes: self.volumes.borrow_and_update().clone(),
            port_failures: self.port_failures.borrow_and_update().clone(),
            tunnel: self.tunnel.borrow_and_update().clone(),
            path_mtu: *self.path_mtu.borrow_and_update(),
            ..self.host.clone()
        };
        message(pb::agent_message::Kind::Hello(pb::Hello {
            description: Some((&description).into()),
            address: self.session_loop.address.clone(),
        }))
    }
}

/// Returns the interval of heartbeats that the manager requests. The first one is due immediately.
fn heartbeat_interval(welcome: &pb::Welcome) -> tokio::time::Interval {
    tokio::time::interval(Duration::from_millis(welcome.heartbeat_period_ms.max(10)))
}

/// Wraps the content of a message.
pub(crate) fn message(kind: pb::agent_message::Kind) -> pb::AgentMessage {
    pb::AgentMessage { kind: Some(kind) }
}
