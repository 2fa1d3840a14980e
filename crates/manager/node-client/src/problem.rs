//! The reports of nodes, and the problems that the leader has found.

use std::time::Duration;

use model::NodeId;
use problem::node_report::{NodeReport, REPORT_BYTES_MAX};
use serde::de::DeserializeOwned;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(4);

impl NodeClient {
    /// Returns the report of a node, and its digest.
    pub async fn report(&self, node: NodeId) -> Result<(NodeReport, u64), Error> {
        let json = self.get_bytes(node, "/drover/problems/report", TIMEOUT).await?;
        if json.len() > REPORT_BYTES_MAX {
            return Err(Error::InvalidResponse { reason: "the report is too long".to_owned() });
        }
        Ok((parse(&json)?, problem::node_report::digest(&json)))
    }

    /// Waits for the state of problems on the leader to differ from a version. Returns `None` if it still has that version.
    pub async fn problem_state<T: DeserializeOwned>(
        &self,
        leader: NodeId,
        known: Option<u64>,
    ) -> Result<Option<T>, Error> {
        let query = known.map(|version| format!("?known={version}")).unwrap_or_default();
        parse(&self.get_bytes(leader, &format!("/drover/problems/state{query}"), TIMEOUT).await?)
    }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(json).map_err(|error| Error::InvalidResponse { reason: error.to_string() })
}
