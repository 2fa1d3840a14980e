//! Lookup of networks by the client's reference, among those of this host and of the cluster.

use std::sync::Arc;
use std::time::Duration;

use engine::ErrorKind;
use engine_json as json;
use model::PredefinedNetwork;
use store::View;

use crate::request::App;
use crate::{ApiError, Status};

/// The time after which a worker resolves a short id, as lists print it, without an answer of the managers.
const SHORT_ID_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of a lookup.
pub(super) enum FoundNetwork {
    /// A network of this host.
    Local(Box<json::NetworkInspect>),
    /// A predefined network of every node, as services refer to it.
    Predefined(PredefinedNetwork),
    /// A network of the cluster; on a manager with the view that contains it.
    Cluster(Option<Box<View>>, Arc<model::Network>),
}

impl FoundNetwork {
    /// Returns the network as JSON, without its containers.
    pub fn to_json(&self) -> json::NetworkInspect {
        match self {
            Self::Local(network) => (**network).clone(),
            Self::Predefined(network) => json::NetworkInspect::predefined(*network),
            Self::Cluster(_, network) => json::NetworkInspect::new(network),
        }
    }
}

/// Returns `true` if every host has a predefined network of this name.
pub(super) fn is_predefined(name: &str) -> bool {
    matches!(name, "bridge" | "host" | "none")
}

/// Returns the networks of this host. A manager omits its instances of the cluster's networks, which its view has.
pub(super) fn host_networks(app: &App) -> Vec<json::NetworkInspect> {
    let mut networks = app.engine.networks();
    networks.retain(|network| network.scope != "swarm" || app.backend.control().is_none());
    networks
}

/// Returns `true` if a network of this host or of the cluster has the name. Without a leader, the last known networks of
/// the cluster count, so that a network of this host can still be created.
pub(super) async fn is_name_taken(app: &App, name: &str) -> bool {
    if host_networks(app).iter().any(|network| network.name == name) {
        return true;
    }
    let Some(control) = app.backend.control() else { return false };
    let view = control.linearizable_view().await.unwrap_or_else(|_| control.view());
    view.network_by_name(name).is_some()
}

/// Finds a network by id, name or prefix of its id, in this order. If both have a match, that of this host takes
/// precedence. The scope `swarm` or `local` excludes the other networks. Without a leader, only those of this host are
/// found, and the last known ones of the cluster decide whether the text means one of them.
pub(super) async fn find(app: &App, text: &str, scope: &str) -> Result<FoundNetwork, ApiError> {
    let mut candidates = Vec::new();
    if matches!(scope, "" | "local") {
        let local = host_networks(app).into_iter();
        candidates.extend(local.map(|network| Candidate::new(FoundNetwork::Local(Box::new(network)))));
    }
    if !matches!(scope, "" | "swarm") {
        return select(candidates, text);
    }
    let Some(control) = app.backend.control() else {
        let in_use = app.backend.networks_of_cluster().into_iter();
        candidates
            .extend(in_use.map(|network| Candidate::new(FoundNetwork::Cluster(None, Arc::new(network)))));
        return select_on_worker(app, candidates, text).await;
    };
    let (view, error) = match control.linearizable_view().await {
        Ok(view) => (view, None),
        Err(error) => (control.view(), Some(error)),
    };
    candidates
        .extend(PredefinedNetwork::ALL.map(|network| Candidate::new(FoundNetwork::Predefined(network))));
    let found = |network: &Arc<model::Network>| {
        FoundNetwork::Cluster(Some(Box::new(view.clone())), Arc::clone(network))
    };
    let by_name = view.network_by_name(text).filter(|network| network.spec.name == text);
    let by_id = text.parse().ok().and_then(|id| view.network(id));
    match by_id.or(by_name) {
        Some(network) => candidates.push(Candidate::new(found(network))),
        None => candidates.extend(view.networks().map(|network| Candidate::new(found(network)))),
    }
    match (select(candidates, text), error) {
        (Err(_) | Ok(FoundNetwork::Cluster(..)), Some(error)) => Err(error.into()),
        (result, _) => result,
    }
}

struct Candidate {
    network: FoundNetwork,
    id: String,
    name: String,
}

impl Candidate {
    fn new(found: FoundNetwork) -> Self {
        let (id, name) = match &found {
            FoundNetwork::Local(network) => (network.id.clone(), network.name.clone()),
            FoundNetwork::Predefined(network) => (network.id().to_string(), network.name().to_owned()),
            FoundNetwork::Cluster(_, network) => (network.id.to_string(), network.spec.name.clone()),
        };
        Self { network: found, id, name }
    }
}

/// Selects among the networks that a worker knows. Managers are asked about an id prefix, since it may also be the name of
/// another network, which takes precedence and is not found here.
async fn select_on_worker(
    app: &App,
    candidates: Vec<Candidate>,
    text: &str,
) -> Result<FoundNetwork, ApiError> {
    let is_prefix = candidates.iter().all(|candidate| candidate.name != text && candidate.id != text)
        && candidates.iter().any(|candidate| candidate.id.starts_with(text));
    let selected = select(candidates, text);
    if !is_prefix {
        return selected;
    }
    let is_short_id = text.len() >= format::SHORT_ID_LENGTH;
    let answer = tokio::select! {
        answer = app.engine.cluster_network_name(text) => answer,
        () = tokio::time::sleep(SHORT_ID_TIMEOUT), if is_short_id => return selected,
    };
    let overlay =
        if let Ok(FoundNetwork::Cluster(_, network)) = &selected { Some(&network.spec) } else { None };
    match answer.as_ref().map_err(|error| (error.kind(), error)) {
        Ok(name) if name.eq_ignore_ascii_case(text) => Err(not_found(text)),
        Ok(name) if overlay.is_some_and(|overlay| overlay.name == *name) => selected,
        Ok(_) | Err((ErrorKind::Invalid, _)) => selected
            .and(Err(ApiError::bad_request(format!("network {text} is ambiguous: use a longer ID prefix")))),
        Err((ErrorKind::NotFound, _)) => selected,
        // Managers do not reveal which network is not attachable, so that it may be the selected one.
        Err((ErrorKind::Forbidden, _)) if overlay.is_some_and(|overlay| !overlay.attachable) => selected,
        Err((ErrorKind::Forbidden | ErrorKind::NotImplemented, _)) => Err(not_found(text)),
        Err(_) if is_short_id => selected,
        Err((_, error)) => {
            let message =
                format!("cannot tell whether {text} is the name of a network; use a full ID: {error}");
            Err(ApiError::new(Status::Unavailable, message))
        }
    }
}

fn not_found(text: &str) -> ApiError {
    ApiError::not_found(format!("network {text} not found"))
}

fn select(mut candidates: Vec<Candidate>, text: &str) -> Result<FoundNetwork, ApiError> {
    let index = candidates.iter().position(|candidate| candidate.id == text);
    let index = index.or_else(|| candidates.iter().position(|candidate| candidate.name == text));
    if let Some(index) = index {
        return Ok(candidates.swap_remove(index).network);
    }
    candidates.retain(|candidate| !text.is_empty() && candidate.id.starts_with(text));
    match candidates.len() {
        0 => Err(not_found(text)),
        1 => Ok(candidates.swap_remove(0).network),
        several => Err(ApiError::bad_request(format!(
            "network {text} is ambiguous ({several} matches found based on ID prefix)"
        ))),
    }
}
