//! The volumes of other nodes, through their Engine APIs.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use container_json::{Summary, Volume, VolumeState};
use control::{Control, CopyRemoval, CopyStatus, Error, ErrorKind, NodeVolumes, Transfer, VolumeContainer};
use engine_json::{ErrorBody, Filters};
use http::{Method, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::{NodeId, VolumeId};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use crate::forward::{NodeClient, TASK_LABEL};
use crate::request::App;
use crate::{ApiError, Status};

/// The deadline of requests whose duration does not depend on the size of a volume.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A client for the volumes of all nodes.
pub(super) struct VolumeClient {
    client: NodeClient,
    control: Control,
}

impl VolumeClient {
    pub(super) fn new(app: &App, control: Control) -> Self {
        Self { client: NodeClient::new(app.backend.clone()), control }
    }

    async fn read<T: DeserializeOwned>(&self, node: NodeId, path: &str) -> Result<T, Error> {
        let read = async {
            let body = self.send(node, Method::GET, path, Body::empty()).await?.into_body().collect().await;
            let body = body.map_err(|error| self.error(node, ErrorKind::Unavailable, error))?;
            engine_json::decode(&body.to_bytes())
                .map_err(|error| self.error(node, ErrorKind::Unavailable, error))
        };
        let late = |_elapsed| self.error(node, ErrorKind::Unavailable, "it does not respond");
        tokio::time::timeout(READ_TIMEOUT, read).await.map_err(late)?
    }

    /// Sends a request to a node, and returns its response if it is no error. Only the node itself causes errors of
    /// other kinds than `Unavailable`.
    async fn send(
        &self,
        node: NodeId,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, Error> {
        let mut request = Request::new(body);
        *request.method_mut() = method;
        *request.uri_mut() = path.parse().map_err(|error| self.error(node, ErrorKind::Invalid, error))?;
        let response = self.client.send(node, request).await;
        let response = response.map_err(|error| self.error(node, ErrorKind::Unavailable, error))?;
        let kind = match response.status().as_u16() {
            404 => ErrorKind::NotFound,
            409 => ErrorKind::FailedPrecondition,
            400..=499 => ErrorKind::Invalid,
            500.. => ErrorKind::Unavailable,
            _ => return Ok(response),
        };
        let body = response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        let message = serde_json::from_slice::<ErrorBody>(&body).map(|body| body.message).unwrap_or_default();
        Err(self.error(node, kind, message))
    }

    fn error(&self, node: NodeId, kind: ErrorKind, cause: impl ToString) -> Error {
        let name = self.control.view().node(node).map_or_else(|| node.to_string(), |node| node.name());
        let (cause, subject) = (cause.to_string(), format!("node {name}"));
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

    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error> {
        let mut filters = Filters::default();
        filters.add("volume", name);
        let path = format!("/containers/json?all=true&filters={}", encode(&filters.to_json()));
        let containers: Vec<Summary> = self.read(node, &path).await?;
        let convert = |container: Summary| VolumeContainer {
            name: container.names.first().unwrap_or(&container.id).trim_start_matches('/').to_owned(),
            task: container.labels.get(TASK_LABEL).and_then(|task| task.parse().ok()),
            is_running: !matches!(container.state.as_str(), "created" | "exited" | "dead"),
            id: container.id,
        };
        Ok(containers.into_iter().map(convert).collect())
    }

    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error> {
        optional(self.send(node, Method::DELETE, &format!("/containers/{id}"), Body::empty()).await).map(drop)
    }

    async fn copy(&self, name: &str, route: Transfer, id: VolumeId) -> Result<(), Error> {
        let path = path(name);
        let volume: Volume = self.read(route.source, &path).await?;
        let labels = encode(&serde_json::json!(volume.labels).to_string());
        let archive =
            self.send(route.source, Method::GET, &format!("/drover{path}/export"), Body::empty()).await?;
        let import = format!("/drover{path}/import?id={id}&labels={labels}");
        self.send(route.target, Method::POST, &import, Body::new(archive.into_body())).await.map(drop)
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
}

/// Converts the error of a volume command. Like those of Docker's volume routes, it has no prefix of gRPC.
pub(super) fn api_error(error: Error) -> ApiError {
    let status = match error.kind {
        ErrorKind::NotFound => Status::NotFound,
        ErrorKind::Invalid => Status::BadRequest,
        ErrorKind::FailedPrecondition | ErrorKind::AlreadyExists | ErrorKind::OutOfSequence => {
            Status::Conflict
        }
        ErrorKind::PermissionDenied => Status::Forbidden,
        ErrorKind::Unimplemented => Status::NotImplemented,
        ErrorKind::Unavailable => Status::Unavailable,
    };
    ApiError::new(status, error.message)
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

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
