//! Reports on the networks of nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::container::NetworkReport;
use futures_util::{StreamExt, stream};
use model::{NodeId, NodeState};

use crate::{Error, NodeClient};

/// The time a node has to check its networks. It measures paths to other nodes, and waits for changes in progress,
/// which take seconds while the kernel removes many namespaces.
const REPORT_TIMEOUT: Duration = Duration::from_secs(12);
/// The number of nodes that are asked at the same time. Each call may open a connection to every manager.
const CONCURRENT_CALLS_MAX: usize = 128;

type NetworkReports = BTreeMap<NodeId, Result<NetworkReport, Error>>;

impl NodeClient {
    /// Lets all nodes compare their networks with the desired state. Nodes that are down are not asked.
    pub async fn network_reports(&self) -> Result<NetworkReports, Error> {
        let view = self.view()?;
        let nodes: Vec<NodeId> =
            view.nodes().filter(|node| node.status.state != NodeState::Down).map(|node| node.id).collect();
        let reports = stream::iter(nodes).map(|node| async move { (node, self.network_report(node).await) });
        Ok(reports.buffer_unordered(CONCURRENT_CALLS_MAX).collect().await)
    }

    async fn network_report(&self, node: NodeId) -> Result<NetworkReport, Error> {
        // A node that is asked by a manager reports only on itself.
        let mut reports: Vec<NetworkReport> =
            self.get(node, "/drover/networks/report", REPORT_TIMEOUT).await?;
        let report = reports.pop().filter(|_| reports.is_empty());
        report.ok_or_else(|| Error::InvalidResponse { reason: "expected the report of one host".to_owned() })
    }
}
