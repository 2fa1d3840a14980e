//! The images of a node.

use std::time::Duration;

use engine_json::ImageSummary;
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Returns the ids of the images that a node has.
    pub async fn image_ids(&self, node: NodeId) -> Result<Vec<String>, Error> {
        let images: Vec<ImageSummary> = self.get(node, "/images/json", TIMEOUT).await?;
        Ok(images.into_iter().map(|image| image.id).collect())
    }
}
