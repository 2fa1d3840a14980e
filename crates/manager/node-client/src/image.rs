//! The images of a node.

use std::time::Duration;

use axum::body::Body;
use engine_json::{ImageSummary, Progress};
use http::{Method, Request, StatusCode};
use model::{NodeId, RegistryAuth};

use crate::client::{decode, encode, read, read_json};
use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Returns `true` if a node has the image with this reference or id.
    pub async fn has_image(&self, node: NodeId, name: &str) -> Result<bool, Error> {
        match self.get_bytes(node, &format!("/images/{}/json", encode(name)), TIMEOUT).await {
            Ok(_) => Ok(true),
            Err(Error::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Makes a node copy the image with this id from other nodes. The caller sets the deadline.
    pub(crate) async fn pull_from_cluster(&self, node: NodeId, id: &str) -> Result<(), Error> {
        let path = format!("/images/create?fromCluster={}", encode(id));
        let body = self.call(node, Method::POST, &path, Body::empty()).await?;
        read_json::<Progress>(body).await.map(drop)
    }

    /// Makes a node pull an image from its registry. The caller sets the deadline.
    pub(crate) async fn pull(
        &self,
        node: NodeId,
        name: &str,
        auth: Option<&RegistryAuth>,
    ) -> Result<(), Error> {
        let mut request = Request::post(format!("/images/create?fromImage={}", encode(name)));
        if let Some(auth) = auth {
            request = request.header("x-registry-auth", auth.0.as_str());
        }
        let lines = read(self.call_with(node, request.body(Body::empty())).await?).await?;
        let last = lines.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let message = decode::<Progress>(last)?.error;
        if message.is_empty() {
            return Ok(());
        }
        Err(Error::Refused { status: StatusCode::INTERNAL_SERVER_ERROR, message })
    }

    /// Returns the ids of the images that a node has.
    pub async fn image_ids(&self, node: NodeId) -> Result<Vec<String>, Error> {
        let images: Vec<ImageSummary> = self.get(node, "/images/json", TIMEOUT).await?;
        Ok(images.into_iter().map(|image| image.id).collect())
    }
}
