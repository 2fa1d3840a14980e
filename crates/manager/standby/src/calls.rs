//! The calls to nodes of each job.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::{Proposer, ReadError};
use control::{NodeVolumes, Transfer};
use engine_json::standby::{RoundKind, RoundReadiness, RoundRequest, StandbyVolume};
use model::{CopyAction, NodeId, Standby, StandbyId};
use node_client::{NodeClient, VolumeClient};
use store::View;

use crate::group::{Group, replaced_copies};
use crate::observation::{Measurement, RoundOutcome};
use crate::placement::fits;

const IMAGE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, thiserror::Error)]
pub(crate) enum SweepError {
    #[error(transparent)]
    Node(#[from] node_client::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Runs a round of a standby.
pub(crate) async fn round(
    nodes: &VolumeClient,
    view: View,
    standby: &Standby,
    kind: RoundKind,
) -> RoundOutcome {
    let replaced = replaced_copies(&view, standby);
    drop(view);
    let mut image_error = None;
    if kind == RoundKind::Files {
        for (name, id) in replaced {
            if let Err(error) = nodes.change_copy(standby.node, &name, id, CopyAction::Deactivate).await {
                tracing::debug!(%error, volume = %name, "cannot rename the copy of a former primary yet");
            }
        }
        // The data is worth copying also without its image.
        for name in standby.volumes.keys() {
            let result = nodes.copy_images(name, route(standby), IMAGE_TIMEOUT, &|_| {}).await;
            image_error = image_error.or(result.err().map(|error| error.to_string()));
        }
    }
    let result = send(nodes, standby, kind, image_error).await;
    result.unwrap_or_else(|error| RoundOutcome::Failed(error.to_string()))
}

async fn send(
    nodes: &VolumeClient,
    standby: &Standby,
    kind: RoundKind,
    image_error: Option<String>,
) -> Result<RoundOutcome, control::Error> {
    let (client, id) = (&nodes.0, standby.id);
    let of_source = |error: node_client::Error| nodes.operation_error(standby.source, &error);
    let of_target = |error: node_client::Error| nodes.operation_error(standby.node, &error);
    let listed = client.standbys(standby.node).await.map_err(of_target)?;
    let status = listed.into_iter().find(|status| status.id == id.to_string());
    if status.as_ref().map_or(standby.completed_at.is_some(), |status| status.is_promoted) {
        return Ok(diverged(id, "its node no longer has it as a standby"));
    }
    let volumes = standby.volumes.iter().map(|(name, copy)| StandbyVolume {
        name: name.clone(),
        source_id: copy.source_id.to_string(),
        id: copy.id.to_string(),
    });
    let request = RoundRequest { kind, volumes: volumes.collect(), status };
    let mut preparation = client.prepare_round(standby.source, id, &request).await.map_err(of_source)?;
    if preparation.readiness == RoundReadiness::NeedsIndex {
        client.relay_index(id, route(standby)).await.map_err(of_target)?;
        preparation = client.prepare_round(standby.source, id, &request).await.map_err(of_source)?;
    }
    Ok(match preparation.readiness {
        RoundReadiness::Ready => match client.relay_round(id, route(standby), &request).await {
            Ok(status) => RoundOutcome::Applied { status, image_error },
            // Either node may be the cause.
            Err(error) => RoundOutcome::Failed(error.to_string()),
        },
        RoundReadiness::NeedsIndex => {
            RoundOutcome::Failed("the index does not match the last round".to_owned())
        }
        RoundReadiness::Later => RoundOutcome::Postponed(request.status),
        RoundReadiness::Diverged => diverged(id, &preparation.reason),
    })
}

fn diverged(id: StandbyId, reason: &str) -> RoundOutcome {
    tracing::info!(standby = %id, reason, "a standby no longer follows its volumes");
    RoundOutcome::Diverged
}

fn route(standby: &Standby) -> Transfer {
    Transfer { source: standby.source, target: standby.node }
}

/// Returns the size of a group, if its node tells.
pub(crate) async fn measure(nodes: &VolumeClient, group: &Group) -> Option<Measurement> {
    let names = Vec::from_iter(group.members.keys().cloned());
    let space = nodes.space(group.source, &names).await;
    let size_bytes =
        names.iter().try_fold(0_u64, |sum, name| Some(sum.saturating_add(*space.used_bytes.get(name)?)))?;
    Some(Measurement { size_bytes, is_encrypted: space.is_encrypted })
}

/// Returns the first of the candidates whose disk fits a group.
pub(crate) async fn find_room(
    nodes: &VolumeClient,
    candidates: Vec<NodeId>,
    size: Measurement,
) -> Option<NodeId> {
    for node in candidates {
        if fits(size, &nodes.space(node, &[]).await) {
            return Some(node);
        }
    }
    None
}

/// Deletes from a node these standbys and those that it lists, unless they have a record.
pub(crate) async fn sweep(
    proposer: &Proposer,
    client: &NodeClient,
    node: NodeId,
    mut ids: BTreeSet<StandbyId>,
) -> Result<(), SweepError> {
    let listed = client.standbys(node).await?;
    ids.extend(listed.iter().filter_map(|status| status.id.parse::<StandbyId>().ok()));
    if ids.is_empty() {
        return Ok(());
    }
    // A record precedes the first round, so a read after the list has that of each listed standby.
    let view = proposer.read_linearizable().await?;
    ids.retain(|id| view.standby(*id).is_none());
    drop(view);
    let mut result = Ok(());
    for id in ids {
        result = result.and(client.remove_standby(node, id).await);
    }
    Ok(result?)
}
