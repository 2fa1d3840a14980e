//! Routes that initialize, join, leave and update the cluster.

use control::Rotation;
use encryption::{Progress, State};
use engine_json as json;
use http::{Extensions, HeaderMap};
use model::{LabelUpdate, UserRole};

use super::route_table::Routes;
use super::service_overrides::is_own_client;
use super::{ClientRole, cluster_settings};
use crate::ApiError;
use crate::audit_details::RevealedToken;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/swarm", inspect)
        .post(Permission::Administer, "/swarm/init", init)
        .post(Permission::Administer, "/swarm/join", join)
        .post(Permission::Administer, "/swarm/leave", leave)
        .post(Permission::Administer, "/swarm/update", update)
        .get(Permission::Administer, "/swarm/unlockkey", unlock_key)
        .post(Permission::Administer, "/swarm/unlock", unlock)
}

async fn inspect(app: App, extensions: Extensions) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let cluster =
        view.cluster().ok_or_else(|| ApiError::internal("this manager does not know its cluster yet"))?;
    let format = format_status(&view, &control);
    let mut response =
        respond::ok(&json::Swarm::with_tokens(cluster, tls_info(cluster), encryption(&view), format));
    if matches!(extensions.get::<ClientRole>(), Some(ClientRole(UserRole::Admin))) {
        response.extensions_mut().insert(RevealedToken(cluster.join_tokens.manager.clone()));
    }
    Ok(response)
}

/// Returns the trust root, with which clients compare the certificates of nodes.
pub(super) fn tls_info(cluster: &model::Cluster) -> json::TlsInfo {
    json::TlsInfo::from(&control::tls_info(cluster))
}

/// Returns the state of the encryption of the data path, unless it is off.
pub(super) fn encryption(view: &store::View) -> Option<json::DataPathEncryption> {
    let Progress { state, phase, port, is_replacing_keys, pending, down, errors } =
        encryption::progress(view)?;
    Some(json::DataPathEncryption {
        state: match state {
            State::Enabling => json::EncryptionState::Enabling,
            State::Enabled => json::EncryptionState::Enabled,
            State::Disabling => json::EncryptionState::Disabling,
        },
        phase: phase.map(Into::into),
        port,
        key_rotation_in_progress: is_replacing_keys,
        pending_nodes: pending,
        down_nodes: down,
        errors,
    })
}

/// Returns the active format, and what keeps it from rising.
pub(super) fn format_status(view: &store::View, control: &control::Control) -> Option<json::FormatStatus> {
    const NODES_MAX: usize = 10;
    let unreachable = control.proposer().status().unreachable_nodes();
    let store::FormatStatus { active, is_held, awaits_upgrade, awaited_nodes } =
        view.format_status(control.proposer().now(), &unreachable)?;
    let describe = |node: &&model::Node| {
        let failure = if node.status.state == model::NodeState::Down {
            ", down"
        } else if unreachable.contains(&node.id) {
            ", unreachable as a manager"
        } else {
            ""
        };
        match node.format_version() {
            Some(version) => format!("{} (format version {version}{failure})", node.name()),
            None => format!("{} (has not reported its version{failure})", node.name()),
        }
    };
    let mut waiting_for: Vec<String> = awaited_nodes.iter().take(NODES_MAX).map(describe).collect();
    waiting_for.sort();
    if awaited_nodes.len() > NODES_MAX {
        waiting_for.push(format!("{} more", awaited_nodes.len() - NODES_MAX));
    }
    waiting_for.extend(awaits_upgrade.then(|| "the end of `drover upgrade`".to_owned()));
    Some(json::FormatStatus {
        active: active.number(),
        supported: model::FormatVersion::CURRENT.number(),
        held: is_held,
        waiting_for,
    })
}

async fn init(
    app: App,
    Version(version): Version,
    Json(mut request): Json<json::InitRequest>,
) -> RouteResult {
    if version < json::ApiVersion::new(1, 40) {
        request.data_path_port = 0;
    }
    if version < json::ApiVersion::new(1, 39) {
        request.default_addr_pool.clear();
        request.subnet_size = 0;
    }
    let node = run_to_completion(async move { app.backend.swarm_init(request).await }).await?;
    Ok(respond::ok(&node.to_string()))
}

async fn join(app: App, Json(request): Json<json::JoinRequest>) -> RouteResult {
    run_to_completion(async move { app.backend.swarm_join(request).await }).await?;
    Ok(respond::empty())
}

async fn leave(app: App, query: Query) -> RouteResult {
    let force = query.flag("force");
    run_to_completion(async move { app.backend.swarm_leave(force).await }).await?;
    Ok(respond::empty())
}

/// Runs a change to completion even if the client disconnects: a host must not stop between two memberships.
pub(super) async fn run_to_completion<T: Send + 'static>(
    operation: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    let result = tokio::spawn(operation).await;
    result.map_err(|error| ApiError::internal(format!("the daemon failed: {error}; see its log")))?
}

async fn update(
    app: App,
    query: Query,
    headers: HeaderMap,
    Json(mut spec): Json<json::SwarmSpec>,
) -> RouteResult {
    let control = app.control()?;
    let version = query.version("swarm")?;
    let (worker, manager) =
        (query.strict_flag("rotateWorkerToken")?, query.strict_flag("rotateManagerToken")?);
    let unlock_key = query.strict_flag("rotateManagerUnlockKey")?;
    let cluster = cluster_settings::read(&control).await?;
    let token = |is_rotated: bool| {
        is_rotated.then(|| app.backend.new_join_token(&cluster.root_ca.certificate_pem)).transpose()
    };
    let root_ca = spec.ca_config.take_root()?;
    let mut base = cluster.spec.clone();
    let mut response = respond::empty();
    // In a rotation, that client sends back all labels, and removes a setting by omitting its label.
    if is_own_client(&headers) {
        base.labels = LabelUpdate::Complete(std::mem::take(&mut spec.labels)).apply(&base.labels).into();
    } else if base.labels.keys().any(|name| label::is_setting(name) && !spec.labels.contains_key(name)) {
        respond::add_warning(&mut response, "omitted settings are kept: an empty value removes a label");
    }
    let spec = spec.apply_to(base)?;
    let needs_key = spec.autolock && (unlock_key || !cluster.spec.autolock);
    let rotate = Rotation {
        worker: token(worker)?,
        manager: token(manager)?,
        unlock_key: needs_key.then(|| app.backend.new_unlock_key()),
        root_ca,
        data_path_keys: query.strict_flag("rotateDataPathKeys")?,
    };
    let details = crate::audit_details::of_cluster_update(&cluster.spec, &spec, &rotate);
    let result = cluster_settings::write(&control, (&cluster, version), spec, rotate).await;
    Ok(cluster_settings::with_details(result.map(|()| response), details))
}

async fn unlock_key(app: App) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let unlock_key = view.cluster().map(|cluster| cluster.unlock_key.0.clone()).unwrap_or_default();
    Ok(respond::ok(&json::UnlockKey { unlock_key }))
}

async fn unlock(app: App, Json(request): Json<json::UnlockKey>) -> RouteResult {
    run_to_completion(async move { app.backend.swarm_unlock(&request.unlock_key).await }).await?;
    Ok(respond::empty())
}
