//! The route that explains why a service is not in its desired state.

use control::find;
use engine_json as json;
use model::{ScalingDecision, Service};

use super::route_table::Routes;
use crate::Access;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/services/{id}/why", why)
}

async fn why(app: App, Name(id): Name, query: Query) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let explanation = diagnosis::explain(&view, service, json::Time::now().into());
    let list = super::problem::requested_list(&app, &query).of_service(service.id);
    Ok(respond::ok(&json::Explanation {
        autoscaling: autoscaling(&app, service).await.unwrap_or_default(),
        schedule_status: super::service_runs::schedule_status(&view, service),
        problems: list.problems,
        silenced: list.silenced,
        incomplete: list.incomplete,
        ..explanation
    }))
}

/// Returns the load and the last decision of an autoscaled service.
async fn autoscaling(app: &App, service: &Service) -> Option<String> {
    let replicas = service.spec.autoscale_bounds().and(service.spec.replicas())?;
    let load = match app.backend.describe_load(service.id) {
        Some(load) => load,
        None => match ask_leader(app, service).await {
            Some(text) => return Some(text),
            None => "the leader has not reported the load, and does not scale down without it".to_owned(),
        },
    };
    let decision = service.scaling_decisions.first().filter(|decision| decision.to == replicas);
    let decision = decision.map(|ScalingDecision { at, from, reason, .. }| {
        let time = json::Time::from(*at).to_fixed_width();
        format!("; scaled from {from} at {} UTC on {} ({reason})", &time[11..19], &time[..10])
    });
    Some(format!(
        "{replicas} replica{}: {load}{}",
        if replicas == 1 { "" } else { "s" },
        decision.unwrap_or_default()
    ))
}

async fn ask_leader(app: &App, service: &Service) -> Option<String> {
    let status = app.control().ok()?.proposer().status();
    // During an election, two managers may take each other for the leader.
    if status.is_leader() || app.access == Access::Forwarded {
        return None;
    }
    Some(app.nodes.explanation(status.leader?.node_id.parse().ok()?, service.id).await.ok()?.autoscaling)
}
