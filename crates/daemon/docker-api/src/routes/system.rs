//! Routes for ping, version, info, disk usage and registry login.

use axum::body::Body;
use axum::response::Response;
use engine_json as json;
use http::{HeaderName, HeaderValue, header};

use super::route_table::Routes;
use crate::ApiError;
use crate::backend::{DiskUsageRequest, LocalState, Membership};
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        // An extension to Docker's API.
        .get(Permission::Inspect, "/drover/audit", audit)
        .get(Permission::Read(Content::Public), "/_ping", ping)
        .head(Permission::Read(Content::Public), "/_ping", ping_head)
        .get(Permission::Read(Content::Shared), "/version", version)
        .get(Permission::Read(Content::Shared), "/info", info)
        .get(Permission::Read(Content::Shared), "/system/df", disk_usage)
        .post(Permission::Validate, "/auth", login)
}

async fn ping() -> Response {
    let mut response = Response::new(json::ping::BODY.into());
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(json::ping::CONTENT_TYPE));
    for (name, value) in json::ping::HEADERS {
        if let Ok(name) = HeaderName::from_bytes(name.as_bytes()) {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
    response
}

async fn ping_head() -> Response {
    let mut response = ping().await;
    *response.body_mut() = Body::empty();
    response.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from_static("0"));
    response
}

/// Returns the value of the `Swarm` header in ping responses.
pub(crate) fn swarm_header(membership: &Membership) -> String {
    match membership.state {
        LocalState::Active if membership.control.is_some() => "active/manager".into(),
        LocalState::Active => "active/worker".into(),
        LocalState::Inactive | LocalState::Pending | LocalState::Locked | LocalState::Error => {
            membership.state.as_str().into()
        }
    }
}

async fn audit(app: App, query: Query) -> RouteResult {
    let limit = query.number("limit")?.unwrap_or(usize::MAX);
    let mut records = app.backend.audit_records(query.time("since")?).await?;
    Ok(respond::ok(&records.split_off(records.len().saturating_sub(limit))))
}

async fn version(app: App) -> Response {
    respond::ok(&app.backend.version())
}

async fn info(app: App) -> RouteResult {
    let mut info = app.backend.info().await;
    info.swarm = swarm_info(&app.backend.membership());
    // Clients print only the general warnings.
    if !info.swarm.warnings.is_empty() {
        info.warnings.get_or_insert_default().extend(info.swarm.warnings.clone());
    }
    Ok(respond::ok(&info))
}

async fn disk_usage(app: App, query: Query, Version(version): Version) -> RouteResult {
    let kinds = query.all("type");
    let valid_kinds = ["container", "image", "volume", "build-cache"];
    if let Some(unknown) = kinds.iter().find(|kind| !valid_kinds.contains(&kind.as_str())) {
        return Err(ApiError::bad_request(format!("unknown object type: {unknown}")));
    }
    let is_requested = |kind: &str| kinds.is_empty() || kinds.iter().any(|requested| requested == kind);
    let [containers, images, volumes, build_cache] = valid_kinds.map(is_requested);
    let usage = app.backend.disk_usage(DiskUsageRequest { images, containers, volumes, build_cache }).await?;
    Ok(super::disk_usage::respond(usage, &query, version))
}

async fn login(app: App, Json(auth): Json<json::RegistryAuth>) -> RouteResult {
    Ok(respond::ok(&app.backend.login(auth).await?))
}

fn swarm_info(membership: &Membership) -> json::SwarmInfo {
    let mut info = json::SwarmInfo {
        node_id: membership.node.map(|node| node.to_string()).unwrap_or_default(),
        node_addr: membership.address.clone(),
        translated_addr: membership.translated_address.map(|address| address.to_string()),
        local_node_state: membership.state.as_str().into(),
        control_available: membership.control.is_some(),
        error: membership.error.clone(),
        ..json::SwarmInfo::default()
    };
    if membership.state == LocalState::Active {
        let managers = membership.managers.iter();
        info.remote_managers = Some(
            managers
                .map(|(node_id, addr)| json::Peer { node_id: node_id.clone(), addr: addr.clone() })
                .collect(),
        );
    }
    if let Some(control) = &membership.control {
        if let (Some(error), true) = (control.check_availability(), info.error.is_empty()) {
            info.error = ApiError::from(error).message;
        }
        let view = control.view();
        info.nodes = view.node_count() as u64;
        // The members of the Raft group, as in the list of nodes: a node has the role before it has joined.
        let members = control.proposer().status().members;
        let is_listed = |id: &str| id.parse().is_ok_and(|id| view.node(id).is_some());
        info.managers = members.iter().filter(|member| is_listed(&member.node_id)).count() as u64;
        super::node::report_former_nodes(&mut info, &view);
        info.warnings.extend(diagnosis::duplicate_volumes(&view).iter().map(|volume| volume.warning()));
        info.warnings.extend(diagnosis::disk_pressure_warning(&view));
        info.cluster = view.cluster().map(|cluster| {
            let format = super::swarm::format_status(&view, control);
            json::ClusterInfo::new(
                cluster,
                super::swarm::tls_info(cluster),
                super::swarm::encryption(&view),
                format,
            )
        });
        if info.managers == 2 {
            info.warnings.push(
                "WARNING: Running Swarm in a two-manager configuration. This configuration provides no fault tolerance, and poses a high risk to lose control over the cluster."
                    .into(),
            );
        }
    }
    info
}
