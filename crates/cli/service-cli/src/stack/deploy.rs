//! `stack deploy`

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, EngineClient, Error, Route, credentials};
use engine_json::{
    DEPLOYMENT_HEADER, NetworkCreate, NetworkCreated, NetworkInspect, Secret, SecretCreated, SecretKind,
    Service, ServiceCreated, ServiceSpec, ServiceUpdated,
};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::StatusCode;

use super::prepare::{DeployOptions, DeploymentPlan, ServiceChange};
use super::prune::{self, WaitPolicy};
use super::versions::unused_versions;
use super::{migrations, port_transfer, stack_filter, wait};
use crate::revision;
use crate::risk::RiskReport;
use crate::service::converge::until_interrupted;
use crate::service::image::image_of;

/// The number of services written concurrently, so that the cluster's log batches them.
const CONCURRENT_WRITES: usize = 64;
/// The size up to which a batch with new services is written in order. Nodes are chosen in the order of creation, which
/// is then that of the plan.
const ORDERED_WRITES_MAX: usize = 32;

/// Arguments of `stack deploy`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    pub(super) options: DeployOptions,
    /// Do not wait until the services have converged; by default, the command waits if its output is a terminal
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    /// Send the registry credentials in ~/.docker/config.json to the cluster
    #[arg(long)]
    with_registry_auth: bool,
    /// Deploy only if the stack is unchanged since `stack plan` printed this index
    #[arg(long, value_name = "INDEX")]
    check_index: Option<String>,
}

/// What the writes of one deployment share.
struct Writer {
    /// The id by which managers combine them into one revision of the stack.
    deployment: String,
    /// The ids of the secrets and configs that were created.
    ids: BTreeMap<(SecretKind, String), String>,
    has_auth: bool,
}

impl Writer {
    fn route(&self, path: impl Into<String>) -> Route {
        Route::new(path).with_header(DEPLOYMENT_HEADER, self.deployment.clone())
    }
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let plan = arguments.options.plan(context, arguments.quiet).await?;
    if arguments.check_index.as_ref().is_some_and(|index| *index != plan.fingerprint) {
        bail!(
            "stack {} has changed since it was planned: look at `stack plan` again",
            arguments.options.stack
        );
    }
    let result = deploy(context, &arguments, &plan).await;
    plan.risks.warn(context);
    result
}

async fn deploy(context: &mut Context, arguments: &Arguments, plan: &DeploymentPlan) -> Result<()> {
    plan.files.upload(context).await?;
    let mut writer = Writer {
        deployment: format!("{:016x}", RandomState::new().hash_one(&arguments.options.stack)),
        ids: BTreeMap::new(),
        has_auth: arguments.with_registry_auth,
    };
    let stack = &arguments.options.stack;
    let first = match arguments.detach {
        Some(true) => Vec::new(),
        Some(false) | None => migrations::before_pruning(context, plan).await?,
    };
    let (removed_first, removed_later): (Vec<_>, Vec<_>) =
        plan.removed.iter().partition(|service| first.is_empty() || migrations::runs_once(&service.spec));
    remove_services(context, &removed_first, &writer).await?;
    write_objects(context, plan, &mut writer).await?;
    let is_first = |change: &ServiceChange| first.iter().any(|it| it.spec.name == change.spec.name);
    if !first.is_empty() {
        let changed = write_batches(context, stack, plan, &writer, is_first).await?;
        context
            .console
            .write_line("Waiting for jobs before services are removed and the others are updated")?;
        wait::until_deployed(context, stack, &first, &changed, arguments.quiet).await?;
        remove_services(context, &removed_later, &writer).await?;
    }
    let changed = write_batches(context, stack, plan, &writer, |change| !is_first(change)).await?;
    remove_unused_versions(context, stack, plan).await;
    if arguments.detach.unwrap_or(!context.console.is_terminal()) {
        if arguments.detach.is_none() {
            wait::warn_of_pending_updates(context, stack, &plan.services).await;
        }
        return prune::remove(context, stack, &plan.orphans, WaitPolicy::Never).await;
    }
    let others: Vec<_> = plan.services.iter().filter(|change| !is_first(change)).collect();
    let status_command = format!("drover stack ps {stack}");
    until_interrupted(context, &status_command, tokio::signal::ctrl_c(), async |context| {
        wait::until_deployed(context, stack, &others, &changed, arguments.quiet).await?;
        prune::remove(context, stack, &plan.orphans, WaitPolicy::UntilTasksStop).await
    })
    .await
}

async fn remove_services(context: &mut Context, services: &[&Service], writer: &Writer) -> Result<()> {
    for service in services {
        context.console.write_line(&format!("Removing service {}", service.spec.name))?;
        context.engine.delete(writer.route(format!("/services/{}", service.id))).await?;
    }
    Ok(())
}

/// Creates a network, unless a simultaneous deployment has: its labels name the stack.
async fn create_network(engine: &EngineClient, network: &NetworkCreate) -> Result<()> {
    let created: Result<NetworkCreated, Error> = engine.post(Route::new("/networks/create"), network).await;
    let Err(error) = created else { return Ok(()) };
    if matches!(error, Error::ErrorResponse { status: StatusCode::CONFLICT, .. }) {
        let route = Route::new(format!("/networks/{}", client::percent_encode_path(&network.name)));
        let existing = engine.get::<NetworkInspect>(route).await;
        if existing.is_ok_and(|it| it.labels == network.labels && it.internal == network.internal) {
            return Ok(());
        }
    }
    Err(error.into())
}

/// Writes the networks, secrets and configs.
async fn write_objects(context: &mut Context, plan: &DeploymentPlan, writer: &mut Writer) -> Result<()> {
    for network in &plan.networks {
        context.console.write_line(&format!("Creating network {}", network.name))?;
        create_network(&context.engine, network).await?;
    }
    for (kind, spec) in &plan.versions.to_create {
        context.console.write_line(&format!("Creating {kind} {}", spec.name))?;
        let created: SecretCreated =
            context.engine.post(Route::new(format!("/{kind}s/create")), spec).await?;
        writer.ids.insert((*kind, spec.name.clone()), created.id);
    }
    for (kind, secret) in &plan.versions.to_relabel {
        context.console.write_line(&format!("Updating {kind} {}", secret.spec.name))?;
        client::retry_on_conflict(async || relabel(&context.engine, *kind, secret).await).await?;
    }
    Ok(())
}

/// Writes the selected services in their order, and returns the names of those that changed.
async fn write_batches(
    context: &mut Context,
    stack: &str,
    plan: &DeploymentPlan,
    writer: &Writer,
    is_selected: impl Fn(&ServiceChange) -> bool,
) -> Result<Vec<String>> {
    let mut changed = Vec::new();
    for mut batch in plan.write_batches() {
        batch.retain(|change| is_selected(change));
        if batch.iter().any(|change| !change.transferred_ports.is_empty()) {
            port_transfer::wait(context, stack, &batch).await?;
        }
        changed.extend(write_services(context, &batch, writer, &plan.risks).await?);
        let names: Vec<&str> = batch.iter().map(|change| change.spec.name.as_str()).collect();
        plan.risks.record(context, &names).await;
    }
    Ok(changed)
}

async fn relabel(engine: &EngineClient, kind: SecretKind, secret: &Secret) -> Result<()> {
    // The comparison of a secret's content has changed its version.
    let path = format!("/{kind}s/{}", secret.id);
    let current: Secret = engine.get(Route::new(path.clone())).await?;
    let route = Route::new(format!("{path}/update")).with("version", current.version.index.to_string());
    Ok(engine.post_raw(route, &secret.spec).await.map(drop)?)
}

/// Creates and updates services concurrently, and returns the names of those that changed.
async fn write_services(
    context: &mut Context,
    changes: &[&ServiceChange],
    writer: &Writer,
    risks: &RiskReport,
) -> Result<Vec<String>> {
    let engine = context.engine.clone();
    let writes = changes.iter().map(|change| write_service(&engine, change, writer));
    let is_ordered =
        changes.len() <= ORDERED_WRITES_MAX && changes.iter().any(|change| change.current.is_none());
    let mut results =
        futures_util::stream::iter(writes).buffered(if is_ordered { 1 } else { CONCURRENT_WRITES });
    let mut changed = Vec::new();
    while let Some(WriteResult { name, line, warnings }) = results.try_next().await? {
        context.console.write_line(&line)?;
        warnings
            .iter()
            .filter(|it| !risks.covers(it))
            .for_each(|warning| context.console.write_error_line(warning));
        changed.extend(name);
    }
    Ok(changed)
}

/// Returns the daemon's warnings except those about labels, which were printed with their places in the files.
fn unreported(warnings: Option<Vec<String>>, spec: &ServiceSpec) -> Vec<String> {
    let reported = spec.label_warnings();
    warnings.into_iter().flatten().filter(|warning| !reported.contains(warning)).collect()
}

/// The result of writing a service.
struct WriteResult {
    /// The service's name, if it changed.
    name: Option<String>,
    line: String,
    warnings: Vec<String>,
}

async fn write_service(
    engine: &EngineClient,
    change: &ServiceChange,
    writer: &Writer,
) -> Result<WriteResult> {
    let authorized = |route: Route, spec: &ServiceSpec| {
        if writer.has_auth {
            route.with_registry_auth(credentials::auth_header(image_of(spec)))
        } else {
            route
        }
    };
    let failed = |name: &str, verb: &str, error: Error| {
        let is_concurrent = client::is_conflict(&error)
            || matches!(error, Error::ErrorResponse { status: StatusCode::CONFLICT, .. });
        let advice =
            if is_concurrent { "; if another command has just written it, deploy again" } else { "" };
        anyhow::anyhow!("failed to {verb} service {name}: {error}{advice}")
    };
    let spec = with_ids(&change.spec, &writer.ids);
    let name = spec.name.clone();
    let Some(current) = &change.current else {
        let route = authorized(writer.route("/services/create"), &spec);
        let created: Result<ServiceCreated, Error> = engine.post(route, &spec).await;
        let warnings = created.map_err(|error| failed(&name, "create", error))?.warnings;
        let line = format!("Creating service {name}");
        return Ok(WriteResult { name: Some(name), line, warnings: unreported(warnings, &spec) });
    };
    let renew =
        async || renew_credentials(engine, current).await.map_err(|error| failed(&name, "update", error));
    if !change.is_written() && (!writer.has_auth || renew().await?) {
        let line = format!("Keeping service {name} (id: {})", current.id);
        return Ok(WriteResult { name: None, line, warnings: Vec::new() });
    }
    let route = writer
        .route(format!("/services/{}/update", current.id))
        .with("version", current.version.index.to_string())
        .with("registryAuthFrom", "spec");
    let updated: Result<ServiceUpdated, Error> = engine.post(authorized(route, &spec), &spec).await;
    let warnings = updated.map_err(|error| failed(&name, "update", error))?.warnings;
    let line = format!("Updating service {name} (id: {})", current.id);
    Ok(WriteResult { name: Some(name), line, warnings: unreported(warnings, &spec) })
}

/// Renews the credentials of an unchanged service. Returns `false` if the daemon needs an update for that, which runs a
/// job again and replaces the previous spec.
async fn renew_credentials(engine: &EngineClient, service: &Service) -> Result<bool, Error> {
    let route = Route::new(format!("/drover/services/{}/registry-auth", service.id));
    match engine.post_empty(route.with_registry_auth(credentials::auth_header(image_of(&service.spec)))).await
    {
        Err(Error::ErrorResponse { status: StatusCode::NOT_FOUND | StatusCode::FORBIDDEN, .. }) => Ok(false),
        result => result.map(|_| true),
    }
}

/// Fills in the ids of secrets and configs that were just created.
fn with_ids(spec: &ServiceSpec, ids: &BTreeMap<(SecretKind, String), String>) -> ServiceSpec {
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

/// Removes versions of secrets and configs that no service uses, not even in a revision. A version that cannot be
/// removed now is removed by the next deployment.
async fn remove_unused_versions(context: &Context, stack: &str, plan: &DeploymentPlan) {
    let planned = plan.services.iter().map(|change| &change.spec);
    let mut used_specs: Vec<_> =
        planned.chain(plan.current.services.iter().map(|service| &service.spec)).collect();
    if unused_versions(&plan.current, &used_specs).into_iter().next().is_none() {
        return;
    }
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
