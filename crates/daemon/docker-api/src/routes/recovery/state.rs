//! `swarm init --restore TARGET`

use std::time::Duration;

use backup::Restored;
use backup_schedule::{BackupSelector, Manifest};
use control::StateOrigin;
use engine_json::{InitRequest, OperationProgress, StateRestoreRequest, Time};
use model::{Availability, NodeId, NodeSpec, NodeState, SavedBackup};
use store::View;

use super::{Recovery, parse_at};
use crate::ApiError;
use crate::api_http::operation::{self, OnDisconnect};
use crate::backend::RestoreRequest;
use crate::request::{App, Json, RouteResult};
use crate::routes::backup_target::to_model;

/// The time for which the new manager awaits its images. It is shorter than a step of `cluster create` may be.
const IMAGES_TIMEOUT: Duration = Duration::from_secs(150);
/// The time after a backup of volumes within which a state counts as the end of the same round.
const ROUND_DURATION: Duration = Duration::from_secs(15 * 60);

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
        let recovery = Recovery { control: app.control()?, app, target, reporter };
        recovery.prepare_manager(node, manifest, availability).await?;
        Ok(Restored { node_id: node.to_string(), backup: summary })
    }))
}

/// The id of a backup of volumes means the state that ends its round, or else the nearest one.
fn choose_state<'a>(manifests: &'a [Manifest], at: &BackupSelector) -> Result<&'a Manifest, ApiError> {
    let states = || manifests.iter().filter(|manifest| manifest.state().is_some());
    let chosen = match at {
        BackupSelector::Newest | BackupSelector::Time(_) => backup_schedule::choose(states(), at),
        BackupSelector::Id(_) => backup_schedule::choose(manifests, at).and_then(|named| {
            states().filter(|state| state.cluster == named.cluster).min_by_key(|state| {
                let distance =
                    Duration::from_nanos(state.instant.nanoseconds().abs_diff(named.instant.nanoseconds()));
                (state.instant < named.instant || distance > ROUND_DURATION, distance)
            })
        }),
    };
    chosen.ok_or_else(|| {
        // A host without a cluster cannot run `backup ls`.
        let lines = Vec::from_iter(
            states().map(|it| format!("\n  {} of {:.19}Z", it.id, it.instant.to_fixed_width())),
        );
        ApiError::bad_request(if lines.is_empty() {
            "the target has no backup of the cluster state".to_owned()
        } else {
            format!("no backup of the cluster state matches --at; the target has:{}", lines.concat())
        })
    })
}

/// Returns the end of the round of the backup with an id. A later backup of the same copy is of another round.
pub(super) fn end_of_round(manifests: &[Manifest], at: &BackupSelector) -> Option<Time> {
    let BackupSelector::Id(_) = at else { return None };
    let named = backup_schedule::choose(manifests, at)?;
    let end = choose_state(manifests, at).ok()?.instant;
    let mut later: Vec<&Manifest> =
        manifests.iter().filter(|it| named.instant < it.instant && it.instant <= end).collect();
    later.sort_by_key(|it| it.instant);
    let is_of_round = |it: &&Manifest| {
        it.instant.since(named.instant) <= ROUND_DURATION
            && it.volumes().iter().all(|new| named.volume(&new.name).is_none_or(|old| old.node != new.node))
    };
    later.into_iter().take_while(is_of_round).map(|it| it.instant).max()
}

impl Recovery {
    /// Restores the images, and then lets the new manager accept tasks.
    async fn prepare_manager(
        &self,
        id: NodeId,
        manifest: &Manifest,
        availability: Availability,
    ) -> Result<(), ApiError> {
        let is_ready = |view: &View| view.node(id).is_some_and(|node| node.status.state == NodeState::Ready);
        let images = async {
            let has_started = self.control.proposer().views().wait_for(is_ready).await.is_ok();
            has_started && self.restore_images(manifest).await.is_ok()
        };
        if !tokio::time::timeout(IMAGES_TIMEOUT, images).await.unwrap_or(false) {
            self.reporter.report(OperationProgress::new(
                "images",
                "incomplete; `drover backup restore --all` continues",
            ));
        }
        let view = self.control.linearizable_view().await?;
        let node = control::find::node(&view, &id.to_string())?;
        Ok(self
            .control
            .update_node(id, node.meta.version, NodeSpec { availability, ..node.spec.clone() })
            .await?)
    }
}

#[cfg(test)]
mod tests {
    use backup_schedule::{Content, SavedState};
    use model::Timestamp;

    use super::*;

    #[test]
    fn id_of_volumes_selects_the_state_of_their_round() {
        let manifests = [("b1", 1), ("a1", 2), ("b2", 3), ("a2", 9), ("b3", 10), ("a3", 999), ("b4", 2000)]
            .map(|(id, minutes)| Manifest {
                version: Manifest::VERSION,
                id: id.to_owned(),
                instant: Timestamp::from_seconds(minutes * 60).into(),
                cluster: String::new(),
                content: if id.starts_with('a') {
                    Content::State(SavedState::default())
                } else {
                    Content::Volumes(Vec::new())
                },
            });

        for (id, expected) in [("a1", "a1"), ("b1", "a1"), ("b2", "a2"), ("b3", "a2"), ("b4", "a3")] {
            assert_eq!(
                choose_state(&manifests, &BackupSelector::Id(id.into())).unwrap().id,
                expected,
                "{id}"
            );
        }
        for (id, expected) in [("b2", Some(manifests[3].instant)), ("a1", None), ("b3", None)] {
            assert_eq!(end_of_round(&manifests, &BackupSelector::Id(id.into())), expected, "{id}");
        }
        for at in [BackupSelector::Id("c".into()), BackupSelector::Time(Time::from_nanoseconds(1))] {
            assert!(
                choose_state(&manifests, &at).unwrap_err().message.contains("a1 of 1970-01-01T00:02:00Z")
            );
        }
    }
}
