//! Copying the images of replicas before a move stops them, so that their replacements start at once.

use std::time::Duration;

use axum::body::Body;
use control::{
    CopyRemoval, CopyStatus, CopyTransfer, CutoverNodes, CutoverProgress, CutoverStep, Error, NodeVolumes,
    Transfer, TransferRound, VolumeContainer,
};
use http::{Method, Request};
use model::{NodeId, StandbyAction, VolumeId};
use node_client::VolumeClient;
use serde_json::Value;

const IMAGE_TIMEOUT: Duration = Duration::from_secs(600);
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// A client whose transfers also copy the images of the running containers of a volume.
pub(super) struct PrefetchingClient(pub VolumeClient);

impl PrefetchingClient {
    async fn copy_images(&self, transfer: &CopyTransfer, progress: CutoverProgress<'_>) -> Option<()> {
        let (Self(VolumeClient(client)), Transfer { source, target }) = (self, transfer.route);
        let mut containers = self.0.containers(source, &transfer.name).await.ok()?;
        containers.retain(|container| container.is_running);
        for container in containers {
            let details =
                self.call(source, Method::GET, format!("/containers/{}/json", container.id)).await?;
            // A node must not choose other parameters of a request to another node.
            let id = model::KeptImage::full_id(details["Image"].as_str()?)?.to_string();
            if !client.has_image(target, &id).await.ok()? {
                progress(CutoverStep::new(&transfer.name, "copying the image"));
                self.call(target, Method::POST, format!("/images/create?fromCluster={id}")).await?;
            }
        }
        Some(())
    }

    async fn call(&self, node: NodeId, method: Method, path: String) -> Option<Value> {
        let Self(VolumeClient(client)) = self;
        let request = Request::builder().method(method).uri(path).body(Body::empty()).ok()?;
        let response = client.send(node, request).await.ok().filter(|it| it.status().is_success())?;
        let body = axum::body::to_bytes(Body::new(response.into_body()), RESPONSE_BYTES_MAX).await.ok()?;
        serde_json::from_slice(&body).ok()
    }
}

#[async_trait::async_trait]
impl CutoverNodes for PrefetchingClient {
    async fn transfer(
        &self,
        transfer: &CopyTransfer,
        round: TransferRound,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        if round == TransferRound::Precopy {
            let copied = tokio::time::timeout(IMAGE_TIMEOUT, self.copy_images(transfer, progress)).await;
            if !matches!(copied, Ok(Some(()))) {
                tracing::warn!(volume = %transfer.name, "cannot copy an image before a move; the new task pulls it");
            }
        }
        self.0.transfer(transfer, round, progress).await
    }

    async fn cancel_transfer(&self, transfer: &CopyTransfer) {
        self.0.cancel_transfer(transfer).await;
    }

    async fn change_standby(
        &self,
        node: NodeId,
        name: &str,
        id: VolumeId,
        action: StandbyAction,
    ) -> Result<(), Error> {
        self.0.change_standby(node, name, id, action).await
    }
}

#[async_trait::async_trait]
impl NodeVolumes for PrefetchingClient {
    async fn status(&self, node: NodeId, name: &str) -> Result<Option<CopyStatus>, Error> {
        self.0.status(node, name).await
    }

    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error> {
        self.0.containers(node, name).await
    }

    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error> {
        self.0.remove_container(node, id).await
    }

    async fn copy(&self, name: &str, route: Transfer, id: VolumeId) -> Result<(), Error> {
        self.0.copy(name, route, id).await
    }

    async fn remove(&self, node: NodeId, name: &str, expected: &CopyStatus) -> Result<CopyRemoval, Error> {
        self.0.remove(node, name, expected).await
    }
}
