//! The images of a node.

use std::time::Duration;

use axum::body::Body;
use engine_json::{ImageSummary, Progress};
use http::Method;
use model::NodeId;

use crate::client::{encode, read_json};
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

    /// Makes a node copy the image with this id from other nodes. The caller sets the deadline.
    pub(crate) async fn pull_from_cluster(&self, node: NodeId, id: &str) -> Result<(), Error> {
        let path = format!("/images/create?fromCluster={}", encode(id));
        let body = self.call(node, Method::POST, &path, Body::empty()).await?;
        read_json::<Progress>(body).await.map(drop)
    }

    /// Returns the ids of the images that a node has.
    pub async fn image_ids(&self, node: NodeId) -> Result<Vec<String>, Error> {
        let images: Vec<ImageSummary> = self.get(node, "/images/json", TIMEOUT).await?;
        Ok(images.into_iter().map(|image| image.id).collect())
    }
}
