//! The containers of a node.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::container::{Summary, TASK_LABEL};
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Returns the names of the running containers that belong to no service.
    pub async fn standalone_containers(&self, node: NodeId) -> Result<Vec<String>, Error> {
        Ok(self.list_standalone(node, "/containers/json").await?.iter().map(name).collect())
    }

    /// Returns the volumes of all containers that belong to no service, each with the name of one of these.
    pub async fn standalone_volumes(&self, node: NodeId) -> Result<BTreeMap<String, String>, Error> {
        let mut volumes = BTreeMap::new();
        for container in self.list_standalone(node, "/containers/json?all=1").await? {
            let mounts = container.mounts.iter().filter(|mount| mount.kind == "volume");
            volumes.extend(mounts.map(|mount| (mount.name.clone(), name(&container))));
        }
        Ok(volumes)
    }

    async fn list_standalone(&self, node: NodeId, path: &str) -> Result<Vec<Summary>, Error> {
        let mut containers: Vec<Summary> = self.get(node, path, TIMEOUT).await?;
        containers.retain(|container| !container.labels.contains_key(TASK_LABEL));
        Ok(containers)
    }
}

fn name(container: &Summary) -> String {
    container.names.first().unwrap_or(&container.id).trim_start_matches('/').to_owned()
}
