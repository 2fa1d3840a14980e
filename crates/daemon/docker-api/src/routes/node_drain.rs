//! Routes that drain a node before maintenance.

use std::time::Duration;

use control::{Quorum, Retirement, find};
use engine_json as json;
use model::{Availability, DrainMode, Node, NodeState};
use store::View;

use super::route_table::Routes;
use super::{drain_forecast, drain_progress, dry_run_pool};
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/drover/nodes/{id}/drain", start)
        .get(Permission::Inspect, "/drover/nodes/{id}/drain", progress)
        .get(Permission::Inspect, "/drover/nodes/{id}/drain/forecast", forecast)
}

pub(super) fn mode(query: &Query) -> DrainMode {
    if query.flag("immediate") { DrainMode::Immediate } else { DrainMode::Graceful }
}

async fn start(app: App, Name(id): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let delay = match query.text("balancer-delay") {
        "" => Duration::ZERO,
        text => format::duration::parse_unsigned(text)
            .map_err(|error| ApiError::bad_request(format!("invalid parameter balancer-delay: {error}")))?,
    };
    let has_balancers = has_health_check(&control.linearizable_view().await?);
    control.drain_node(&id, mode(&query), if has_balancers { delay } else { Duration::ZERO }).await?;
    Ok(respond::empty())
}

async fn progress(app: App, Name(id): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let node = find::node(&view, &id)?;
    let mut waiting = drain_progress::awaited_tasks(&view, node);
    if let Quorum::Unreachable(names) = control.quorum_without(&view, node.id) {
        waiting.push(format!(
            "unreachable managers, which the quorum needs during the reboot: {}",
            names.join(", ")
        ));
    }
    let records = dns_records::withdrawal(&view, node, control.proposer().now());
    waiting.extend(records.waiting);
    Ok(respond::ok(&json::DrainProgress {
        availability: node.spec.availability.as_str().to_owned(),
        state: node.status.state.as_str().to_owned(),
        waiting,
        health_check: health_check(&app, &view, node).to_owned(),
        warnings: records.warnings,
        error: records.error.unwrap_or_default(),
    }))
}

/// Returns `true` if a port of the nodes answers the health checks of load balancers.
fn has_health_check(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().health_port.is_some())
        || view.services().any(|service| service.spec.endpoint.route_format.is_some())
}

fn health_check(app: &App, view: &View, node: &Node) -> &'static str {
    if !has_health_check(view) {
        return "";
    }
    let applied =
        app.backend.node_dispatcher().map_or(0, |dispatcher| *dispatcher.applied_by_all_nodes().borrow());
    if node.spec.availability == Availability::Drain && applied >= node.meta.version.0 {
        "failing"
    } else {
        "passing"
    }
}

async fn forecast(app: App, Name(id): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let mut trial = control.dry_run().await?;
    trial.drain_node(&id, mode(&query))?;
    let view = trial.into_view();
    let node_id = find::node(&view, &id)?.id;
    let Retirement { plan, view, node: _ } =
        control::plan_standby_moves(view, node_id, control.proposer().now())?;
    let node = find::node(&view, &id)?;
    let drained = view.clone();
    let mut forecast = dry_run_pool::forecast(move |should_stop| {
        drain_forecast::of_node(&drained, node_id, json::Time::now().into(), should_stop)
    })
    .await?;
    forecast.moves = plan.moves;
    forecast.warnings.extend(container_warnings(&app, node).await);
    forecast.warnings.extend(quorum_warning(control.quorum_without(&view, node.id)));
    forecast.warnings.extend(dns_records::withdrawal(&view, node, control.proposer().now()).warnings);
    Ok(respond::ok(&forecast))
}

async fn container_warnings(app: &App, node: &Node) -> Vec<String> {
    if node.status.state == NodeState::Down {
        return vec![format!("node {} is down, and its containers may still run", node.name())];
    }
    let warning = |name| format!("standalone container {name} is not moved, and stops with the host");
    match app.nodes.standalone_containers(node.id).await {
        Ok(names) => names.into_iter().map(warning).collect(),
        Err(error) => vec![format!("the standalone containers of the node are unknown: {error}")],
    }
}

fn quorum_warning(quorum: Quorum) -> Option<String> {
    let reason = match quorum {
        Quorum::Kept => return None,
        Quorum::TooFewManagers => "it has fewer than three managers".to_owned(),
        Quorum::Unreachable(names) => format!("other managers are unreachable ({})", names.join(", ")),
    };
    Some(format!(
        "the cluster would have no quorum while the host is off, since {reason}: tasks on other nodes keep running \
         unless they are fenced, but none is replaced"
    ))
}
