//! Reads the objects that a stack has in the cluster.

use std::collections::BTreeMap;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{NetworkInspect, StackObjects};

use super::stack_filter;

/// Fetches all objects that have the label of a stack.
pub(super) async fn fetch(context: &Context, stack: &str) -> Result<StackObjects> {
    let filters = stack_filter(stack);
    let route = |path: &str| Route::new(path).with_filters(&filters);
    let (services, networks, secrets, configs) = tokio::try_join!(
        context.engine.get(route("/services")),
        context.engine.get(route("/networks")),
        context.engine.get(route("/secrets")),
        context.engine.get(route("/configs")),
    )?;
    let mut state = StackObjects { networks, secrets, configs, services };
    let mut names: BTreeMap<String, String> =
        state.networks.iter().map(|network| (network.id.clone(), network.name.clone())).collect();
    for service in &mut state.services {
        for network in &mut service.spec.task_template.networks {
            let id = std::mem::take(&mut network.target);
            if !names.contains_key(&id) {
                let route = Route::new(format!("/networks/{id}")).with("scope", "swarm");
                // A removed network keeps its id, which differs from every name, so that the service is updated.
                let name = context.engine.get::<NetworkInspect>(route).await.map(|network| network.name);
                names.insert(id.clone(), name.unwrap_or_else(|_| id.clone()));
            }
            network.target = names[&id].clone();
        }
    }
    Ok(state)
}
