//! The dry run of the delivery of project files to a volume of a node.

use std::time::Duration;

use engine_json::{DeliveryPlan, DeliveryRequest};
use model::NodeId;

use crate::client::encode;
use crate::{Error, NodeClient};

/// The node reads two versions of the project, and may have to fetch one of them.
const TIMEOUT: Duration = Duration::from_secs(60);

impl NodeClient {
    /// Asks a node what the delivery of some files would change in one of its volumes.
    pub async fn plan_delivery(
        &self,
        node: NodeId,
        volume: &str,
        files: &DeliveryRequest,
    ) -> Result<DeliveryPlan, Error> {
        self.post(node, &format!("/drover/volumes/{}/plan", encode(volume)), files, TIMEOUT).await
    }
}
