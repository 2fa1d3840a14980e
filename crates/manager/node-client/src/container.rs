//! The containers of a node.

use std::time::Duration;

use engine_json::container::{Summary, TASK_LABEL};
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Returns the names of the running containers that belong to no service.
    pub async fn standalone_containers(&self, node: NodeId) -> Result<Vec<String>, Error> {
        let containers: Vec<Summary> = self.get(node, "/containers/json", TIMEOUT).await?;
        let standalone = containers.iter().filter(|container| !container.labels.contains_key(TASK_LABEL));
        let names = standalone.map(|container| container.names.first().unwrap_or(&container.id));
        Ok(names.map(|name| name.trim_start_matches('/').to_owned()).collect())
    }
}
