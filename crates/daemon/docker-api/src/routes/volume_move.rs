//! Moving a volume to another node of the cluster.

use control::{Control, CutoverProgress, Error, ErrorKind, MoveRequest, OperationClient};
use engine_json::OperationProgress;
use model::CutoverStep;

use super::route_table::Routes;
use crate::api_http::operation::{self, OnDisconnect};
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;
use crate::{ApiError, Status};

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Administer, "/drover/volumes/{name}/move", move_volume)
}

async fn move_volume(app: App, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let request =
        MoveRequest { name, node: query.text("node").to_owned(), from: query.text("from").to_owned() };
    // It is completed even if the client disconnects, so that no leftover remains.
    if query.flag("progress") {
        return Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
            let report = move |step: CutoverStep| reporter.report(to_progress(step));
            move_and_wait(&control, &request, &report).await.map_err(api_error)
        }));
    }
    let moved = tokio::spawn(async move { move_and_wait(&control, &request, &|_| {}).await });
    moved.await.map_err(|error| ApiError::internal(error.to_string()))?.map_err(api_error)?;
    Ok(respond::empty())
}

/// Moves a volume, and waits until the replicas that ran before run again.
async fn move_and_wait(
    control: &Control,
    request: &MoveRequest,
    progress: CutoverProgress<'_>,
) -> Result<(), Error> {
    let client = OperationClient { progress, has_cancelled: &|| false };
    let (name, moved) = (&request.name, control.move_volume(request, client).await?);
    let started = control.wait_for_replicas(&moved, name, progress).await;
    started.map_err(|error| Error::new(error.kind, format!("volume {name} was moved, but {error}")))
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
