//! The dry run of a deployment, which finds conflicts with the cluster before anything is created.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use client::{Context, Error, Route};
use compose::ObjectKind;
use engine_json::{DryRunRequest, DryRunResult};

use super::prepare::{DeploymentPlan, ServiceChange};
use super::write_order;

/// The maximum number of refused services that are looked for.
const REFUSALS_MAX: usize = 20;
/// The size limit of daemons of format 5 for requests. A larger deployment is checked only by its release.
pub(super) const REQUEST_BYTES_MAX: usize = 2 << 20;

/// Returns on which nodes the tasks of all services would run.
pub(super) async fn forecast(context: &Context, plan: &DeploymentPlan) -> Result<Vec<DryRunResult>> {
    let names = plan.services.iter().map(|change| change.spec.name.clone()).collect();
    Ok(send(context, &DryRunRequest { names, ..request(plan) }).await?)
}

/// Returns `true` if the manager accepts a request, so that [`check`] would find nothing in it.
pub(super) async fn is_accepted(context: &Context, request: &DryRunRequest) -> bool {
    let is_empty = request.networks.is_empty() && request.services.is_empty();
    let is_in_limit = serde_json::to_vec(request).is_ok_and(|json| json.len() <= REQUEST_BYTES_MAX);
    is_empty || (is_in_limit && send(context, request).await.is_ok())
}

/// Returns an error with the location of each object that the manager would refuse.
pub(super) async fn check(context: &Context, plan: &DeploymentPlan) -> Result<()> {
    let mut request = request(plan);
    if serde_json::to_vec(&request)?.len() > REQUEST_BYTES_MAX {
        return Ok(());
    }
    let mut refusals = Vec::new();
    while let Some((index, reason)) = first_refusal(context, &request).await? {
        let (kind, name) = match index.checked_sub(request.networks.len()) {
            Some(index) => (ObjectKind::Service, request.services.remove(index).name),
            None => (ObjectKind::Network, request.networks.remove(index).name),
        };
        refusals.push(plan.stack.message(kind, &name, &format!("{} {name}: {reason}", kind.as_str())));
        // Without its network, a service would be refused for the wrong reason.
        if kind == ObjectKind::Network {
            request.services.clear();
        }
        if refusals.len() == REFUSALS_MAX {
            break;
        }
    }
    if refusals.is_empty() { Ok(()) } else { bail!(refusals.join("\n")) }
}

/// Returns the index of the first refused object, among the networks and then the services, and the reason. A manager
/// does not name the object, so that it is found by a binary search.
async fn first_refusal(context: &Context, request: &DryRunRequest) -> Result<Option<(usize, String)>> {
    let (mut accepted, mut refused) = (0, request.networks.len() + request.services.len());
    if refused == 0 {
        return Ok(None);
    }
    let Some(mut reason) = refusal(context, request, refused).await? else { return Ok(None) };
    // If even no object is refused, the daemon has no dry run, like dockerd.
    if refusal(context, request, 0).await?.is_some() {
        return Ok(None);
    }
    while refused - accepted > 1 {
        let middle = accepted.midpoint(refused);
        match refusal(context, request, middle).await? {
            Some(earlier_reason) => (refused, reason) = (middle, earlier_reason),
            None => accepted = middle,
        }
    }
    Ok(Some((accepted, reason)))
}

/// Returns the reason for which the first `count` objects of a request are refused.
async fn refusal(context: &Context, request: &DryRunRequest, count: usize) -> Result<Option<String>> {
    let mut part = request.clone();
    part.services.truncate(count.saturating_sub(part.networks.len()));
    part.networks.truncate(count);
    match send(context, &part).await {
        Ok(_) => Ok(None),
        Err(Error::ErrorResponse { message, .. }) => Ok(Some(message)),
        Err(error) => Err(error.into()),
    }
}

async fn send(context: &Context, request: &DryRunRequest) -> Result<Vec<DryRunResult>, Error> {
    context.engine.post(Route::new("/drover/forecast"), request).await
}

pub(super) fn request(plan: &DeploymentPlan) -> DryRunRequest {
    let is_written = |change: &&ServiceChange| change.is_written();
    let services = write_order::sorted(&plan.services).filter(is_written).map(|change| {
        // Secrets and configs that do not exist yet, and ports that are not free yet, would be refused.
        let mut spec = change.spec.clone();
        if let Some(container) = &mut spec.task_template.container_spec {
            container.secrets.retain(|secret| !secret.secret_id.is_empty());
            container.configs.retain(|config| !config.config_id.is_empty());
        }
        let ports = spec.endpoint_spec.iter_mut().flat_map(|endpoint| &mut endpoint.ports);
        for port in ports.filter(|port| change.transferred_ports.contains(port)) {
            port.published_port = 0;
            // The label may name the published port. Without the label, the port would be reported as opened.
            let name = label::PORT_HOST_IP.for_port(u16::try_from(port.target_port).unwrap_or_default());
            spec.labels.entry(name).and_modify(|addresses| *addresses = "127.0.0.1".to_owned());
        }
        spec
    });
    DryRunRequest {
        removed: plan.removed.iter().map(|service| service.id.clone()).collect(),
        networks: plan.networks.clone(),
        services: services.collect(),
        availability: BTreeMap::new(),
        removed_nodes: Vec::new(),
        names: Vec::new(),
        deployment: None,
    }
}
