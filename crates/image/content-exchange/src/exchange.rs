//! The exchange in a cluster, and its handle for the rest of the daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use identity::Tls;
use image::{ContentRequest, Digest, Fallback, NoLeader, NoRequest, Peers, Reference};
use model::{ResolvedImage, TagChange, TagLookup};
use timing::ContentTiming;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tonic::service::Routes;
use tonic::transport::Channel;

use crate::provider::ContentProvider;
use crate::request::NodeRequest;
use crate::server::ContentServer;
use crate::session::{Command, Requests, SessionLoop};
use crate::unreachable_nodes::UnreachableNodes;

/// The maximum number of commands that wait for the session.
const COMMANDS_CAPACITY: usize = 256;
/// The time for which a query waits for a leader.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Access to the content of other nodes. Clones share the same state.
///
/// While the host is not part of a cluster, there is no content to find.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("ContentExchange")]
pub struct ContentExchange {
    connection: Arc<Mutex<Option<Connection>>>,
}

/// The connection to the cluster.
#[derive(Clone)]
pub(crate) struct Connection {
    pub tls: Tls,
    pub commands: mpsc::Sender<Command>,
    /// The time since which the leader cannot be asked; `None` if it can.
    pub disconnected_since: watch::Receiver<Option<Instant>>,
    /// The connection of the current session.
    pub leader: watch::Receiver<Option<Channel>>,
    last_request: Arc<AtomicU64>,
    nodes: watch::Receiver<BTreeSet<String>>,
    pub unreachable_nodes: UnreachableNodes,
}

/// The exchange of a node that is part of a cluster.
pub struct Exchange {
    handle: ContentExchange,
    listener: TcpListener,
    tls: Tls,
    nodes: watch::Receiver<BTreeSet<String>>,
    session: SessionLoop,
    routes: Routes,
}

impl ContentExchange {
    /// Starts to listen for other nodes on an address of this host. [`Exchange::run`] does the rest, and serves
    /// only the nodes whose ids are in `nodes`.
    pub async fn join(
        &self,
        address: SocketAddr,
        advertised: IpAddr,
        tls: Tls,
        managers: watch::Receiver<Vec<String>>,
        nodes: watch::Receiver<BTreeSet<String>>,
        providers: Arc<[Box<dyn ContentProvider>]>,
    ) -> std::io::Result<Exchange> {
        let listener = match TcpListener::bind(address).await {
            Ok(listener) => listener,
            Err(error) => {
                tracing::info!(%error, %address, "the port is not available for image content: using another one");
                TcpListener::bind((address.ip(), 0)).await?
            }
        };
        let (commands, command_receiver) = mpsc::channel(COMMANDS_CAPACITY);
        let disconnected_since = watch::Sender::new(Some(Instant::now()));
        let leader = watch::Sender::new(None);
        let connection = Connection {
            tls: tls.clone(),
            commands,
            disconnected_since: disconnected_since.subscribe(),
            leader: leader.subscribe(),
            last_request: Arc::default(),
            nodes: nodes.clone(),
            unreachable_nodes: UnreachableNodes::default(),
        };
        self.set_connection(Some(connection));
        let session = SessionLoop {
            shared_channel: tls.shared_channel(),
            tls: tls.clone(),
            managers,
            nodes: nodes.clone(),
            address: SocketAddr::new(advertised, listener.local_addr()?.port()).to_string(),
            providers,
            commands: command_receiver,
            disconnected_since,
            leader,
            requests: Requests::default(),
        };
        let routes = Routes::default();
        Ok(Exchange { handle: self.clone(), listener, tls, nodes, session, routes })
    }

    fn set_connection(&self, connection: Option<Connection>) {
        *self.connection.lock().unwrap_or_else(PoisonError::into_inner) = connection;
    }

    fn connection(&self) -> Option<Connection> {
        self.connection.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Exchange {
    /// Sets the other gRPC services of its port.
    pub fn with_routes(self, routes: Routes) -> Self {
        Self { routes, ..self }
    }

    /// Serves other nodes and keeps a session with the leader. Dropping the future ends both.
    pub async fn run(self) {
        let Self { handle, listener, tls, nodes, session, routes } = self;
        let _disconnect = Disconnect(handle);
        let routes =
            routes.add_service(ContentServer { providers: session.providers.clone(), nodes }.service());
        let serving = identity::serve(listener, tls, routes, std::future::pending());
        let (served, ()) = tokio::join!(serving, session.run());
        if let Err(error) = served {
            tracing::error!(%error, "other nodes can no longer read image content from this node");
        }
    }
}

/// Keeps the session of a node that has no content and requests none, for simulated nodes. Never returns.
pub async fn run_empty_session(
    tls: Tls,
    managers: watch::Receiver<Vec<String>>,
    nodes: watch::Receiver<BTreeSet<String>>,
) {
    let (_commands, commands) = mpsc::channel(1);
    let session = SessionLoop {
        shared_channel: tls.shared_channel(),
        tls,
        managers,
        nodes,
        address: String::new(),
        providers: Arc::new([]),
        commands,
        disconnected_since: watch::Sender::new(Some(Instant::now())),
        leader: watch::Sender::new(None),
        requests: Requests::default(),
    };
    session.run().await;
}

/// Removes the connection on drop.
struct Disconnect(ContentExchange);

impl Drop for Disconnect {
    fn drop(&mut self) {
        self.0.set_connection(None);
    }
}

impl Connection {
    pub fn next_request_id(&self) -> u64 {
        self.last_request.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Waits until the leader has handled all earlier messages.
    pub async fn probe(&self) -> Result<(), NoLeader> {
        let (answered, answer) = oneshot::channel();
        self.commands.send(Command::Probe { answered }).await.map_err(|_| NoLeader)?;
        answer.await.map_err(|_| NoLeader)
    }

    /// Waits until there has been no session for longer than a change of the leader takes.
    pub async fn wait_until_leader_is_lost(&self) {
        let limit = QUERY_TIMEOUT + ContentTiming::idle(self.nodes.borrow().len()).reconnect_delay_max();
        let mut disconnected_since = self.disconnected_since.clone();
        while disconnected_since.wait_for(Option::is_some).await.is_ok() {
            let reconnected = async { disconnected_since.wait_for(Option::is_none).await.is_ok() };
            if !self.tls.latency().timeout(limit, reconnected).await.unwrap_or(false) {
                return;
            }
        }
    }
}

#[async_trait]
impl Peers for ContentExchange {
    fn request(&self, digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        match self.connection() {
            Some(connection) => Box::new(NodeRequest::new(connection, digest, fallback)),
            None => Box::new(NoRequest(fallback)),
        }
    }

    fn take_session_change(&self) -> bool {
        let mut connection = self.connection.lock().unwrap_or_else(PoisonError::into_inner);
        connection.as_mut().is_some_and(|connection| connection.leader.borrow_and_update().has_changed())
    }

    async fn look_up_tag(&self, name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        let Some(connection) = self.connection() else { return Ok(None) };
        connection.look_up_tag(name).await.map(Some)
    }

    async fn publish_tags(
        &self,
        tags: &BTreeMap<String, TagChange>,
    ) -> Result<Option<Vec<String>>, NoLeader> {
        let Some(connection) = self.connection() else { return Ok(None) };
        connection.publish_tags(tags).await.map(Some)
    }

    async fn record_resolution(&self, name: &Reference, resolved: ResolvedImage) -> Result<bool, NoLeader> {
        self.connection().ok_or(NoLeader)?.record_resolution(name, resolved).await
    }

    /// Without a leader it returns at once: the next session starts with a report. An idle node of a large cluster, which
    /// delays its reconnection, first tries to open a session.
    async fn announce(&self) -> bool {
        let Some(connection) = self.connection() else { return false };
        if connection.disconnected_since.borrow().is_some() {
            return false;
        }
        let reported = async {
            connection.commands.send(Command::ReportInventory).await.ok()?;
            // Reports are not acknowledged, but the leader handles them in order, and answers every probe.
            connection.probe().await.ok()
        };
        connection.tls.latency().timeout(QUERY_TIMEOUT, reported).await.is_ok()
    }
}
