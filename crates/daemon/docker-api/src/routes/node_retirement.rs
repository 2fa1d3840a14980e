//! The routes that `node retire` needs beside those of moves, drains and nodes.

use control::{NodeVolumes as _, Retirement, RetirementOptions, RetirementSpace, Takeover, find};
use engine_json as json;
use futures_util::future::join_all;
use model::Node;
use node_client::VolumeClient;
use store::View;

use super::route_table::Routes;
use super::{drain_forecast, dry_run_pool, node_drain};
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Administer, "/drover/nodes/{id}/retirement", plan).post(
        Permission::Administer,
        "/drover/nodes/{id}/leave",
        leave,
    )
}

async fn plan(app: App, Name(id): Name, query: Query) -> RouteResult {
    let current = app.control()?.linearizable_view().await?;
    let node = find::node(&current, &id)?;
    let standalone = match node.status.state {
        model::NodeState::Down => Ok(Default::default()),
        _ => {
            tokio::try_join!(app.nodes.standalone_containers(node.id), app.nodes.standalone_volumes(node.id))
        }
    };
    let waiting = standalone
        .as_ref()
        .err()
        .map(|error| format!("the node to answer, or to be marked as down: {error}"));
    let (containers, standalone_volumes) = standalone.unwrap_or_default();
    let space = measure_space(&app, &current, node).await;
    let (takeovers, refusals) = plan_takeovers(&app, &current, node).await?;
    let options =
        RetirementOptions { drain_mode: node_drain::mode(&query), standalone_volumes, space, takeovers };
    let Retirement { node, mut plan, view } = app.control()?.plan_retirement(&id, &options).await?;
    plan.waiting.extend(waiting);
    plan.losses.extend(refusals);
    plan.warnings
        .extend(containers.iter().map(|name| format!("standalone container {name} stays on the host")));
    if let Some(drained) = view.node(node) {
        // A name would keep leading to the host.
        let records = dns_records::withdrawal(&view, drained, json::Time::now().into()).warnings;
        plan.losses.extend(records.iter().map(|text| format!("{text}; give another node a public address")));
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

/// Returns the takeovers from a node that is down, and the reasons why other standbys of it cannot take over.
async fn plan_takeovers(
    app: &App,
    view: &View,
    source: &Node,
) -> Result<(Vec<Takeover>, Vec<String>), ApiError> {
    let mut standbys = control::standbys_of_unavailable_copies(view);
    standbys.retain(|standby| standby.source == source.id && !view.is_node_up(source.id));
    let (control, nodes) = (app.control()?, VolumeClient(app.nodes.clone()));
    let calls: Vec<_> = standbys.iter().map(|standby| nodes.plan_takeover(&control, standby)).collect();
    let (mut takeovers, mut refusals) = (Vec::new(), Vec::new());
    for result in join_all(calls).await {
        match result {
            Ok(takeover) => takeovers.extend(takeover),
            Err(error) => refusals.push(format!("a standby cannot take over: {error}")),
        }
    }
    refusals.dedup();
    Ok((takeovers, refusals))
}

/// Asks a node for the sizes of its volumes, and the others for their free space.
async fn measure_space(app: &App, view: &View, source: &Node) -> RetirementSpace {
    let volumes = source.description.iter().flat_map(|description| description.volumes.local());
    let names: Vec<String> = volumes.map(|volume| volume.name.clone()).collect();
    if names.is_empty() || !view.is_node_up(source.id) {
        return RetirementSpace::default();
    }
    let nodes = VolumeClient(app.nodes.clone());
    let others: Vec<model::NodeId> =
        view.nodes().map(|node| node.id).filter(|id| *id != source.id && view.is_node_up(*id)).collect();
    let calls: Vec<_> = others.iter().map(|id| nodes.space(*id, &[])).collect();
    let (own, spaces) = tokio::join!(nodes.space(source.id, &names), join_all(calls));
    let free_bytes = others.into_iter().zip(spaces).filter_map(|(id, space)| Some((id, space.free_bytes?)));
    RetirementSpace { used_bytes: own.used_bytes, free_bytes: free_bytes.collect() }
}

async fn leave(app: App, Name(id): Name) -> RouteResult {
    let node = app.control()?.find_leaving_node(&id).await?;
    app.nodes.leave(node).await?;
    Ok(respond::empty())
}
