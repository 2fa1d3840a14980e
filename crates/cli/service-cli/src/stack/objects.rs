//! The networks, secrets and configs of a deployment, which are written before its release.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use client::{Context, EngineClient, Error, Route};
use engine_json::{
    NetworkCreate, NetworkCreated, NetworkInspect, Secret, SecretCreated, SecretKind, Service, ServiceSpec,
};
use http::StatusCode;

use super::prepare::DeploymentPlan;
use super::stack_filter;
use super::state::StackState;
use super::versions::unused_versions;
use crate::revision;

/// The number of times that a deployment plans again because of simultaneous ones.
const RETRIES_MAX: usize = 10;

/// The ids of the secrets and configs that were created, by name.
pub(super) type CreatedIds = BTreeMap<(SecretKind, String), String>;

/// The objects that a stack has unless a simultaneous deployment has created or removed one.
pub(super) struct KnownObjects<'a> {
    stack: &'a str,
    ids: BTreeSet<String>,
    retries: usize,
}

impl<'a> KnownObjects<'a> {
    pub(super) fn new(stack: &'a str, state: &StackState) -> Self {
        let networks = state.networks.iter().map(|network| network.id.clone());
        let secrets = state.secrets.iter().chain(&state.configs).map(|secret| secret.id.clone());
        Self { stack, ids: networks.chain(secrets).collect(), retries: 0 }
    }

    /// Returns the present state, if a failure may be that of an outdated plan.
    pub(super) async fn state_for_retry(&mut self, context: &Context) -> Option<StackState> {
        let state = StackState::fetch(context, self.stack).await.ok()?;
        let present = Self::new(self.stack, &state);
        let has_changed = present.ids != self.ids;
        self.ids = present.ids;
        self.retries += 1;
        (has_changed && self.retries <= RETRIES_MAX).then_some(state)
    }
}

/// Creates a network, unless a simultaneous deployment has: its labels name the stack. Returns its id.
async fn create_network(engine: &EngineClient, network: &NetworkCreate) -> Result<String> {
    let created: Result<NetworkCreated, Error> = engine.post(Route::new("/networks/create"), network).await;
    let error = match created {
        Ok(created) => return Ok(created.id),
        Err(error) => error,
    };
    if matches!(error, Error::ErrorResponse { status: StatusCode::CONFLICT, .. }) {
        let route = Route::new(format!("/networks/{}", client::percent_encode_path(&network.name)));
        let existing = engine.get::<NetworkInspect>(route).await;
        if let Ok(it) = existing
            && it.labels == network.labels
            && it.internal == network.internal
        {
            return Ok(it.id);
        }
    }
    Err(error.into())
}

/// Writes the networks, secrets and configs.
pub(super) async fn write(
    context: &mut Context,
    plan: &DeploymentPlan,
    known: &mut KnownObjects<'_>,
) -> Result<CreatedIds> {
    let mut ids = CreatedIds::new();
    for network in &plan.networks {
        context.console.write_line(&format!("Creating network {}", network.name))?;
        known.ids.insert(create_network(&context.engine, network).await?);
    }
    for (kind, spec) in &plan.versions.to_create {
        context.console.write_line(&format!("Creating {kind} {}", spec.name))?;
        let created: SecretCreated =
            context.engine.post(Route::new(format!("/{kind}s/create")), spec).await?;
        known.ids.insert(created.id.clone());
        ids.insert((*kind, spec.name.clone()), created.id);
    }
    for (kind, secret) in &plan.versions.to_relabel {
        context.console.write_line(&format!("Updating {kind} {}", secret.spec.name))?;
        client::retry_on_conflict(async || relabel(&context.engine, *kind, secret).await).await?;
    }
    Ok(ids)
}

async fn relabel(engine: &EngineClient, kind: SecretKind, secret: &Secret) -> Result<()> {
    // The comparison of a secret's content has changed its version.
    let path = format!("/{kind}s/{}", secret.id);
    let current: Secret = engine.get(Route::new(path.clone())).await?;
    let route = Route::new(format!("{path}/update")).with("version", current.version.index.to_string());
    Ok(engine.post_raw(route, &secret.spec).await.map(drop)?)
}

/// Fills in the ids of secrets and configs that were just created.
pub(super) fn with_ids(spec: &ServiceSpec, ids: &CreatedIds) -> ServiceSpec {
    let mut spec = spec.clone();
    let container = spec.task_template.container_spec.get_or_insert_default();
    for secret in &mut container.secrets {
        if let Some(id) = ids.get(&(SecretKind::Secret, secret.secret_name.clone())) {
            secret.secret_id.clone_from(id);
        }
    }
    for config in &mut container.configs {
        if let Some(id) = ids.get(&(SecretKind::Config, config.config_name.clone())) {
            config.config_id.clone_from(id);
        }
    }
    spec
}

fn planned_and_current_specs(plan: &DeploymentPlan) -> Vec<&ServiceSpec> {
    let planned = plan.services.iter().map(|change| &change.spec);
    planned.chain(plan.current.services.iter().map(|service| &service.spec)).collect()
}

/// Returns `true` if [`remove_unused_versions`] has candidates.
pub(super) fn has_unused_versions(plan: &DeploymentPlan) -> bool {
    !unused_versions(&plan.current, &planned_and_current_specs(plan)).is_empty()
}

/// Removes versions of secrets and configs that no service uses, not even in a revision. A version that cannot be
/// removed now is removed by the next deployment.
pub(super) async fn remove_unused_versions(context: &Context, stack: &str, plan: &DeploymentPlan) {
    if !has_unused_versions(plan) {
        return;
    }
    let mut used_specs = planned_and_current_specs(plan);
    // Only the manager knows which spec has become the target of a rollback.
    let route = Route::new("/services").with_filters(&stack_filter(stack));
    let Ok(services) = context.engine.get::<Vec<Service>>(route).await else { return };
    used_specs.extend(services.iter().filter_map(|service| service.previous_spec.as_ref()));
    let Ok(revisions) = revision::recorded(context, stack).await else { return };
    used_specs.extend(revisions.iter().map(|revision| &revision.spec));
    for (kind, secret) in unused_versions(&plan.current, &used_specs) {
        let _ = context.engine.delete(Route::new(format!("/{kind}s/{}", secret.id))).await;
    }
}
