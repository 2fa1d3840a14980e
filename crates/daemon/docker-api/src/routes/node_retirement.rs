//! The routes that `node retire` needs beside those of moves, drains and nodes.

use control::Retirement;
use engine_json as json;

use super::route_table::Routes;
use super::{drain_forecast, dry_run_pool};
use crate::permission::Permission;
use crate::request::{App, Name, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Administer, "/drover/nodes/{id}/retirement", plan).post(
        Permission::Administer,
        "/drover/nodes/{id}/leave",
        leave,
    )
}

async fn plan(app: App, Name(id): Name) -> RouteResult {
    let Retirement { node, mut plan, view } = app.control()?.plan_retirement(&id).await?;
    if view.node(node).is_some_and(|node| node.status.state != model::NodeState::Down) {
        let warning = |name| format!("standalone container {name} stays on the host");
        match app.nodes.standalone_containers(node).await {
            Ok(names) => plan.warnings.extend(names.into_iter().map(warning)),
            Err(error) => plan.waiting.push(format!("the node to answer, or to be marked as down: {error}")),
        }
    }
    if let Some(drained) = view.node(node) {
        // A name would keep leading to the host.
        plan.losses.extend(dns_records::withdrawal(&view, drained, json::Time::now().into()).warnings);
    }
    let effects = dry_run_pool::forecast(move |should_stop| {
        drain_forecast::effects(&view, node, json::Time::now().into(), should_stop)
    })
    .await?;
    plan.changes = effects.changes;
    plan.losses.extend(effects.lost_replicas);
    plan.warnings.extend(effects.warnings);
    Ok(respond::ok(&plan))
}

async fn leave(app: App, Name(id): Name) -> RouteResult {
    let node = app.control()?.find_leaving_node(&id).await?;
    app.nodes.leave(node).await?;
    Ok(respond::empty())
}
