//! The list of the routes of services, an extension to Docker's API.

use std::collections::BTreeMap;

use control::RouteStatus;
use engine_json::RouteSummary;
use problem::{Kind, ObjectKind, Problem};
use store::View;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/routes", list).get(
        Permission::Read(Content::Shared),
        "/drover/services/{id}/exposure",
        exposure,
    )
}

async fn exposure(app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let service = control::find::service(&view, &id)?;
    Ok(respond::ok(&control::entry_points(&view, service)))
}

async fn list(app: App) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let statuses = control::route_statuses(&view, control.proposer().now());
    let list = app.backend.problems().list();
    let mut causes_by_service: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let problems =
        list.all().filter(|problem| problem.blocks_requests() || problem.is(Kind::RequestsFailing));
    for problem in problems.filter(|problem| !concerns_earlier_revision(&view, problem)) {
        for service in problem.objects().filter(|object| object.kind == ObjectKind::Service) {
            causes_by_service.entry(&service.id).or_default().push(problem.cause.clone());
        }
    }
    let mut routes: Vec<RouteSummary> = statuses.into_iter().map(summary).collect();
    for route in &mut routes {
        route
            .problems
            .extend(causes_by_service.get(route.service_id.as_str()).into_iter().flatten().cloned());
    }
    Ok(respond::ok(&routes))
}

/// A problem outlasts its cause by seconds, and a later revision may have another port. The status of each route says
/// whether the present one is closed.
fn concerns_earlier_revision(view: &View, problem: &Problem) -> bool {
    let revision = problem.object.id.parse().ok().and_then(|id| view.latest_revision(id));
    problem.is(Kind::NotListening) && revision.is_some_and(|it| problem.since < it.at.0 / 1_000_000)
}

fn summary(
    RouteStatus { service, route, certificate_name: _, expires_at, problems, is_port_closed }: RouteStatus<
        '_,
    >,
) -> RouteSummary {
    RouteSummary {
        url: route.to_string(),
        service_id: service.id.to_string(),
        service_name: service.spec.name.clone(),
        target_port: route.port,
        weight: route.weight,
        certificate_expires_at: expires_at.map(Into::into),
        problems: problems.iter().map(ToString::to_string).collect(),
        port_closed: is_port_closed,
    }
}
