//! The name of a service in place of a container.

use anyhow::{Context as _, Result};
use client::{EngineClient, Error, Route, percent_encode};
use engine_json::container::Inspect;
use engine_json::{Filters, Service, Task};

use crate::lifecycle::route;

/// Returns the service of this name, unless a container has the name.
///
/// A name such as `db` may also start the ids of unrelated containers; the service takes precedence over those.
pub async fn find(engine: &EngineClient, name: &str) -> Result<Option<Service>, Error> {
    let may_be_prefix =
        name.len() < format::SHORT_ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    // The container comes first, since its lookup needs no quorum.
    match engine.get::<Inspect>(route(name, "json")).await {
        Ok(container) if may_be_prefix && container.name.trim_start_matches('/') != name => {}
        Ok(_) => return Ok(None),
        Err(error) if error.is_not_found() => {}
        // Several ids have the prefix.
        Err(Error::ErrorResponse { status, .. }) if may_be_prefix && status.as_u16() == 400 => {}
        // The command's own request reports a refusal, and is audited.
        Err(Error::ErrorResponse { .. }) => return Ok(None),
        Err(error) => return Err(error),
    }
    match engine.get::<Service>(Route::new(format!("/services/{}", percent_encode(name)))).await {
        Ok(service) => Ok((service.spec.name == name).then_some(service)),
        // A worker has no services either.
        Err(Error::ErrorResponse { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the first running task of the service with this name, or else the name.
pub(crate) async fn resolve_container(engine: &EngineClient, name: &str) -> Result<String> {
    match find(engine, name).await? {
        Some(service) => running_task(engine, &service).await,
        None => Ok(name.to_owned()),
    }
}

/// Like [`resolve_container`], but a service without a running task has its latest one that has had a container. Its
/// files can be copied, which may be what repairs the service.
pub(crate) async fn resolve_for_copy(engine: &EngineClient, name: &str) -> Result<String> {
    let Some(service) = find(engine, name).await? else { return Ok(name.to_owned()) };
    let tasks = tasks_of(engine, &service).await?;
    let ended = tasks.iter().filter(|task| matches!(task.status.state.as_str(), "failed" | "complete"));
    let task = first_running(&tasks).or_else(|| ended.max_by_key(|task| task.created_at));
    Ok(task.with_context(|| no_running_task(&service))?.id.clone())
}

/// Returns `true` if the daemon is a node of a cluster that does not know its services.
pub(crate) async fn is_worker(engine: &EngineClient) -> bool {
    let system = engine.get::<serde_json::Value>(Route::new("/info")).await.unwrap_or_default();
    system["Swarm"]["LocalNodeState"] == "active" && system["Swarm"]["ControlAvailable"] == false
}

/// Returns the id of the running task with the lowest slot, or else of a starting one. Managers accept it as the name of its container.
pub async fn running_task(engine: &EngineClient, service: &Service) -> Result<String> {
    let tasks = tasks_of(engine, service).await?;
    Ok(first_running(&tasks).with_context(|| no_running_task(service))?.id.clone())
}

async fn tasks_of(engine: &EngineClient, service: &Service) -> Result<Vec<Task>, Error> {
    let mut filters = Filters::default();
    filters.add("service", service.id.clone());
    engine.get(Route::new("/tasks").with_filters(&filters)).await
}

fn no_running_task(service: &Service) -> String {
    format!("service {0} has no running task: see `drover service why {0}`", service.spec.name)
}

fn first_running(tasks: &[Task]) -> Option<&Task> {
    // The tasks of jobs have the desired state `complete`.
    let wanted = tasks.iter().filter(|task| matches!(task.desired_state.as_str(), "running" | "complete"));
    // A starting task waits for its health check, which a user may want to debug.
    let started = wanted.filter(|task| matches!(task.status.state.as_str(), "running" | "starting"));
    started.min_by_key(|&task| (task.status.state != "running", task.slot, &task.node_id))
}
