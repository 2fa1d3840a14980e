//! The calls of a takeover: the evidence for its decision, and the promotion of the standby.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use control::{Control, Error, ErrorKind, OperationClient, Restored, Takeover, TakeoverEvidence};
use engine_json::HostProbe;
use futures_util::{StreamExt, stream};
use model::{DaemonPorts, NodeId, NodeState, Standby};
use store::View;

use crate::VolumeClient;
use crate::client::encode;

/// The time in which a node has to answer a probe, which takes up to 1.5 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of nodes that are asked at the same time.
const CONCURRENT_CALLS_MAX: usize = 128;

impl VolumeClient {
    /// Asks the nodes, and returns the decision of [`control::plan_takeover`].
    pub async fn plan_takeover(
        &self,
        control: &Control,
        standby: &Arc<Standby>,
    ) -> Result<Option<Takeover>, Error> {
        let view = control.view();
        let (listed, reached_from) =
            tokio::join!(self.0.standbys(standby.node), self.nodes_that_reach(&view, standby.source));
        let (listed, id) =
            (listed.map_err(|it| self.operation_error(standby.node, &it))?, standby.id.to_string());
        let status = listed.into_iter().find(|status| status.id == id);
        let evidence = TakeoverEvidence { status, reached_from: reached_from? };
        control::plan_takeover(
            &control.linearizable_view().await?,
            standby,
            &evidence,
            control.proposer().now(),
        )
    }

    /// Promotes a standby, and binds the replicas to its copies.
    pub async fn take_over(
        &self,
        control: &Control,
        takeover: &Takeover,
        client: OperationClient<'_>,
    ) -> Result<Restored, Error> {
        let (node, id) = (takeover.standby.node, takeover.standby.id);
        self.0.promote_standby(node, id).await.map_err(|error| self.operation_error(node, &error))?;
        control.revert_to_standby(takeover, client).await
    }

    /// Lets each node that is up try the host of one that is down. The reports of nodes cover only some of their peers.
    async fn nodes_that_reach(&self, view: &View, former: NodeId) -> Result<Vec<NodeId>, Error> {
        let Some(address) = probed_address(view, former) else { return Ok(Vec::new()) };
        let path = &format!("/drover/host-probe?address={}", encode(&address.to_string()));
        let nodes: Vec<NodeId> = view.nodes().map(|node| node.id).filter(|id| view.is_node_up(*id)).collect();
        let probes = stream::iter(nodes)
            .map(|node| async move { (node, self.0.get::<HostProbe>(node, path, PROBE_TIMEOUT).await.ok()) });
        let answers: Vec<(NodeId, Option<HostProbe>)> = probes.buffered(CONCURRENT_CALLS_MAX).collect().await;
        if answers.iter().all(|(_, probe)| probe.is_none()) {
            let message = format!("no node has answered whether it still reaches {}", address.ip());
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let reaching = answers.into_iter().filter(|(_, probe)| probe.is_some_and(|it| it.is_reached));
        Ok(reaching.map(|(node, _)| node).collect())
    }
}

/// Returns the content port of a node that is down, unless a successor has its address.
fn probed_address(view: &View, id: NodeId) -> Option<SocketAddr> {
    let node = view.node(id).filter(|node| node.status.state == NodeState::Down)?;
    let address = node.status.address?;
    let is_reused =
        view.nodes().any(|other| other.status.address == Some(address) && view.is_node_up(other.id));
    (!is_reused).then(|| SocketAddr::new(address, DaemonPorts::of_node(node).content()))
}
