//! In a large cluster, followers relay content sessions over one connection each. A connection from each node would be
//! a third of the leader's memory, and a new leader would have as many handshakes to make.

use std::sync::{Arc, Mutex, PoisonError};

use identity::Tls;
use model::{NodeId, Role};
use store::View;
use timing::ContentTiming;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use wire::pb;
use wire::pb::content_notice::Kind as Notice;
use wire::pb::content_tracker_client::ContentTrackerClient;

/// The metadata with the id of the node whose session a manager relays.
const NODE_KEY: &str = "drover-relayed-node";

/// Returns `true` if followers relay sessions.
pub(crate) fn is_active(view: &View) -> bool {
    ContentTiming::is_relayed(view.node_count())
}

/// Returns the node whose session the caller relays, which only a current manager may do.
pub(crate) fn relayed_node<T>(call: &Request<T>, view: &View) -> Result<Option<NodeId>, Status> {
    let Some(node) = call.metadata().get(NODE_KEY) else { return Ok(None) };
    let caller = identity::require_manager(call)?.node_id.parse::<NodeId>().ok();
    if caller.and_then(|id| view.node(id)).is_none_or(|caller| caller.role != Role::Manager) {
        return Err(Status::permission_denied("the caller is not a manager of this cluster"));
    }
    let node = node.to_str().ok().and_then(|id| id.parse::<NodeId>().ok());
    node.map(Some).ok_or_else(|| Status::invalid_argument("the relayed session names no node"))
}

/// The connection of a follower to the leader. Clones share it.
#[derive(Clone)]
pub(crate) struct Relay {
    tls: Tls,
    leader: Arc<Mutex<Option<(String, Channel)>>>,
}

impl Relay {
    pub fn new(tls: Tls) -> Self {
        Self { tls, leader: Arc::default() }
    }

    /// Opens the session of a node with the leader, and returns the notices for the node.
    pub async fn open(
        &self,
        leader: &str,
        node: NodeId,
        reports: Streaming<pb::ContentReport>,
    ) -> Result<Streaming<pb::ContentNotice>, Status> {
        let node: AsciiMetadataValue =
            node.to_string().parse().map_err(|_| Status::internal("an id is valid metadata"))?;
        let mut call = Request::new(reports.map_while(Result::ok));
        call.metadata_mut().insert(NODE_KEY, node);
        let mut client = ContentTrackerClient::new(self.channel_to(leader));
        Ok(client.track(call).await?.into_inner())
    }

    fn channel_to(&self, leader: &str) -> Channel {
        let mut known = self.leader.lock().unwrap_or_else(PoisonError::into_inner);
        known.take_if(|(address, _)| address.as_str() != leader);
        known.get_or_insert_with(|| (leader.to_owned(), identity::channel(leader, &self.tls))).1.clone()
    }
}

/// Passes notices on until either side ends. A node that does not read them loses its session, since it would fill the window
/// of the shared connection.
pub(crate) async fn forward(mut notices: Streaming<pb::ContentNotice>, outbox: mpsc::Sender<Box<Notice>>) {
    loop {
        let received = tokio::select! {
            received = notices.message() => received,
            () = outbox.closed() => return,
        };
        let Ok(Some(pb::ContentNotice { kind: Some(notice) })) = received else { return };
        if outbox.try_send(Box::new(notice)).is_err() {
            return;
        }
    }
}
