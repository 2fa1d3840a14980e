//! The images of a node.

use std::time::Duration;

use engine_json::ImageSummary;
use model::NodeId;

use crate::client::encode;
use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Returns `true` if a node has the image with this reference or id.
    pub async fn has_image(&self, node: NodeId, name: &str) -> Result<bool, Error> {
        match self.get_bytes(node, &format!("/images/{}/json", encode(name)), TIMEOUT).await {
            Ok(_) => Ok(true),
            Err(Error::Refused { status: http::StatusCode::NOT_FOUND, .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the ids of the images that a node has.
    pub async fn image_ids(&self, node: NodeId) -> Result<Vec<String>, Error> {
        let images: Vec<ImageSummary> = self.get(node, "/images/json", TIMEOUT).await?;
        Ok(images.into_iter().map(|image| image.id).collect())
    }
}
