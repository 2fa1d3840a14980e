//! The exchange of statuses between nodes, by which a node without a session learns what managers would have told it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use identity::Tls;
use model::{NodeId, TaskId};
use tokio::sync::watch;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use wire::assignment::{AssignmentItem, AssignmentItems};
use wire::pb;
use wire::pb::peer_client::PeerClient;

use crate::local_statuses::LocalStatuses;
use crate::network_reconciler::NetworkSnapshot;

/// The number of peers that a node without a session watches, so that the traffic of a large cluster grows only linearly.
pub const WATCHED_PEERS_MAX: usize = 64;
/// The pause before each round of calls. Most sessions are replaced before the first one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of a round of calls; the default while this node has a session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PeerStatuses {
    /// Neither this node nor a peer that has answered has a session.
    pub is_leaderless: bool,
    pub out_of_service: BTreeSet<TaskId>,
}

impl PeerStatuses {
    fn merge(answers: Vec<pb::PeerStatus>) -> Self {
        Self {
            is_leaderless: !answers.iter().any(|answer| answer.has_session),
            out_of_service: answers
                .into_iter()
                .flat_map(|it| it.out_of_service_tasks)
                .map(TaskId::from)
                .collect(),
        }
    }
}

/// Answers the calls of other nodes.
pub(crate) struct PeerServer {
    pub has_session: watch::Receiver<bool>,
    pub local_statuses: watch::Receiver<LocalStatuses>,
}

#[tonic::async_trait]
impl pb::peer_server::Peer for PeerServer {
    async fn get_status(
        &self,
        request: Request<pb::PeerStatusRequest>,
    ) -> Result<Response<pb::PeerStatus>, Status> {
        identity::require_node(&request)?;
        let out_of_service_tasks =
            self.local_statuses.borrow().out_of_service.iter().map(|task| (*task).into()).collect();
        Ok(Response::new(pb::PeerStatus { has_session: *self.has_session.borrow(), out_of_service_tasks }))
    }
}

/// Calls the other nodes while this one has no session.
pub(crate) struct PeerPoller {
    pub own_node: NodeId,
    pub tls: Tls,
    pub port: u16,
    pub networks: watch::Receiver<NetworkSnapshot>,
    pub unreachable_nodes: watch::Receiver<BTreeSet<IpAddr>>,
    pub statuses: watch::Sender<PeerStatuses>,
}

impl PeerPoller {
    /// Runs until the agent has stopped.
    pub async fn run(self, mut has_session: watch::Receiver<bool>) {
        while has_session.wait_for(|has_session| !has_session).await.is_ok() {
            tokio::select! {
                _ = async { has_session.wait_for(|has_session| *has_session).await.is_ok() } => {}
                () = self.poll_forever() => {}
            }
            self.statuses.send_replace(PeerStatuses::default());
        }
    }

    async fn poll_forever(&self) {
        let mut clients = BTreeMap::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut peers = nearest_peers(self.own_node, &self.networks.borrow().items);
            peers.retain(|(_, address)| !self.unreachable_nodes.borrow().contains(address));
            let calls = peers.into_iter().map(|(id, address)| self.call(id, address, clients.remove(&id)));
            let mut answers = Vec::new();
            // Only the connections that have answered are used again.
            for (id, client, answer) in join_all(calls).await.into_iter().flatten() {
                clients.insert(id, client);
                answers.push(answer);
            }
            self.statuses.send_replace(PeerStatuses::merge(answers));
        }
    }

    async fn call(
        &self,
        id: NodeId,
        address: IpAddr,
        client: Option<PeerClient<Channel>>,
    ) -> Option<(NodeId, PeerClient<Channel>, pb::PeerStatus)> {
        let mut client = client.unwrap_or_else(|| {
            let address = SocketAddr::new(address, self.port).to_string();
            PeerClient::new(identity::node_channel(&address, &id.to_string(), &self.tls))
        });
        let answer =
            self.tls.latency().timeout(CALL_TIMEOUT, client.get_status(pb::PeerStatusRequest {})).await;
        let status = answer.ok()?.ok()?.into_inner();
        Some((id, client, status))
    }
}

/// Returns the nodes that follow this one on a ring of all ids, so that no node gets more calls than the others.
fn nearest_peers(own_node: NodeId, items: &AssignmentItems) -> Vec<(NodeId, IpAddr)> {
    let peer = |item: &AssignmentItem| {
        let AssignmentItem::Node(node) = item else { return None };
        Some((node.id, node.address?)).filter(|_| node.id != own_node)
    };
    let mut peers: Vec<_> = items.values().filter_map(peer).collect();
    peers.sort_by_key(|(id, _)| (*id < own_node, *id));
    peers.truncate(WATCHED_PEERS_MAX);
    peers
}
