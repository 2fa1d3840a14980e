//! The check that the images of a rollback still exist.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::RegistryAuth;
use futures_util::{StreamExt, stream};
use model::{KeptImageId, NodeId, NodeState, ProjectArchive, Revision, Risk, RiskFinding};
use orchestrator::revision::Rollback;
use store::View;
use tokio::time::{Instant, timeout_at};

use super::registry_login::distribution;
use crate::request::App;
use crate::{ApiError, Status};

/// The time for all images. A rollback is urgent, and continues without the answers.
const TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_LOOKUPS: usize = 16;

enum Presence {
    Present,
    /// With the answer of the registry.
    Missing(String),
    Unknown,
}

/// Fails if no node and no registry has an image. Returns the images that could not be checked.
pub(super) async fn check(app: &App, view: &View, rollback: &Rollback) -> Result<Vec<String>, ApiError> {
    let (images, deadline) = (needed(view, rollback), Instant::now() + TIMEOUT);
    let lookups: Vec<_> =
        images.iter().map(|(image, target)| timeout_at(deadline, find(app, view, image, target))).collect();
    let results: Vec<_> = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS).collect().await;
    let mut unchecked = Vec::new();
    for ((image, target), presence) in images.into_iter().zip(results) {
        match presence.unwrap_or(Presence::Unknown) {
            Presence::Present => {}
            Presence::Unknown => unchecked.push(image.to_owned()),
            Presence::Missing(answer) => {
                let finding = RiskFinding::new(
                    Risk::MissingImage,
                    format!(
                        "no ready node has {image} ({answer}); a nearly full disk evicts the images of old revisions"
                    ),
                    format!(
                        "load it, choose another revision, or try it with {}",
                        Risk::flag(&[Risk::MissingImage])
                    ),
                );
                let warning = finding.warning(&target.spec.name);
                return Err(ApiError::bad_request(format!(
                    "revision {} cannot be restored: {warning}",
                    rollback.to
                )));
            }
        }
    }
    Ok(unchecked)
}

/// Returns the images that the rollback brings back, each with a revision that has it.
fn needed<'a>(view: &View, rollback: &'a Rollback) -> BTreeMap<&'a str, &'a Revision> {
    let mut images = BTreeMap::new();
    let targets = rollback.steps.iter().filter_map(|step| step.action.target());
    for target in targets.filter(|it| it.spec.replicas() != Some(0) || it.spec.autoscale_bounds().is_some()) {
        let service = view.service_by_name(&target.spec.name);
        let is_needed = |image: &&str| {
            KeptImageId::of_image(image).is_some()
                && service.is_none_or(|service| service.spec.task.images().all(|it| it != *image))
                // Only a new volume is filled from its archive.
                && target.spec.mounts().all(|mount| mount.initial_archive() != Some(*image))
        };
        images.extend(target.spec.task.images().filter(is_needed).map(|image| (image, &**target)));
    }
    images
}

async fn find(app: &App, view: &View, image: &str, target: &Revision) -> Presence {
    // The routes for images hide archives.
    if let Some(archive) = ProjectArchive::parse(image) {
        return match app.backend.fetch_project_archive(&archive).await {
            Ok(()) => Presence::Present,
            Err(error) if error.status == Status::NotFound => {
                Presence::Missing("files of the project".to_owned())
            }
            Err(_) => Presence::Unknown,
        };
    }
    let (keepers, others) = ready_nodes(view, image);
    let on_keepers = is_on_any(app, &keepers, image).await;
    if on_keepers == Some(true) || app.backend.image(image).await.is_ok() {
        return Presence::Present;
    }
    let answer = match distribution(app, image, &credentials(view, image, target)).await {
        Ok(_) => return Presence::Present,
        Err(error) => error.message,
    };
    match is_on_any(app, &others, image).await {
        Some(true) => Presence::Present,
        Some(false) if on_keepers.is_some() => Presence::Missing(answer),
        Some(false) | None => Presence::Unknown,
    }
}

/// Returns the keepers of an image, and the other nodes.
fn ready_nodes(view: &View, image: &str) -> (Vec<NodeId>, Vec<NodeId>) {
    let kept = view.kept_image(image);
    let ready = view.nodes().filter(|node| node.status.state == NodeState::Ready).map(|node| node.id);
    ready.partition(|node| kept.is_some_and(|kept| kept.keepers.contains_key(node)))
}

/// Returns the credentials of a service, if they are for the registry of this image.
fn credentials(view: &View, image: &str, target: &Revision) -> RegistryAuth {
    let [own, other] =
        [target.spec.task.container.image.as_str(), image].map(super::service_image::registry_of);
    let stored = control::revision_credentials(view, target).filter(|_| own == other);
    stored.and_then(|auth| RegistryAuth::from_header(&auth.0).ok()).unwrap_or_default()
}

/// Returns `None` if only a node that has not answered may have the image.
async fn is_on_any(app: &App, nodes: &[NodeId], image: &str) -> Option<bool> {
    let calls: Vec<_> = nodes.iter().map(|node| app.nodes.has_image(*node, image)).collect();
    let (mut answers, mut result) = (stream::iter(calls).buffer_unordered(CONCURRENT_LOOKUPS), Some(false));
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(true) => return Some(true),
            Ok(false) => {}
            Err(_) => result = None,
        }
    }
    result
}
