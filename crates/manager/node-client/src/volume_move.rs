//! The calls with which `control` moves, restores and binds volumes.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Body;
use control::{
    CopyRemoval, CopyStatus, CopyTransfer, CutoverProgress, Error, ErrorKind, NodeVolumes, Transfer,
    TransferRound, VolumeContainer,
};
use engine_json::Filters;
use engine_json::container::{Summary, TASK_LABEL, Volume, VolumeSpace, VolumeState};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::Method;
use hyper::body::Incoming;
use image_reference::Reference;
use model::{Adoption, CopyAction, CutoverStep, NodeId, Platform, RegistryAuth, VolumeId};
use serde::de::DeserializeOwned;
use store::View;

use crate::client::encode;
use crate::{NodeClient, VolumeTransfer};

/// The deadline of requests whose duration does not depend on the size of a volume.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which a move is refused because the images for a volume have not arrived.
const IMAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// The time after which the sizes of volumes count as unknown.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(60);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// A client for the volumes of all nodes. Its errors name the node.
pub struct VolumeClient(pub NodeClient);

impl VolumeClient {
    async fn read<T: DeserializeOwned>(&self, node: NodeId, path: &str) -> Result<T, Error> {
        self.0.get(node, path, READ_TIMEOUT).await.map_err(|error| self.call_error(node, &error))
    }

    async fn send(&self, node: NodeId, method: Method, path: &str, body: Body) -> Result<Incoming, Error> {
        self.0.call(node, method, path, body).await.map_err(|error| self.call_error(node, &error))
    }

    /// Returns all containers that mount a volume, or the running ones that can write to a mount in a host directory.
    async fn summaries(&self, node: NodeId, name: &str) -> Result<Vec<Summary>, Error> {
        if model::is_host_directory(name) {
            let mut running: Vec<Summary> = self.read(node, "/containers/json").await?;
            running.retain(|container| {
                // A standalone reader would keep the former directory, since nothing restarts it.
                let is_standalone = !container.labels.contains_key(TASK_LABEL);
                let mut mounts = container.mounts.iter().filter(|mount| mount.rw || is_standalone);
                mounts.any(|mount| Path::new(&mount.source).starts_with(name))
            });
            return Ok(running);
        }
        let mut filters = Filters::default();
        filters.add("volume", name);
        let path = format!("/containers/json?all=true&filters={}", encode(&filters.to_json()));
        self.read(node, &path).await
    }

    /// Copies the images of the running containers of a volume that the target lacks.
    pub async fn copy_images(
        &self,
        name: &str,
        route: Transfer,
        timeout: Duration,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        let mut containers = self.summaries(route.source, name).await?;
        containers.retain(is_running);
        let copy = async {
            for container in containers {
                self.copy_image(&container, route, &|| progress(CutoverStep::new(name, "copying the image")))
                    .await?;
            }
            Ok::<(), crate::Error>(())
        };
        let result = tokio::time::timeout(timeout, copy).await.unwrap_or(Err(crate::Error::Timeout(timeout)));
        result.map_err(|error| {
            // A repetition of the move would exceed the deadline again.
            let is_late = matches!(error, crate::Error::Timeout(limit) if limit == timeout);
            let kind = if is_late { ErrorKind::FailedPrecondition } else { operation_kind(&error) };
            self.error(route.target, kind, format!("the image for volume {name} was not copied: {error}"))
        })
    }

    async fn copy_image(
        &self,
        container: &Summary,
        route: Transfer,
        report: &(dyn Fn() + Send + Sync),
    ) -> Result<(), crate::Error> {
        let (view, target) = (self.0.view()?, route.target);
        let (image, credentials) = image_and_credentials(&view, container);
        let is_pinned = Reference::parse_normalized(&image).is_ok_and(|it| it.digest().is_some());
        let is_foreign = architecture(&view, route.source) != architecture(&view, target);
        // The id is that of the image for the architecture of the source.
        if self.0.has_image(target, if is_foreign { &image } else { &container.image_id }).await? {
            return Ok(());
        }
        report();
        let mut result = if is_foreign {
            let message = format!("the node has another architecture: pull {image} there first");
            Err(crate::Error::Refused { status: http::StatusCode::CONFLICT, message })
        } else {
            self.0.pull_from_cluster(target, &container.image_id).await
        };
        // In a registry, a name without a digest may mean another image.
        if !is_pinned {
            return result;
        }
        for index in 0..credentials.len().max(1) {
            if result.is_err() {
                result = self.0.pull(target, &image, credentials.get(index)).await;
            }
        }
        result
    }

    /// Converts the error of a call to a node.
    fn call_error(&self, node: NodeId, error: &crate::Error) -> Error {
        self.error(node, kind_of(error), error)
    }

    /// Converts the error of a long operation.
    pub fn operation_error(&self, node: NodeId, error: &crate::Error) -> Error {
        self.error(node, operation_kind(error), error)
    }

    fn node_name(&self, node: NodeId) -> String {
        let name = self.0.view().ok().and_then(|view| Some(view.node(node)?.name()));
        name.unwrap_or_else(|| node.to_string())
    }

    fn error(&self, node: NodeId, kind: ErrorKind, cause: impl ToString) -> Error {
        let (cause, subject) = (cause.to_string(), format!("node {}", self.node_name(node)));
        Error::new(kind, if cause.starts_with(&subject) { cause } else { format!("{subject}: {cause}") })
    }
}

#[async_trait::async_trait]
impl NodeVolumes for VolumeClient {
    async fn status(&self, node: NodeId, name: &str) -> Result<Option<CopyStatus>, Error> {
        let path = path(name);
        let Some(volume) = optional(self.read::<Volume>(node, &path).await)? else { return Ok(None) };
        let state = optional(self.read::<VolumeState>(node, &format!("/drover{path}/state")).await)?;
        let Some(VolumeState { id, generation }) = state else { return Ok(None) };
        let id = id.parse().map_err(|_empty| {
            let cause = format!("cannot store the id of volume {name}: free some space on its disk");
            self.error(node, ErrorKind::Unavailable, cause)
        })?;
        Ok(Some(CopyStatus { id, generation, has_mount_options: !volume.options.is_empty() }))
    }

    async fn space(&self, node: NodeId, names: &[String]) -> VolumeSpace {
        let query = Vec::from_iter(names.iter().map(|name| format!("name={}", encode(name)))).join("&");
        let timeout = if names.is_empty() { READ_TIMEOUT } else { MEASURE_TIMEOUT };
        // The transfer checks the space too.
        self.0.get(node, &format!("/drover/volume-space?{query}"), timeout).await.unwrap_or_default()
    }

    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error> {
        let containers = self.summaries(node, name).await?;
        let convert = |container: Summary| VolumeContainer {
            name: container.names.first().unwrap_or(&container.id).trim_start_matches('/').to_owned(),
            task: container.labels.get(TASK_LABEL).and_then(|task| task.parse().ok()),
            is_running: is_running(&container),
            id: container.id,
        };
        Ok(containers.into_iter().map(convert).collect())
    }

    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error> {
        optional(self.send(node, Method::DELETE, &format!("/containers/{}", encode(id)), Body::empty()).await)
            .map(drop)
    }

    async fn remove(&self, node: NodeId, name: &str, expected: &CopyStatus) -> Result<CopyRemoval, Error> {
        let path =
            format!("/drover{}?id={}&generation={}", path(name), expected.id, encode(&expected.generation));
        match optional(self.send(node, Method::DELETE, &path, Body::empty()).await) {
            Ok(_) => Ok(CopyRemoval::Removed),
            Err(error) if error.kind == ErrorKind::FailedPrecondition => Ok(CopyRemoval::Refused),
            Err(error) => Err(error),
        }
    }

    async fn ensure_images(
        &self,
        name: &str,
        route: Transfer,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        self.copy_images(name, route, IMAGE_TIMEOUT, progress).await
    }

    async fn transfer(
        &self,
        transfer: &CopyTransfer,
        round: TransferRound,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        let volume: Volume = self.read(transfer.route.source, &path(&transfer.name)).await?;
        let transfer = VolumeTransfer { labels: volume.labels, ..node_transfer(transfer) };
        let (name, sent) = (&transfer.name, Arc::new(AtomicU64::new(0)));
        let (action, call) = match round {
            TransferRound::Seed(standby) => {
                ("copying the standby", self.0.seed_volume_transfer(&transfer, standby).boxed())
            }
            TransferRound::Precopy => ("copying", self.0.precopy_volume(&transfer, sent.clone()).boxed()),
            TransferRound::Last => {
                ("copying the last changes", self.0.finish_volume_transfer(&transfer, sent.clone()).boxed())
            }
        };
        with_progress(call, CutoverStep::new(name, action), &sent, progress).await.map_err(|error| {
            let (source, target) = (self.node_name(transfer.source), self.node_name(transfer.destination));
            Error::new(
                operation_kind(&error),
                format!("volume {name} was not copied to node {target}, and stays on node {source}: {error}"),
            )
        })
    }

    async fn cancel_transfer(&self, transfer: &CopyTransfer) {
        self.0.cancel_volume_transfer(&node_transfer(transfer)).await;
    }

    async fn adopt(&self, node: NodeId, name: &str, id: VolumeId, adoption: &Adoption) -> Result<(), Error> {
        let (stack, source) = (encode(&adoption.stack), encode(&adoption.path));
        let path = format!("/drover{}/adopt?id={id}&stack={stack}&path={source}", path(name));
        let response = self.0.call(node, Method::POST, &path, Body::empty()).await;
        response.map(drop).map_err(|error| self.operation_error(node, &error))
    }

    async fn change_copy(
        &self,
        node: NodeId,
        name: &str,
        id: VolumeId,
        action: CopyAction,
    ) -> Result<(), Error> {
        let path = format!("/drover{}/standby?id={id}&action={}", path(name), action.as_str());
        let response =
            tokio::time::timeout(READ_TIMEOUT, self.send(node, Method::POST, &path, Body::empty())).await;
        response.map_err(|_elapsed| self.error(node, ErrorKind::Unavailable, "no response"))?.map(drop)
    }
}

/// Reports a step with the bytes sent so far, until a call ends.
async fn with_progress<T>(
    mut call: BoxFuture<'_, T>,
    step: CutoverStep,
    sent_bytes: &AtomicU64,
    progress: CutoverProgress<'_>,
) -> T {
    loop {
        progress(CutoverStep { done_bytes: sent_bytes.load(Ordering::Relaxed), ..step.clone() });
        if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut call).await {
            return result;
        }
    }
}

/// Returns the image that the replacement of a container needs, and the credentials that its task would try.
fn image_and_credentials(view: &View, container: &Summary) -> (String, Vec<RegistryAuth>) {
    let task = container.labels.get(TASK_LABEL).and_then(|id| view.task(id.parse().ok()?));
    let Some(template) = task.and_then(|task| view.template(task.template_id())) else {
        return (container.image.clone(), Vec::new());
    };
    let (image, service) = (&template.task.container.image, view.service(template.source_service()));
    let logins = view.registry_logins().iter();
    let granted =
        logins.filter(|login| service.is_some_and(|it| login.is_granted_to(it.requested_spec().stack())));
    let credentials = model::choose_credentials(image, granted, template.registry_auth.as_ref());
    (image.clone(), credentials.into_iter().cloned().collect())
}

fn architecture(view: &View, node: NodeId) -> Option<String> {
    Some(Platform::canonical_architecture(&view.node(node)?.description.as_ref()?.platform.architecture))
}

fn is_running(container: &Summary) -> bool {
    !matches!(container.state.as_str(), "created" | "exited" | "dead")
}

fn node_transfer(transfer: &CopyTransfer) -> VolumeTransfer {
    let CopyTransfer { name, route: Transfer { source, target }, original, new_id } = transfer.clone();
    VolumeTransfer {
        name,
        source,
        source_id: original,
        destination: target,
        id: new_id,
        labels: Default::default(),
    }
}

/// Returns `Unavailable` unless the node itself has refused: a move takes the other kinds as facts about a copy.
fn kind_of(error: &crate::Error) -> ErrorKind {
    let crate::Error::Refused { status, .. } = error else { return ErrorKind::Unavailable };
    match status.as_u16() {
        404 => ErrorKind::NotFound,
        409 => ErrorKind::FailedPrecondition,
        400..=499 => ErrorKind::Invalid,
        _ => ErrorKind::Unavailable,
    }
}

/// Returns `Unavailable` unless the node has answered, because only then a long operation is worth repeating.
pub fn operation_kind(error: &crate::Error) -> ErrorKind {
    if matches!(error, crate::Error::Refused { .. }) {
        ErrorKind::FailedPrecondition
    } else {
        ErrorKind::Unavailable
    }
}

/// Returns `None` for an object that the node does not have.
fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn path(name: &str) -> String {
    format!("/volumes/{}", encode(name))
}
