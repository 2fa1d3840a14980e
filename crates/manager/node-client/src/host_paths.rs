//! The sources of bind mounts on a node.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::{NodePathsRequest, PathStatus};
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Asks a node what it has at these paths.
    pub async fn host_paths(
        &self,
        node: NodeId,
        paths: Vec<String>,
    ) -> Result<BTreeMap<String, PathStatus>, Error> {
        self.post(node, "/drover/host-paths/node", &NodePathsRequest { paths }, TIMEOUT).await
    }
}
