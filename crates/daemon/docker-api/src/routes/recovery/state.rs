//! `swarm init --restore TARGET`

use std::time::Duration;

use backup::Restored;
use backup_schedule::{BackupSelector, Manifest, RestoreSource};
use control::{BackupSource, Control, StateOrigin};
use engine_json::{InitRequest, OperationProgress, StateRestoreRequest, Time};
use model::{Availability, NodeId, NodeSpec, NodeState, SavedBackup};
use store::View;

use super::parse_at;
use crate::ApiError;
use crate::api_http::operation::{self, OnDisconnect, Reporter};
use crate::backend::RestoreRequest;
use crate::request::{App, Json, RouteResult};
use crate::routes::backup_target::to_model;
use crate::routes::volume_move::to_progress;

/// The time for which the new manager awaits its images. It is shorter than a step of `cluster create` may be.
const IMAGES_TIMEOUT: Duration = Duration::from_secs(150);

pub(super) async fn restore(app: App, Json(request): Json<StateRestoreRequest>) -> RouteResult {
    let StateRestoreRequest {
        target,
        at,
        name,
        cluster_id,
        listen_addr,
        advertise_addr,
        data_path_addr,
        availability,
    } = request;
    let (target, at) = (to_model(target)?, parse_at(&at)?);
    let availability = InitRequest { availability, ..Default::default() }.availability()?;
    let name = (!name.is_empty()).then_some(name);
    let labels: model::ClusterLabels =
        name.iter().map(|name| (label::CLUSTER_NAME.name.to_owned(), name.clone())).collect();
    labels.validate().map_err(|error| ApiError::bad_request(format::error_chain(&error)))?;
    let backups = app.backend.backups()?;
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        reporter.report(OperationProgress::new("cluster state", "reading"));
        let (manifests, unreadable) = backups.list_all(&target).await?;
        let manifest = choose_state(&manifests, &at)?;
        backup_schedule::check_choice(manifest, &at, &unreadable)?;
        let backup = backups.read_state(&target, manifest).await?;
        let summary = backup.summary();
        if !cluster_id.is_empty() && cluster_id != summary.cluster_id {
            return Err(ApiError::bad_request(format!(
                "the backup is of cluster {}, but the context of this name is for {cluster_id}: choose another name",
                summary.cluster_id
            )));
        }
        let origin = StateOrigin {
            target: target.clone(),
            backup: SavedBackup {
                id: manifest.id.clone(),
                instant: manifest.instant.into(),
                size_bytes: manifest.size_bytes(),
            },
            name,
        };
        let state = control::view_from_target(backup.state, origin, Time::now().into())
            .map_err(|error| ApiError::internal(format!("prepare the restored state: {error}")))?;
        // Tasks that started before their images are back would use up their restart attempts.
        let request = RestoreRequest {
            state,
            listen_addr,
            advertise_addr,
            data_path_addr,
            availability: Availability::Pause,
        };
        let node = app.backend.swarm_restore(request).await?;
        let control = app.control()?;
        let source = RestoreSource::new(backups, control.clone(), app.nodes.clone());
        restore_images(&control, node, &source, &manifest.id, &reporter).await;
        let view = control.linearizable_view().await?;
        let paused = control::find::node(&view, &node.to_string())?;
        control
            .update_node(node, paused.meta.version, NodeSpec { availability, ..paused.spec.clone() })
            .await?;
        Ok(Restored { node_id: node.to_string(), backup: summary })
    }))
}

fn choose_state<'a>(manifests: &'a [Manifest], at: &BackupSelector) -> Result<&'a Manifest, ApiError> {
    backup_schedule::choose_state(manifests, at).ok_or_else(|| {
        let states = manifests.iter().filter(|manifest| manifest.state().is_some());
        // A host without a cluster cannot run `backup ls`.
        let lines =
            Vec::from_iter(states.map(|it| format!("\n  {} of {:.19}Z", it.id, it.instant.to_fixed_width())));
        ApiError::bad_request(if lines.is_empty() {
            "the target has no backup of the cluster state".to_owned()
        } else {
            format!("no backup of the cluster state matches --at; the target has:{}", lines.concat())
        })
    })
}

/// Restores the images once the new manager is ready.
async fn restore_images(
    control: &Control,
    node: NodeId,
    source: &RestoreSource,
    backup: &str,
    reporter: &Reporter,
) {
    let is_ready = |view: &View| view.node(node).is_some_and(|node| node.status.state == NodeState::Ready);
    let images = async {
        let has_started = control.proposer().views().wait_for(is_ready).await.is_ok();
        has_started && source.restore_images(backup, &|step| reporter.report(to_progress(step))).await.is_ok()
    };
    if !tokio::time::timeout(IMAGES_TIMEOUT, images).await.unwrap_or(false) {
        reporter
            .report(OperationProgress::new("images", "incomplete; `drover backup restore --all` continues"));
    }
}

#[cfg(test)]
mod tests {
    use backup_schedule::{Content, SavedState};
    use model::Timestamp;

    use super::*;

    #[test]
    fn error_lists_the_states() {
        let manifests = [Manifest {
            version: Manifest::VERSION,
            id: "a1".to_owned(),
            run: "a0".to_owned(),
            instant: Timestamp::from_seconds(120).into(),
            cluster: String::new(),
            writer: String::new(),
            is_foreign: false,
            content: Content::State(SavedState::default()),
        }];

        for at in [BackupSelector::Id("c".into()), BackupSelector::Time(Time::from_nanoseconds(1))] {
            assert!(
                choose_state(&manifests, &at).unwrap_err().message.contains("a1 of 1970-01-01T00:02:00Z")
            );
        }
    }
}
