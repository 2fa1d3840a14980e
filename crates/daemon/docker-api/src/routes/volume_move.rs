//! Moving a volume to another node of the cluster.

use control::{ClientState, Control, Error, ErrorKind, MoveRequest, OperationClient};
use engine_json::OperationProgress;
use model::CutoverStep;

use super::route_table::Routes;
use crate::api_http::operation::{self, OnDisconnect, Reporter};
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
    let fallbacks = query.all("fallback").to_vec();
    // It is completed even if the client disconnects, so that no leftover remains.
    if query.flag("progress") {
        return Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
            let report = |step: CutoverStep| reporter.report(to_progress(step));
            let state = || client_state(&app, &reporter, OnDisconnect::Continue);
            move_and_wait(
                &control,
                &request,
                &fallbacks,
                OperationClient { progress: &report, state: &state },
            )
            .await
            .map_err(api_error)
        }));
    }
    let client = OperationClient { progress: &|_| {}, state: &|| ClientState::Waiting };
    let moved = tokio::spawn(async move { move_and_wait(&control, &request, &fallbacks, client).await });
    moved.await.map_err(|error| ApiError::internal(error.to_string()))?.map_err(api_error)?;
    Ok(respond::empty())
}

/// Moves a volume, and waits until the replicas that ran before run again.
async fn move_and_wait(
    control: &Control,
    request: &MoveRequest,
    fallbacks: &[String],
    client: OperationClient<'_>,
) -> Result<(), Error> {
    let (name, moved) =
        (&request.name, control.move_volume_with_fallbacks(request, fallbacks, client).await?);
    let started = control.wait_for_replicas(&moved, name, client.progress).await;
    started.map_err(|error| Error::new(error.kind, format!("volume {name} was moved, but {error}")))
}

/// Returns the state of a client. A connection that the daemon has closed for its shutdown is no Ctrl-C.
pub(super) fn client_state(app: &App, reporter: &Reporter, on_disconnect: OnDisconnect) -> ClientState {
    if !reporter.is_disconnected() {
        ClientState::Waiting
    } else if on_disconnect == OnDisconnect::Cancel && !*app.is_stopping.borrow() {
        ClientState::Cancelled
    } else {
        ClientState::Gone
    }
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
