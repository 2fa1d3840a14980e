//! The list of the routes of services, an extension to Docker's API.

use control::RouteStatus;
use engine_json::RouteSummary;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/routes", list)
}

async fn list(app: App) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let statuses = control::route_statuses(&view, control.proposer().now());
    Ok(respond::ok(&statuses.into_iter().map(summary).collect::<Vec<_>>()))
}

fn summary(RouteStatus { service, route, expires_at, problems }: RouteStatus<'_>) -> RouteSummary {
    RouteSummary {
        url: route.to_string(),
        service_id: service.id.to_string(),
        service_name: service.spec.name.clone(),
        target_port: route.port,
        weight: route.weight,
        certificate_expires_at: expires_at.map(Into::into),
        problems: problems.iter().map(ToString::to_string).collect(),
    }
}
