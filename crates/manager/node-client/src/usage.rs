//! The resource usage of nodes and their tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::extension::{SeriesSubject, UsageQuery, UsageReport};
use futures_util::future::join_all;
use model::NodeId;

use crate::client::encode;
use crate::{Error, NodeClient};

/// The time that a node has to report its usage.
pub const USAGE_TIMEOUT: Duration = Duration::from_secs(1);

impl NodeClient {
    /// Asks nodes for their usage, all at the same time.
    pub async fn usage(
        &self,
        nodes: &[NodeId],
        query: &UsageQuery,
    ) -> BTreeMap<NodeId, Result<UsageReport, Error>> {
        let parameters = match &query.series_of {
            None => String::new(),
            Some(SeriesSubject::Node) => "?series=node".to_owned(),
            Some(SeriesSubject::Task(id)) => format!("?series=task&id={}", encode(id)),
            Some(SeriesSubject::Service { id, name }) => {
                format!("?series=service&id={}&name={}", encode(id), encode(name))
            }
        };
        let path = format!("/drover/usage/node{parameters}");
        let reports = join_all(nodes.iter().map(|node| self.read_usage(*node, &path))).await;
        nodes.iter().copied().zip(reports).collect()
    }

    async fn read_usage(&self, node: NodeId, path: &str) -> Result<UsageReport, Error> {
        // The decoder of the Engine API supports neither enums nor numbers as keys.
        serde_json::from_slice(&self.get_bytes(node, path, USAGE_TIMEOUT).await?)
            .map_err(|error| Error::InvalidResponse { reason: error.to_string() })
    }
}
