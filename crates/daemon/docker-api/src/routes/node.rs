//! Routes for nodes.

use std::collections::BTreeMap;

use control::find;
use engine_json as json;
use model::NodeId;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/nodes", list)
        .get(Permission::Read(Content::Shared), "/nodes/{id}", inspect)
        .delete(Permission::Administer, "/nodes/{id}", remove)
        .post(Permission::Administer, "/nodes/{id}/update", update)
}

async fn list(app: App, query: Query) -> RouteResult {
    let control = app.control()?;
    let filters = query.filters(&["id", "name", "label", "node.label", "role", "membership"])?;
    for (key, valid_values) in [("role", ["worker", "manager"]), ("membership", ["accepted", "pending"])] {
        if let Some(unknown) =
            filters.values(key).iter().find(|value| !valid_values.contains(&value.as_str()))
        {
            return Err(ApiError::internal(format!("Invalid {key} filter: '{unknown}'")));
        }
    }
    let view = control.linearizable_view().await?;
    let nodes = view.nodes().filter(|node| matches(node, &filters));
    let successors = successors(&view);
    Ok(respond::ok(&nodes.map(|node| node_json(&control, &successors, node)).collect::<Vec<_>>()))
}

fn matches(node: &model::Node, filters: &json::Filters) -> bool {
    let description = node.description.as_deref();
    let hostname = description.map_or("", |description| description.hostname.as_str());
    let name = if node.spec.name.is_empty() { hostname } else { node.spec.name.as_str() };
    filters.is_prefix("id", &node.id.to_string())
        && (filters.is_prefix("name", name) || filters.is_prefix("name", hostname))
        && filters.has_labels(
            "label",
            description.map_or(&Default::default(), |description| &description.engine.labels),
        )
        && filters.has_labels("node.label", &node.spec.labels)
        && filters.is_exactly("role", node.spec.role.as_str())
        && filters.is_exactly("membership", "accepted")
}

async fn inspect(app: App, Name(id): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let node = find::node(&view, &id)?;
    Ok(respond::ok(&node_json(&control, &successors(&view), node)))
}

async fn update(app: App, Name(id): Name, query: Query, Json(spec): Json<json::NodeSpec>) -> RouteResult {
    let control = app.control()?;
    let version = query.version("node")?;
    let id = find::node(&control.linearizable_view().await?, &id)?.id;
    control.update_node(id, version, spec.try_into()?).await?;
    Ok(respond::empty())
}

async fn remove(app: App, Name(id): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let before = control.view();
    let mut warnings = control.remove_node(&id, query.flag("force")).await?;
    if let Ok(node) = find::node(&before, &id) {
        warnings.extend(diagnosis::last_copy_warning(&before, node));
    }
    // Docker's response has no body.
    Ok(if warnings.is_empty() {
        respond::empty()
    } else {
        respond::ok(&serde_json::json!({"Warnings": warnings}))
    })
}

/// Warns of the former entries of hosts that have joined again, and does not count them as nodes. Those of managers
/// still count, as they do for the quorum.
pub(super) fn report_former_nodes(info: &mut json::SwarmInfo, view: &store::View) {
    for former in control::former_nodes(view) {
        info.nodes -= u64::from(former.node.role == model::Role::Worker);
        info.warnings.extend(former.warning());
    }
}

/// Returns the current entries of hosts that have joined again, by their former ones.
fn successors(view: &store::View) -> BTreeMap<NodeId, NodeId> {
    control::former_nodes(view).iter().map(|former| (former.node.id, former.successor.id)).collect()
}

/// Returns a node as JSON, with its leadership and reachability from the Raft status.
fn node_json(
    control: &control::Control,
    successors: &BTreeMap<NodeId, NodeId>,
    node: &model::Node,
) -> json::Node {
    let status = control.proposer().status();
    let id = node.id.to_string();
    let member = status.members.iter().find(|member| member.node_id == id);
    let leads = status.leader.as_ref().is_some_and(|leader| leader.node_id == id);
    // Without a leader, a deadline that has passed stays.
    let is_restarting =
        node.status.restart_deadline.is_some_and(|deadline| control.proposer().now() < deadline);
    // Followers only receive heartbeats from the leader. For other followers, they use the node status that the
    // leader has stored.
    let is_known_down = !status.is_leader() && (node.status.state == model::NodeState::Down || is_restarting);
    let manager = member.map(|member| json::ManagerStatus {
        leader: leads,
        reachability: match (member.is_voter(), member.is_reachable && !is_known_down) {
            // A learner, on which the quorum does not depend yet.
            (false, _) => "unknown",
            (true, true) => "reachable",
            (true, false) => "unreachable",
        }
        .into(),
        addr: member.address.clone(),
    });
    let mut response = json::Node::new(node, manager);
    if let Some(successor) = successors.get(&node.id) {
        response.status.message = format!("joined again as node {successor}");
    } else if is_restarting && node.status.state == model::NodeState::Ready {
        response.status.message = "its daemon is restarting".into();
    }
    response
}
