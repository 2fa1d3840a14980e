//! Archives of volumes. They are chunked bodies, so that the receiver sees whether one is complete.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use engine_json::container::VolumeImported;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use http::Method;
use http_body_util::BodyExt;
use model::{ImportMode, ImportOptions, NodeId};
use store::View;

use crate::client::{encode, read_json};
use crate::{Error, NodeClient};

/// The time within which a node reports a new volume. Volumes with mount options are not reported.
const VOLUME_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The header of an export that says why it is not that of one instant.
pub const INCONSISTENCY_HEADER: &str = "Drover-Inconsistency";

/// The chunks of a tar archive. An incomplete archive ends with an error.
pub type Archive = BoxStream<'static, io::Result<Bytes>>;

impl NodeClient {
    /// Exports the contents of a volume, with the node's warning if they may be inconsistent.
    pub async fn export_volume(&self, node: NodeId, name: &str) -> Result<(Archive, Option<String>), Error> {
        let request = http::Request::get(export_path(name)).body(Body::empty());
        let response = self.send(node, request.map_err(|_invalid| Error::InvalidPath)?).await?;
        let warning =
            response.headers().get(INCONSISTENCY_HEADER).and_then(|it| it.to_str().ok()).map(str::to_owned);
        Ok((to_archive(Self::successful_body(response).await?), warning))
    }

    /// Imports an archive, compressed or not, into a volume, which is created if it does not exist.
    pub async fn import_volume(
        &self,
        node: NodeId,
        name: &str,
        options: &ImportOptions,
        archive: Archive,
    ) -> Result<VolumeImported, Error> {
        self.dispatcher()?;
        let imported = self.upload(node, &import_path(name, options), archive).await?;
        self.wait_for_volume_report(node, name).await;
        Ok(imported)
    }

    /// Waits briefly for the report of a new volume, so that its next task is scheduled on its node.
    pub(crate) async fn wait_for_volume_report(&self, node: NodeId, name: &str) {
        let Ok(dispatcher) = self.dispatcher() else { return };
        let mut views = dispatcher.views();
        let has_volume = |view: &View| view.node(node).is_some_and(|node| node.has_volume(name));
        let _unreported =
            tokio::time::timeout(self.timeout(VOLUME_REPORT_TIMEOUT), views.wait_for(has_volume)).await;
    }

    pub(crate) async fn upload(
        &self,
        node: NodeId,
        path: &str,
        archive: Archive,
    ) -> Result<VolumeImported, Error> {
        read_json(self.post_stream(node, path, archive).await?).await
    }

    pub(crate) async fn post_stream(
        &self,
        node: NodeId,
        path: &str,
        archive: Archive,
    ) -> Result<hyper::body::Incoming, Error> {
        // The HTTP client would report an error of the archive as one of the connection.
        let failure = Arc::new(OnceLock::new());
        let recorded = failure.clone();
        let archive = archive.inspect_err(move |error| {
            recorded.get_or_init(|| Error::Upload { reason: format::error_chain(error) });
        });
        let response = self.call(node, Method::POST, path, Body::from_stream(archive)).await;
        response.map_err(|error| failure.get().cloned().unwrap_or(error))
    }
}

pub(crate) fn to_archive(body: hyper::body::Incoming) -> Archive {
    let interrupted =
        |error: hyper::Error| io::Error::other(Error::Interrupted { reason: format::error_chain(&error) });
    body.into_data_stream().map_err(interrupted).boxed()
}

pub(crate) fn export_path(name: &str) -> String {
    format!("/drover/volumes/{}/export", encode(name))
}

pub(crate) fn import_path(name: &str, ImportOptions { mode, labels, id }: &ImportOptions) -> String {
    let (name, labels) = (encode(name), encode(&serde_json::json!(labels).to_string()));
    let id = id.map(|id| format!("&id={id}")).unwrap_or_default();
    format!("/drover/volumes/{name}/import?merge={}&labels={labels}{id}", *mode == ImportMode::Merge)
}
