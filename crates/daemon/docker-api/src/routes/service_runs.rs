//! Routes for the runs of a scheduled job.

use control::find;
use engine_json as json;
use http::StatusCode;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Write, "/drover/services/{id}/run", create).get(
        Permission::Read(Content::Shared),
        "/drover/services/{id}/runs",
        list,
    )
}

async fn create(app: App, Name(id): Name) -> RouteResult {
    let number = app.control()?.run_service(&id).await?.get();
    Ok(respond::json(StatusCode::CREATED, &json::RunCreated { number }))
}

async fn list(app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let to_json = |run: &model::Run| {
        let mut response = json::Run::new(run, view.tasks_of_service(service.id).map(|task| &**task));
        if view.is_rehearsal() && run.state == model::RunState::Skipped(model::SkipReason::Paused) {
            response
                .message
                .push_str("; a restored cluster pauses all schedules until `drover backup resume`");
        }
        response
    };
    Ok(respond::ok(&service.runs().iter().rev().map(to_json).collect::<Vec<_>>()))
}

/// Returns the status of a scheduled job. A rehearsal pauses all schedules.
pub(super) fn schedule_status(view: &store::View, service: &model::Service) -> Option<json::ScheduleStatus> {
    let status = json::ScheduleStatus::of(service)?;
    Some(if view.is_rehearsal() {
        json::ScheduleStatus { paused: true, next_run_at: None, ..status }
    } else {
        status
    })
}
