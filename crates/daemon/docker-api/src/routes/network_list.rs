//! The list of networks, and its filters.

use std::collections::BTreeMap;

use crate::list_filter::NamePatterns;
use engine::DiskUsageQuery;
use engine_json as json;

use super::network_lookup::{host_networks, is_predefined};
use super::network_usage;
use crate::ApiError;
use crate::request::{App, Query, RouteResult};
use crate::respond;

pub(super) async fn list(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["name", "id", "driver", "label", "scope", "type", "dangling"])?;
    for (key, valid_values) in
        [("type", &["custom", "builtin"][..]), ("scope", &["local", "swarm", "global"])]
    {
        if let Some(invalid) =
            filters.values(key).iter().find(|value| !valid_values.contains(&value.as_str()))
        {
            return Err(ApiError::bad_request(format!("invalid filter: '{key}'='{invalid}'")));
        }
    }
    let dangling = filters.flag("dangling")?;
    let (names, ids) = (NamePatterns::regexes(&filters, "name")?, NamePatterns::regexes(&filters, "id")?);
    let mut networks = with_usage(&app, filters.is_exactly("scope", "local")).await?;
    networks.retain(|(network, is_used)| {
        names.is_match(&network.name)
            && ids.is_match(&network.id)
            && is_wanted(network, &filters)
            && dangling.is_none_or(|expected| expected != (*is_used || is_predefined(&network.name)))
    });
    let response: Vec<json::NetworkInspect> = networks.into_iter().map(|(network, _)| network).collect();
    Ok(respond::ok(&response))
}

/// Returns the networks of this host and of the cluster, and whether they are in use. Networks of this host are also
/// returned without a leader, if they are requested.
async fn with_usage(app: &App, wants_local: bool) -> Result<Vec<(json::NetworkInspect, bool)>, ApiError> {
    let containers = app.engine.containers(DiskUsageQuery::Skip).await;
    let has_containers = |id: &str| network_usage::containers(&containers, id) != BTreeMap::new();
    let mut networks = Vec::new();
    for network in host_networks(app) {
        let is_used = has_containers(&network.id);
        networks.push((network, is_used));
    }
    let view = match app.backend.control() {
        Some(control) => match control.linearizable_view().await {
            Err(error) if error.kind != control::ErrorKind::Unavailable || !wants_local => {
                return Err(error.into());
            }
            current => current.ok(),
        },
        None => None,
    };
    match view {
        Some(view) => {
            let to_json = |network| (json::NetworkInspect::new(network), control::is_used(&view, network));
            networks.extend(view.networks().map(|network| to_json(network)));
        }
        // A node that is not a manager knows the networks that it uses.
        None => {
            let in_use = app.backend.networks_of_cluster();
            networks.extend(in_use.iter().map(|network| (json::NetworkInspect::new(network), true)));
        }
    }
    Ok(networks)
}

fn is_wanted(network: &json::NetworkInspect, filters: &json::Filters) -> bool {
    let kind = if is_predefined(&network.name) { "builtin" } else { "custom" };
    filters.is_exactly("driver", &network.driver)
        && filters.has_labels("label", &network.labels)
        && filters.is_exactly("scope", &network.scope)
        && filters.is_exactly("type", kind)
}
