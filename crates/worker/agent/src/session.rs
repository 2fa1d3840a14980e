//! The session loop: keeps a stream to one of the managers open.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::{Issuer, NodeIdentity, Tls};
use model::{NodeDescription, PortFailure, TlsInfo};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_stream::wrappers::ReceiverStream;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::backoff;
use crate::runtime::Runtime;
use crate::session_sender::ManagerClients;

/// The capacity of the queue of outgoing messages. A session that does not drain it is considered lost.
const OUTBOX_CAPACITY: usize = 256;
/// The timeout for opening a session.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum duration of a successful session. A shorter one counts as a failure, so that reconnects are delayed.
const STABLE_AFTER: Duration = Duration::from_secs(5);
/// The maximum size of a message from a manager: a complete set with 100,000 endpoints of about 100 bytes, and 200
/// secrets and configs of the maximum size of 1 MB.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// An event of the session.
pub(crate) enum SessionEvent {
    /// A session was opened and accepts messages.
    Opened {
        outbox: mpsc::Sender<pb::AgentMessage>,
        clients: Box<ManagerClients>,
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
    pub events: mpsc::Sender<SessionEvent>,
    /// The error of each manager, once all have failed; empty again when a session is opened.
    pub connection_error: watch::Sender<String>,
}

impl SessionLoop {
    /// Opens one session after the other, each with the next manager, until the agent has stopped.
    pub async fn run(self) {
        let mut failures = 0u32;
        let mut next_manager = 0usize;
        let mut errors = BTreeMap::new();
        while !self.events.is_closed() {
            let managers = self.managers.borrow().clone();
            let Some(address) = managers.get(next_manager % managers.len().max(1)) else {
                tokio::time::sleep(backoff::delay(1, rand::random())).await;
                continue;
            };
            let start = Instant::now();
            let result = self.session(address).await;
            if let Err(error) = &result {
                tracing::info!(manager = %address, %error, "could not open a session with this manager, trying the next");
                errors.insert(address.clone(), format!("{address}: {}", error.message()));
                let all: Option<Vec<&str>> =
                    managers.iter().map(|manager| errors.get(manager).map(String::as_str)).collect();
                self.connection_error.send_replace(all.unwrap_or_default().join("; "));
            } else {
                errors.clear();
            }
            // Whatever the reason was, another manager may work.
            next_manager += 1;
            let was_stable = result.is_ok() && start.elapsed() >= STABLE_AFTER;
            failures = if was_stable { 0 } else { failures + 1 };
            if self.events.send(SessionEvent::Closed).await.is_err() {
                return;
            }
            // All managers are tried once without a delay, before the backoff starts.
            let rounds = failures / managers.len().max(1) as u32;
            if failures == 0 || rounds > 0 {
                tokio::time::sleep(backoff::delay(rounds, rand::random())).await;
            }
        }
    }

    /// Opens a session and returns when it has ended, or an error if it could not be opened.
    async fn session(&self, address: &str) -> Result<(), tonic::Status> {
        let channel = identity::channel(address, &self.tls);
        let mut client = DispatcherClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let (outbox, outgoing) = mpsc::channel(OUTBOX_CAPACITY);
        let (mut identities, mut volumes) = (self.tls.watch(), self.runtime.volumes());
        let mut port_failures = self.runtime.port_failures();
        let mut description = self.runtime.description();
        let sent = outbox.try_send(self.hello(&mut identities, &mut volumes, &mut port_failures));
        debug_assert!(sent.is_ok(), "a new queue has room for its first message");
        let opened = tokio::time::timeout(OPEN_TIMEOUT, async {
            let mut incoming = client.session(ReceiverStream::new(outgoing)).await?.into_inner();
            let first = incoming.message().await?;
            Ok::<_, tonic::Status>((incoming, first))
        });
        let (mut incoming, first) = opened
            .await
            .map_err(|_| tonic::Status::deadline_exceeded("the manager did not answer in time"))??;
        let Some(pb::manager_message::Kind::Welcome(welcome)) = first.and_then(|first| first.kind) else {
            return Err(tonic::Status::internal("the manager did not welcome this node"));
        };
        tracing::info!(manager = %address, "session opened");
        self.connection_error.send_replace(String::new());
        let (session_guard, mut dropped) = oneshot::channel();
        // The connection is established when it is first used.
        let bulk = DispatcherClient::new(identity::channel(address, &self.tls));
        let clients = Box::new(ManagerClients { client, bulk });
        let mut heartbeat = heartbeat_interval(&welcome);
        let mut has_new_description = false;
        let welcome = SessionEvent::Message(pb::manager_message::Kind::Welcome(welcome));
        for event in [SessionEvent::Opened { outbox: outbox.clone(), clients, session_guard }, welcome] {
            if self.events.send(event).await.is_err() {
                return Ok(());
            }
        }
        loop {
            tokio::select! {
                received = incoming.message() => match received {
                    Ok(Some(pb::ManagerMessage { kind: Some(kind) })) => {
                        if let pb::manager_message::Kind::Welcome(welcome) = &kind {
                            heartbeat = heartbeat_interval(welcome);
                        }
                        if self.events.send(SessionEvent::Message(kind)).await.is_err() {
                            return Ok(());
                        }
                    }
                    Ok(Some(pb::ManagerMessage { kind: None })) => {}
                    Ok(None) => return Ok(()),
                    Err(status) => {
                        tracing::info!(manager = %address, %status, "session lost");
                        return Ok(());
                    }
                },
                _ = &mut dropped => return Ok(()),
                Ok(()) = identities.changed() => {
                    has_new_description = true;
                    heartbeat.reset_immediately();
                }
                Ok(()) = volumes.changed() => {
                    has_new_description = true;
                    heartbeat.reset_immediately();
                }
                Ok(()) = port_failures.changed() => {
                    has_new_description = true;
                    heartbeat.reset_immediately();
                }
                _ = heartbeat.tick() => {
                    let previous = std::mem::replace(&mut description, self.runtime.description());
                    has_new_description |= description != previous;
                    let beat = match has_new_description {
                        true => self.hello(&mut identities, &mut volumes, &mut port_failures),
                        false => message(pb::agent_message::Kind::Heartbeat(pb::Heartbeat {})),
                    };
                    match outbox.try_send(beat) {
                        Ok(()) => has_new_description = false,
                        // The queued messages count as heartbeats as well.
                        Err(mpsc::error::TrySendError::Full(_)) => {}
                        Err(mpsc::error::TrySendError::Closed(_)) => return Ok(()),
                    }
                }
            }
        }
    }

    /// Returns the description of this node, which is sent at the start of a session and after each change.
    fn hello(
        &self,
        identities: &mut watch::Receiver<Arc<NodeIdentity>>,
        volumes: &mut watch::Receiver<model::VolumeInventory>,
        port_failures: &mut watch::Receiver<Vec<PortFailure>>,
    ) -> pb::AgentMessage {
        let identity = identities.borrow_and_update().clone();
        let Issuer { subject, public_key } = identity.issuer().clone();
        let tls_info = TlsInfo {
            trust_root_pem: identity.first_root_pem().to_owned(),
            issuer_subject: subject,
            issuer_public_key: public_key,
        };
        let description = NodeDescription {
            tls_info,
            volumes: volumes.borrow_and_update().clone(),
            port_failures: port_failures.borrow_and_update().clone(),
            ..self.runtime.description()
        };
        message(pb::agent_message::Kind::Hello(pb::Hello {
            description: Some((&description).into()),
            address: self.address.clone(),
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
