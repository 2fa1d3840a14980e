//! `GET /containers/TASK/json`, which describes both the task and its container.
//!
//! The docker client sends this same request first for `inspect`, `exec` and `logs`. After Swarm's 404, `inspect` shows the
//! task, but the other commands fail. A response with the fields of both objects serves all of them.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use model::TaskId;
use serde::Serialize;
use serde_json::{Map, Value};

use super::{Api, set_path};
use crate::audit::Client;
use crate::routes::MatchedRoute;
use crate::{ApiError, respond};

type Object = Map<String, Value>;

#[derive(Serialize)]
struct ContainerAndTask {
    #[serde(flatten)]
    task: Object,
    /// Last, since Go takes the later one of `Id` and `ID`.
    #[serde(flatten)]
    container: Object,
}

impl ContainerAndTask {
    fn new(container: Object, mut task: Object) -> Self {
        task.retain(|name, _| !container.contains_key(name));
        // The client applies its template to this JSON instead of its type of tasks, and fails for an absent field.
        task.entry("Slot").or_insert(Value::from(0));
        if let Some(Value::Object(status)) = task.get_mut("Status") {
            status.entry("Err").or_insert(Value::from(""));
        }
        Self { task, container }
    }
}

impl Api {
    /// Returns the task by whose id a request inspects a container.
    pub(super) fn inspected_task(&self, request: &Request) -> Option<TaskId> {
        let name = request.uri().path().strip_prefix("/containers/")?.strip_suffix("/json")?;
        let id: TaskId = name.parse().ok()?;
        let is_task = request.method() == Method::GET
            && self.backend.control()?.view().task(id).is_some()
            && self.backend.clone().container_engine().container_id(name).is_err();
        is_task.then_some(id)
    }

    /// Reads each object by its own route, so that each is authorized and masked as usual.
    pub(super) async fn inspect_task(
        &self,
        id: TaskId,
        request: Request,
        route: Option<&MatchedRoute<'_>>,
        client: &Client,
    ) -> Result<Response, ApiError> {
        let mut task_request = Request::new(Body::empty());
        *task_request.extensions_mut() = request.extensions().clone();
        let path = format!("/tasks/{id}");
        set_path(&mut task_request, &path)?;
        let mut container = self.handle_with_access(request, route, client).await?;
        if container.status() == StatusCode::SERVICE_UNAVAILABLE {
            // The node does not answer. Only after 404 does the client ask for the task.
            *container.status_mut() = StatusCode::NOT_FOUND;
        }
        if !container.status().is_success() {
            return Ok(container);
        }
        let task_route = self.routes.find(&Method::GET, &path);
        let task = self.handle_with_access(task_request, task_route.as_ref(), client).await?;
        if !task.status().is_success() {
            return Ok(container);
        }
        let both = ContainerAndTask::new(read_object(container).await?, read_object(task).await?);
        Ok(respond::ok(&both))
    }
}

pub(super) async fn read_object(response: Response) -> Result<Object, ApiError> {
    let body = response.into_body().collect().await.map_err(|error| ApiError::internal(error.to_string()))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| ApiError::internal(error.to_string()))
}
