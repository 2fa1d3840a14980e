//! Routes that report the progress and the outcome of commands on services.

use control::find;
use engine_json::Time;
use model::Timestamp;
use orchestrator::revision::Operation;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/drover/services/{id}/progress", of_service)
        .get(Permission::Read(Content::Shared), "/drover/stacks/{name}/progress", of_stack)
}

async fn of_service(app: App, Name(id): Name, query: Query) -> RouteResult {
    let operation = match query.text("operation") {
        "" | "update" => Operation::Update,
        "retry" => Operation::Retry,
        "rollback" => Operation::Rollback,
        "scale" => Operation::Scale,
        other => {
            let message = format!("invalid operation {other:?}: use update, retry, rollback or scale");
            return Err(ApiError::bad_request(message));
        }
    };
    let since = since(&query)?;
    let view = app.control()?.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    Ok(respond::ok(&diagnosis::service_progress(&view, service, operation, since, Time::now().into())))
}

async fn of_stack(app: App, Name(stack): Name, query: Query) -> RouteResult {
    let since = since(&query)?;
    let view = app.control()?.linearizable_view().await?;
    let now: Timestamp = Time::now().into();
    // The release may be a rollback itself.
    let reports = view
        .services_of_stack(&stack)
        .map(|service| diagnosis::service_progress(&view, service, Operation::Rollback, since, now));
    Ok(respond::ok(&reports.collect::<Vec<_>>()))
}

fn since(query: &Query) -> Result<Timestamp, ApiError> {
    let text = query.text("since");
    if text.is_empty() {
        return Ok(Timestamp(0));
    }
    let invalid = |_| ApiError::bad_request(format!("invalid value for \"since\": {text:?} is not a time"));
    text.parse::<Time>().map(Timestamp::from).map_err(invalid)
}
