//! The calls for clusters with nodes of format versions 1 to 3, which have RPCs of their own.
//!
//! When these versions are no longer supported, delete the modules `legacy` of this crate, `dispatcher`, `agent` and
//! `wire`, and the sections of `dispatcher.proto` that name them.

use dispatcher::Dispatcher;
use dispatcher::legacy::{ReportError, VolumeError, VolumeErrorKind};
use engine_json::container::VolumeImported;
use futures_util::{StreamExt, TryStreamExt};
use http::StatusCode;
use model::{FormatVersion, ImportOptions, Node, NodeId, Role};
use store::View;

use crate::client::decode;
use crate::network::NetworkReports;
use crate::{Archive, Error};

/// Returns `true` if one of the nodes is too old, or a manager that may have its session lacks `ConnectNode`.
pub(crate) fn is_needed(view: &View, nodes: &[NodeId]) -> bool {
    let is_before = |node: &Node, version| node.format_version().is_some_and(|own| own < version);
    nodes.iter().filter_map(|id| view.node(*id)).any(|node| is_before(node, FormatVersion::V4))
        || view.nodes().any(|node| node.role == Role::Manager && is_before(node, FormatVersion::V2))
}

pub(crate) async fn export_volume(
    dispatcher: &Dispatcher,
    node: NodeId,
    name: &str,
) -> Result<Archive, Error> {
    let archive = dispatcher.legacy_client().export_volume(node, name).await?;
    Ok(archive.map_err(std::io::Error::other).boxed())
}

pub(crate) async fn import_volume(
    dispatcher: &Dispatcher,
    node: NodeId,
    name: &str,
    options: &ImportOptions,
    archive: Archive,
) -> Result<VolumeImported, Error> {
    if *options != options.mode.into() {
        return Err(Error::ImportOptionsUnsupported);
    }
    dispatcher.legacy_client().import_volume(node, name, options.mode, archive).await?;
    Ok(VolumeImported::default())
}

pub(crate) async fn network_reports(dispatcher: &Dispatcher) -> NetworkReports {
    let failed =
        |ReportError { message }| Error::Refused { status: StatusCode::INTERNAL_SERVER_ERROR, message };
    let reports = dispatcher.legacy_client().network_reports().await.into_iter();
    reports.map(|(node, report)| (node, report.map_err(failed).and_then(|json| decode(&json)))).collect()
}

impl From<VolumeError> for Error {
    fn from(VolumeError { kind, message }: VolumeError) -> Self {
        let status = match kind {
            VolumeErrorKind::NotFound => StatusCode::NOT_FOUND,
            VolumeErrorKind::Conflict => StatusCode::CONFLICT,
            VolumeErrorKind::Invalid => StatusCode::BAD_REQUEST,
            VolumeErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            VolumeErrorKind::Failed => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::Refused { status, message }
    }
}
