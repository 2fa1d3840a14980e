//! The transfer of a volume between nodes, in passes that send only differences.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Body;
use futures_util::{StreamExt, TryStreamExt};
use http::Method;
use model::{NodeId, StandbyId, VolumeId};

use crate::client::encode;
use crate::volume::to_archive;
use crate::{Error, NodeClient};

const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// A transfer. It cannot be continued after an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeTransfer {
    pub name: String,
    pub source: NodeId,
    pub source_id: VolumeId,
    pub destination: NodeId,
    /// The id of the new copy, which also identifies the transfer.
    pub id: VolumeId,
    pub labels: BTreeMap<String, String>,
}

impl VolumeTransfer {
    fn path(&self, action: &str) -> String {
        format!("/drover/volumes/{}/transfer{action}?transfer={}", encode(&self.name), self.id)
    }
}

impl NodeClient {
    /// Begins a transfer with the files of a standby on the destination, and tells the source what these are.
    pub async fn seed_volume_transfer(
        &self,
        transfer: &VolumeTransfer,
        standby: StandbyId,
    ) -> Result<(), Error> {
        let seed = format!("{}&standby={standby}", transfer.path("/seed"));
        let index = self.call(transfer.destination, Method::POST, &seed, Body::empty()).await?;
        self.post_stream(transfer.source, &transfer.path("/index"), to_archive(index)).await.map(drop)
    }

    /// Sends what the destination lacks of a volume that may be in use.
    pub async fn precopy_volume(
        &self,
        transfer: &VolumeTransfer,
        sent_bytes: Arc<AtomicU64>,
    ) -> Result<(), Error> {
        self.relay_changes(transfer, "last=false", sent_bytes).await
    }

    /// Sends the last differences of a volume without writers, and creates the new copy.
    pub async fn finish_volume_transfer(
        &self,
        transfer: &VolumeTransfer,
        sent_bytes: Arc<AtomicU64>,
    ) -> Result<(), Error> {
        self.relay_changes(transfer, "last=true", sent_bytes).await?;
        self.wait_for_volume_report(transfer.destination, &transfer.name).await;
        Ok(())
    }

    /// Discards an unfinished transfer. A node that cannot be reached does that after an hour.
    pub async fn cancel_volume_transfer(&self, transfer: &VolumeTransfer) {
        let path = transfer.path("");
        for node in [transfer.destination, transfer.source] {
            let call = self.call(node, Method::DELETE, &path, Body::empty());
            let _expires = tokio::time::timeout(self.timeout(CANCEL_TIMEOUT), call).await;
        }
    }

    async fn relay_changes(
        &self,
        transfer: &VolumeTransfer,
        parameter: &str,
        sent_bytes: Arc<AtomicU64>,
    ) -> Result<(), Error> {
        let labels = encode(&serde_json::json!(transfer.labels).to_string());
        let send = format!("{}&id={}&{parameter}", transfer.path("/send"), transfer.source_id);
        let receive = format!("{}&labels={labels}&{parameter}", transfer.path("/receive"));
        let body = self.call(transfer.source, Method::POST, &send, Body::empty()).await?;
        let changes = to_archive(body)
            .inspect_ok(move |chunk| {
                sent_bytes.fetch_add(chunk.len() as u64, Ordering::Relaxed);
            })
            .boxed();
        self.upload(transfer.destination, &receive, changes).await.map(drop)
    }
}
