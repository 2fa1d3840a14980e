//! The takeover by a standby as a kind of `volume restore`, and the probe that precedes it.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use backup_schedule::BackupSelector;
use backup_schedule::restore_plan::VolumeRequest;
use control::{OperationClient, Restored, Takeover, find};
use engine_json::{BackupEntry, HostProbe, Time};
use model::{CutoverStep, NodeId, RestoredVolume};
use node_client::VolumeClient;
use store::View;
use tokio::net::TcpStream;

use super::route_table::Routes;
use super::volume_move::{api_error, client_state, to_progress};
use crate::api_http::operation::{OnDisconnect, Reporter};
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, Status, respond};

/// Allows one retransmission of the first packet.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// What becomes of the node that had the volumes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FormerNode {
    Kept,
    Retired,
}

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Administer, "/drover/host-probe", probe)
}

async fn probe(query: Query) -> RouteResult {
    let address = query.text("address").parse::<SocketAddr>();
    let address =
        address.map_err(|_invalid| ApiError::bad_request("address must be an IP address with a port"))?;
    Ok(respond::ok(&HostProbe { is_reached: is_reached(address).await }))
}

/// A host that refuses the connection runs, and so may its containers.
async fn is_reached(address: SocketAddr) -> bool {
    let result = tokio::time::timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await;
    result.is_ok_and(|result| result.err().is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused))
}

/// Returns the takeover that a request for a restore means, if it does not mean a backup.
pub(super) async fn plan(
    app: &App,
    view: &View,
    request: &VolumeRequest,
) -> Result<Option<Takeover>, ApiError> {
    let VolumeRequest { name, at, from, node, new_name, into, is_only } = request;
    if *at != BackupSelector::Newest || !new_name.is_empty() || !into.is_empty() {
        return Ok(None);
    }
    let is_meant = |id: NodeId| {
        from.is_empty() || id.to_string() == *from || view.node(id).is_some_and(|it| it.name() == *from)
    };
    let standby = control::standbys_of_unavailable_copies(view).into_iter().find(|standby| {
        is_meant(standby.source)
            && view.usable_standby(name, standby.source).is_some_and(|it| it.id == standby.id)
    });
    let Some(standby) = standby else { return Ok(None) };
    let (control, nodes) = (app.control()?, VolumeClient(app.nodes.clone()));
    let Some(takeover) = nodes.plan_takeover(&control, &standby).await.map_err(api_error)? else {
        return Ok(None);
    };
    let option = if !node.is_empty() && find::node(view, node).map_err(api_error)?.id != standby.node {
        "--node"
    } else if *is_only && takeover.instants.len() > 1 {
        "--only"
    } else {
        return Ok(Some(takeover));
    };
    let source = takeover.describe(view, Time::now().into());
    let message = format!("{source} has the newest data: omit {option}, or choose a backup with --at");
    Err(ApiError::new(Status::Conflict, message))
}

/// Lists the volumes of a takeover like those of a backup.
pub(super) fn preview(view: &View, takeover: &Takeover) -> Vec<BackupEntry> {
    let node = view.node(takeover.standby.node).map(|node| node.name()).unwrap_or_default();
    let to_entry = |volume: &RestoredVolume| {
        let mut effects = vec![format!("switches to the standby on node {node}")];
        let services = Vec::from_iter(control::restarted_services(view, volume)).join(", ");
        effects.extend((!services.is_empty()).then(|| format!("restarts {services}")));
        effects.extend(control::planned_migration_note(view, &takeover.restore, volume));
        BackupEntry {
            name: volume.name.clone(),
            node: node.clone(),
            id: "standby".to_owned(),
            time: Some(takeover.instants[&volume.name].into()),
            details: effects.join("; "),
            ..BackupEntry::default()
        }
    };
    let note =
        takeover.former_host_note(view).map(|details| BackupEntry { details, ..BackupEntry::default() });
    takeover.restore.volumes.iter().map(to_entry).chain(note).collect()
}

/// Executes a takeover, and returns the lines for the user once its replicas run.
pub(super) async fn run(
    app: &App,
    takeover: &Takeover,
    former_node: FormerNode,
    reporter: &Reporter,
) -> Result<Vec<String>, ApiError> {
    let progress = |step: CutoverStep| reporter.report(to_progress(step));
    let state = || client_state(app, reporter, OnDisconnect::Cancel);
    let (control, client) = (app.control()?, OperationClient { progress: &progress, state: &state });
    let names = Vec::from_iter(takeover.instants.keys().cloned()).join(", ");
    let source = takeover.describe(&control.view(), Time::now().into());
    progress(CutoverStep::new(&names, &format!("switching to {source}")));
    let nodes = VolumeClient(app.nodes.clone());
    let Restored { notes: mut lines, mut replicas, node: _ } =
        nodes.take_over(&control, takeover, client).await.map_err(api_error)?;
    lines.retain(|line| former_node == FormerNode::Kept || !line.contains(control::UNDO_NOTE));
    lines.extend(replicas.remove_blocked(&control.view()));
    lines.push(format!("restored {names} from {source}"));
    match control.wait_for_replicas(&replicas, &names, &progress).await {
        Ok(()) => Ok(lines),
        Err(error) => Err(ApiError::new(Status::Conflict, format!("{}; but {error}", lines.join("; ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn host_is_reached_whether_it_accepts_or_refuses_the_connection() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();

        assert!(is_reached(address).await);
        let _listener = socket.listen(1).unwrap();
        assert!(is_reached(address).await);
    }
}
