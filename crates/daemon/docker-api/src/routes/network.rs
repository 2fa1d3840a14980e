//! Routes for networks: those of this host and, on a manager, those of the cluster.

use engine::DiskUsageQuery;
use engine_json as json;
use engine_json::container::{NetworkConnect, NetworkDisconnect, NetworksPruned};
use http::StatusCode;
use model::NetworkSpec;

use super::network_lookup::{self, FoundNetwork, is_predefined};
use super::network_status::{NetworkWithStatus, allocated_addresses};
use super::route_table::Routes;
use super::{network_list, network_usage};
use crate::access::Access;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Name, Query, RouteResult, Version};
use crate::respond;
use crate::{ApiError, Status};

/// The label with the service name of a task's container.
const SERVICE_NAME_LABEL: &str = "com.docker.swarm.service.name";

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Stack), "/networks", network_list::list)
        .get(Permission::Read(Content::Stack), "/networks/", network_list::list)
        .post(Permission::Write, "/networks/create", create)
        .post(Permission::Administer, "/networks/prune", prune)
        .get(Permission::Read(Content::Shared), "/drover/networks/report", report)
        .get(Permission::Read(Content::Stack), "/networks/{id}", inspect)
        .delete(Permission::Write, "/networks/{id}", remove)
        .post(Permission::Administer, "/networks/{id}/connect", connect)
        .post(Permission::Administer, "/networks/{id}/disconnect", disconnect)
}

async fn inspect(app: App, Name(id): Name, query: Query, Version(version): Version) -> RouteResult {
    let found_network = network_lookup::find(&app, &id, query.text("scope")).await?;
    let containers = app.engine.containers(DiskUsageQuery::Skip).await;
    let mut response = found_network.to_json();
    // Each node has its own addresses on a network that is not an overlay.
    if let Some(instance) =
        app.engine.networks().into_iter().find(|it| it.scope == "swarm" && it.id == response.id)
    {
        response = json::NetworkInspect { created: response.created, ..instance };
    }
    response.containers = network_usage::containers(&containers, &response.id);
    if let FoundNetwork::Cluster(view, network) = &found_network
        && query.flag("verbose")
    {
        if let Some(view) = view {
            response.services = network_usage::services(view, network);
            response.peers = network_usage::peers(view, network);
        } else {
            response.services = app.backend.services_on(network.id);
        }
    }
    let allocated = match &found_network {
        _ if version < json::ApiVersion::new(1, 52) => return Ok(respond::ok(&response)),
        // A worker does not know all addresses.
        FoundNetwork::Cluster(None, _) => return Ok(respond::ok(&response)),
        FoundNetwork::Cluster(Some(view), network) => allocated_addresses(view, network),
        FoundNetwork::Local(_) | FoundNetwork::Predefined(_) => Vec::new(),
    };
    Ok(respond::ok(&NetworkWithStatus::new(response, allocated)))
}

async fn report(app: App) -> RouteResult {
    // A manager that collects the reports asks each node itself, including the other managers.
    if app.access == Access::Forwarded {
        return Ok(respond::ok(&vec![app.backend.report_own_networks().await?]));
    }
    Ok(respond::ok(&app.backend.report_networks().await?))
}

async fn create(app: App, Json(body): Json<json::NetworkCreate>) -> RouteResult {
    check_new_name(&app, &body.name).await?;
    let created = if !body.config_only && is_for_cluster(&body)? {
        create_in_cluster(&app, body).await?
    } else {
        app.require_admin("creates a network of the host: use the driver overlay")?;
        app.engine.create_network(body).await?
    };
    Ok(respond::json(StatusCode::CREATED, &created))
}

pub(super) async fn check_new_name(app: &App, name: &str) -> Result<(), ApiError> {
    // Containers refer to their default network by this name.
    if is_predefined(name) || name == "default" {
        let text = format!("operation is not permitted on predefined {name} network");
        return Err(ApiError::new(Status::Forbidden, text));
    }
    if network_lookup::is_name_taken(app, name).await {
        return Err(ApiError::new(Status::Conflict, format!("network with name {name} already exists")));
    }
    Ok(())
}

/// Returns `true` if a network is to be one of the cluster.
fn is_for_cluster(body: &json::NetworkCreate) -> Result<bool, ApiError> {
    match (body.scope.as_str(), body.driver.as_str()) {
        ("swarm", _) => Ok(true),
        ("" | "global", driver) => Ok(driver == "overlay" || body.ingress),
        ("local", "overlay") => {
            Err(ApiError::bad_request("an overlay network cannot have the scope local: leave out --scope"))
        }
        ("local", _) => Ok(false),
        (other, _) => Err(ApiError::bad_request(format!("invalid scope {other:?}: use local or swarm"))),
    }
}

async fn create_in_cluster(app: &App, body: json::NetworkCreate) -> Result<json::NetworkCreated, ApiError> {
    let control = app.control().map_err(|error| ApiError { status: Status::Forbidden, ..error })?;
    let spec = spec(body)?;
    let warning = match spec.ignored_options().collect::<Vec<_>>().join(", ") {
        ignored if ignored.is_empty() => ignored,
        ignored => format!("these options have no effect on overlay networks: {ignored}"),
    };
    Ok(json::NetworkCreated { id: control.create_network(spec).await?.to_string(), warning })
}

/// Returns the spec of a network of the cluster.
pub(super) fn spec(body: json::NetworkCreate) -> Result<NetworkSpec, ApiError> {
    if body.enable_ipv6 == Some(true) {
        return Err(ApiError::not_supported(
            "IPv6 is not supported in networks of the cluster: leave out --ipv6",
        ));
    }
    let mut spec = NetworkSpec::try_from(body)?;
    if spec.driver.is_empty() {
        spec.driver = if spec.ingress { "overlay" } else { "bridge" }.to_owned();
    }
    // In Swarm, managers check the name, and their errors have a prefix.
    model::check_name(&spec.name).map_err(control::Error::from)?;
    spec.validate()?;
    Ok(spec)
}

async fn remove(app: App, Name(id): Name) -> RouteResult {
    match network_lookup::find(&app, &id, "").await? {
        FoundNetwork::Local(network) if is_predefined(&network.name) => {
            let text = format!("{} is a pre-defined network and cannot be removed", network.name);
            return Err(ApiError::new(Status::Forbidden, text));
        }
        FoundNetwork::Local(network) if network.scope == "swarm" => {
            app.control()?.remove_network(&network.id).await?;
        }
        FoundNetwork::Local(network) => {
            app.require_admin("removes a network of the host")?;
            app.engine.remove_network(&network.id).await?;
        }
        FoundNetwork::Predefined(network) => {
            let (name, id) = (network.name(), network.id());
            let text = format!(
                "rpc error: code = FailedPrecondition desc = predefined network {name} ({id}) cannot be removed"
            );
            return Err(ApiError::bad_request(text));
        }
        FoundNetwork::Cluster(_, network) => {
            if !network.spec.is_overlay() {
                check_no_standalone_container(&app, &network).await?;
            }
            app.control()?.remove_network(&network.id.to_string()).await?;
        }
    }
    Ok(respond::no_content())
}

/// Refuses a network that a standalone container of this host uses. Managers know only those on overlays.
async fn check_no_standalone_container(app: &App, network: &model::Network) -> Result<(), ApiError> {
    let mut containers = app.engine.containers(DiskUsageQuery::Skip).await;
    containers.retain(|container| !container.labels.contains_key(SERVICE_NAME_LABEL));
    if network_usage::containers(&containers, &network.id.to_string()).is_empty() {
        return Ok(());
    }
    Err(ApiError::new(Status::Forbidden, format!("network {} has active endpoints", network.spec.name)))
}

async fn prune(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["until", "label", "label!"])?;
    let until = engine::parse_until(&filters)?;
    let mut networks_deleted = app.engine.prune_networks(filters.clone()).await?;
    if let Some(control) = app.backend.control() {
        let is_selected = |network: &model::Network| {
            until.is_none_or(|until| json::Time::from(network.meta.created_at) <= until)
                && filters.has_labels("label", &network.spec.labels)
                && !(filters.has("label!") && filters.has_labels("label!", &network.spec.labels))
        };
        match control.prune_networks(is_selected).await {
            Ok(names) => networks_deleted.extend(names),
            // `docker system prune` stops at the first error, and must free space on a host without a leader too.
            Err(error) if error.kind == control::ErrorKind::Unavailable => {
                tracing::warn!(%error, "unused networks of the cluster were not removed");
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(respond::ok(&NetworksPruned { networks_deleted }))
}

async fn connect(app: App, Name(id): Name, Json(body): Json<NetworkConnect>) -> RouteResult {
    let network = resolve_network(&app, id, &body.container, |network| network.id.to_string()).await?;
    app.engine.connect_network(&network, body).await?;
    Ok(respond::empty())
}

async fn disconnect(app: App, Name(id): Name, Json(body): Json<NetworkDisconnect>) -> RouteResult {
    // The name is part of the error for a container that was never connected.
    let network = resolve_network(&app, id, &body.container, |network| network.spec.name.clone()).await?;
    app.engine.disconnect_network(&network, body).await?;
    Ok(respond::empty())
}

/// Returns the reference to a network with which the engine connects or disconnects a container. A worker does not
/// know all networks of the cluster, and passes on the client's reference.
async fn resolve_network(
    app: &App,
    network: String,
    container: &str,
    of_cluster: impl Fn(&model::Network) -> String,
) -> Result<String, ApiError> {
    match network_lookup::find(app, &network, "").await {
        Ok(FoundNetwork::Local(network)) => Ok(network.id),
        Ok(FoundNetwork::Predefined(network)) => Err(services_only_error(network.name())),
        Ok(FoundNetwork::Cluster(_, network)) => {
            reject_service_container(app, container, &network.spec.name).await?;
            Ok(of_cluster(&network))
        }
        Err(error) if error.status == Status::NotFound && app.backend.control().is_none() => Ok(network),
        Err(error) => Err(error),
    }
}

/// Rejects a container of a service, whose networks are those in the service's spec.
async fn reject_service_container(app: &App, container: &str, network: &str) -> Result<(), ApiError> {
    let container = app.engine.container(container, DiskUsageQuery::Skip).await?;
    let Some(service) = container.config.labels.get(SERVICE_NAME_LABEL) else { return Ok(()) };
    let text = format!(
        "container {} is a task of service {service} and has the service's networks: use service update \
         --network-add or --network-rm {network}",
        container.name.trim_start_matches('/')
    );
    Err(ApiError::new(Status::Forbidden, text))
}

fn services_only_error(name: &str) -> ApiError {
    let text =
        format!("the {name} network of the cluster is for services alone: name this host's by its own id");
    ApiError::new(Status::Forbidden, text)
}
