//! Moving a volume to another node of the cluster.

use std::time::Duration;

use control::{Control, CutoverProgress, CutoverStep, Error, ErrorKind, MoveRequest, find};
use engine_json::OperationProgress;
use model::{NodeId, Task, TaskState};
use node_client::VolumeClient;
use store::View;

use super::route_table::Routes;
use crate::api_http::operation::{self, OnDisconnect};
use crate::forward::node_client;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;
use crate::{ApiError, Status};

/// The time for which a move waits for the replicas that it has stopped.
const START_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Administer, "/drover/volumes/{name}/move", move_volume)
}

async fn move_volume(app: App, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let nodes = VolumeClient(node_client(app.backend.clone()));
    let request =
        MoveRequest { name, node: query.text("node").to_owned(), from: query.text("from").to_owned() };
    // It is completed even if the client disconnects, so that no leftover remains.
    if query.flag("progress") {
        return Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
            let report = move |step: CutoverStep| reporter.report(to_progress(step));
            move_and_wait(&control, &nodes, &request, &report).await.map_err(api_error)
        }));
    }
    let moved = tokio::spawn(async move { move_and_wait(&control, &nodes, &request, &|_| {}).await });
    moved.await.map_err(|error| ApiError::internal(error.to_string()))?.map_err(api_error)?;
    Ok(respond::empty())
}

/// Moves a volume, and waits until the replicas that ran before run again.
async fn move_and_wait(
    control: &Control,
    nodes: &VolumeClient,
    request: &MoveRequest,
    progress: CutoverProgress<'_>,
) -> Result<(), Error> {
    let before = control.linearizable_view().await?;
    let target = find::node(&before, &request.node)?.id;
    control.move_volume_group(nodes, request, progress).await?;
    let moved = awaited_tasks(&before, &control.view(), target);
    if moved.is_empty() {
        return Ok(());
    }
    progress(CutoverStep::new(&request.name, "starting the replicas"));
    let awaited = |view: &View| moved.iter().find_map(|task| awaited_service(view, task, target));
    let mut views = control.proposer().views();
    if matches!(
        tokio::time::timeout(START_TIMEOUT, views.wait_for(|view| awaited(view).is_none())).await,
        Ok(Ok(_))
    ) {
        return Ok(());
    }
    let Some(service) = awaited(&control.view()) else { return Ok(()) };
    let message = format!(
        "volume {} was moved, but service {service} does not run yet: see `drover service why {service}`",
        request.name
    );
    Err(Error::new(ErrorKind::FailedPrecondition, message))
}

/// Returns the tasks that ran before a move, and whose replacements do not run yet.
fn awaited_tasks(before: &View, after: &View, target: NodeId) -> Vec<Task> {
    let tasks =
        before.nodes().filter(|node| node.id != target).flat_map(|node| before.tasks_on_node(node.id));
    tasks
        .filter(|task| runs(task) && awaited_service(after, task, target).is_some())
        .map(|task| Task::clone(task))
        .collect()
}

/// Returns the name of a task's service, if its replica is bound to the target, and has yet to run there.
fn awaited_service(view: &View, former: &Task, target: NodeId) -> Option<String> {
    let spec = &view.service(former.service)?.spec;
    let mut bindings = former.volumes.iter().filter_map(|volume| view.volume_binding(&volume.name));
    if !bindings.any(|binding| binding.node_of(&spec.name, former.slot) == Some(target)) {
        return None;
    }
    let slots: Vec<u32> =
        view.tasks_of_service(former.service).filter(|task| runs(task)).map(|task| task.slot).collect();
    // The service may have been scaled down.
    let lacks_replicas = slots.len() < usize::try_from(spec.replicas()?).ok()?;
    (lacks_replicas && !slots.contains(&former.slot)).then(|| spec.name.clone())
}

fn runs(task: &Task) -> bool {
    task.is_live() && task.status.state == TaskState::Running
}

pub(super) fn to_progress(step: CutoverStep) -> OperationProgress {
    let CutoverStep { subject, action, done_bytes, total_bytes } = step;
    OperationProgress { subject, action, done_bytes, total_bytes }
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
