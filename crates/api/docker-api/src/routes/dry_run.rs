//! The dry run of changes, which returns where tasks would be scheduled.

use axum::extract::State;
use engine_json as json;
use model::{Service, TaskState, UserRole};
use store::View;

use super::route_roles::Routes;
use super::{network, service};
use crate::request::{App, Json, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().post(UserRole::Deploy, "/drover/forecast", dry_run)
}

async fn dry_run(
    State(app): State<App>,
    Version(version): Version,
    Json(request): Json<json::DryRunRequest>,
) -> RouteResult {
    let json::DryRunRequest { removed, networks, services, names } = request;
    let mut trial = app.control()?.dry_run().await?;
    for name in &removed {
        trial.remove_service(name)?;
    }
    for body in networks {
        trial.create_network(network::spec(body)?)?;
    }
    for spec in services {
        trial.put_service(service::check_spec(spec, version)?.try_into()?)?;
    }
    // A request without names only validates, which needs no simulation of the whole cluster.
    if names.is_empty() {
        return Ok(respond::ok(&Vec::<json::DryRunResult>::new()));
    }
    let view = leader::forecast(trial.into_view(), json::Time::now().into());
    let requested = names.iter().filter_map(|name| view.service_by_name(name));
    Ok(respond::ok(&requested.map(|service| dry_run_result(&view, service)).collect::<Vec<_>>()))
}

/// Counts the tasks of a service by node, and pending ones by reason.
fn dry_run_result(view: &View, service: &Service) -> json::DryRunResult {
    let mut result = json::DryRunResult { name: service.spec.name.clone(), ..json::DryRunResult::default() };
    let wait_reason =
        explanation::waiting_services(view, json::Time::now().into()).remove(&service.id).unwrap_or_default();
    let tasks = view.tasks_of_service(service.id).filter(|task| !task.desired_state.is_stop());
    for task in tasks.filter(|task| task.spec_version == service.spec_version) {
        let node = task.node.and_then(|node| view.node(node)).map(|node| node.name()).unwrap_or_default();
        let count = match task.status.state {
            TaskState::Running | TaskState::Complete => result.nodes.entry(node),
            state if state.is_terminal() => continue,
            _ if !task.status.err.is_empty() => result.waiting.entry(task.status.err.to_string()),
            _ if !wait_reason.is_empty() => result.waiting.entry(wait_reason.clone()),
            _ => result.waiting.entry(format!("{node} is not there")),
        };
        *count.or_default() += 1;
    }
    result
}
