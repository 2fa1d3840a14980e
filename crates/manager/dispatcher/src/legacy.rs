//! The calls that transfer volumes and collect network reports in clusters with nodes of format versions 1 to 3.
//! Only `node-client` uses them. Add nothing here: new calls are requests to the Engine API of a node.

mod network_report;
mod volumes;

use bytes::Bytes;
use futures_util::Stream;
use identity::Tls;
use model::{ImportMode, NodeId};
pub use wire::legacy::{VolumeError, VolumeErrorKind};
use wire::pb;

pub(crate) use network_report::NetworkBroker;
pub use network_report::{NetworkReports, ReportError};
use volumes::VolumeStream;
pub(crate) use volumes::{VolumeBroker, read_query};

/// The calling side, which asks all managers for the nodes of their sessions.
pub struct Client {
    pub(crate) managers: Vec<String>,
    pub(crate) tls: Tls,
}

impl Client {
    /// Exports the contents of a volume on a node as an archive.
    pub async fn export_volume(
        self,
        node: NodeId,
        volume: &str,
    ) -> Result<impl Stream<Item = Result<Bytes, VolumeError>> + Send + use<>, VolumeError> {
        volumes::receive_archive(self.open_volume(node, volume, pb::VolumeAction::Export).await?).await
    }

    /// Imports an archive into a volume on a node, and creates the volume if it does not exist.
    pub async fn import_volume(
        self,
        node: NodeId,
        volume: &str,
        mode: ImportMode,
        archive: impl Stream<Item = std::io::Result<Bytes>> + Send,
    ) -> Result<(), VolumeError> {
        let action = match mode {
            ImportMode::EmptyOnly => pb::VolumeAction::Import,
            ImportMode::Merge => pb::VolumeAction::Merge,
        };
        volumes::send_archive(self.open_volume(node, volume, action).await?, archive).await
    }

    /// Collects reports on the state of networks from all nodes that have a session.
    pub async fn network_reports(self) -> NetworkReports {
        network_report::ask_all_managers(self.managers, &self.tls, identity::random_id()).await
    }

    async fn open_volume(
        self,
        node: NodeId,
        volume: &str,
        action: pb::VolumeAction,
    ) -> Result<VolumeStream, VolumeError> {
        let (node_id, volume, action) = (node.to_string(), volume.to_owned(), action.into());
        let query = pb::VolumeQuery { id: identity::random_id(), node_id, volume, action };
        volumes::open_stream(self.managers, &self.tls, query).await
    }
}
