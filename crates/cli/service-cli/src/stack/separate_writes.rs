//! A deployment as separate writes, whose order and outcome the client determines. It serves earlier daemons, the
//! active format 4, and stacks that are too large for a release.

pub(super) mod migrations;
mod ports;
mod wait;

use std::hash::{BuildHasher, RandomState};

use anyhow::Result;
use client::{Context, EngineClient, Error, Route, credentials};
use engine_json::{DEPLOYMENT_HEADER, Service, ServiceCreated, ServiceSpec, ServiceUpdated};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::StatusCode;

use super::deploy::{Arguments, unreported};
use super::objects::{CreatedIds, remove_unused_versions, with_ids};
use super::prepare::{DeploymentPlan, ServiceChange};
use super::progress::warn_of_pending_updates;
use super::prune::{self, WaitPolicy};
use crate::risk::RiskReport;
use crate::service::converge::until_interrupted;
use crate::service::image::image_of;
pub(super) use wait::until_rolled_back;

/// The number of services written concurrently, so that the cluster's log batches them.
const CONCURRENT_WRITES: usize = 64;
/// The size up to which a batch with new services is written in order. Nodes are chosen in the order of creation, which
/// is then that of the plan.
const ORDERED_WRITES_MAX: usize = 32;

/// What the writes of one deployment share.
struct Writer {
    /// The id by which managers combine them into one revision of the stack.
    deployment: String,
    ids: CreatedIds,
    has_auth: bool,
}

impl Writer {
    fn route(&self, path: impl Into<String>) -> Route {
        Route::new(path).with_header(DEPLOYMENT_HEADER, self.deployment.clone())
    }
}

/// Writes the services of a plan whose other objects exist.
pub(super) async fn deploy(
    context: &mut Context,
    arguments: &Arguments,
    plan: &DeploymentPlan,
    ids: CreatedIds,
) -> Result<()> {
    let writer = Writer {
        deployment: format!("{:016x}", RandomState::new().hash_one(&arguments.options.stack)),
        ids,
        has_auth: arguments.with_registry_auth,
    };
    let stack = &arguments.options.stack;
    let first = match arguments.detach {
        Some(true) => Vec::new(),
        Some(false) | None => migrations::before_pruning(context, plan).await?,
    };
    let (removed_first, removed_later): (Vec<_>, Vec<_>) =
        plan.removed.iter().partition(|service| first.is_empty() || migrations::runs_once(&service.spec));
    remove_services(context, &removed_first, &writer, &plan.risks).await?;
    let is_first = |change: &ServiceChange| first.iter().any(|it| it.spec.name == change.spec.name);
    if !first.is_empty() {
        let changed = write_batches(context, stack, plan, &writer, is_first).await?;
        context
            .console
            .write_line("Waiting for jobs before services are removed and the others are updated")?;
        wait::until_deployed(context, stack, &first, &changed, arguments.quiet).await?;
        remove_services(context, &removed_later, &writer, &plan.risks).await?;
    }
    let changed = write_batches(context, stack, plan, &writer, |change| !is_first(change)).await?;
    remove_unused_versions(context, stack, plan).await;
    if arguments.detach.unwrap_or(!context.console.is_terminal()) {
        if arguments.detach.is_none() {
            warn_of_pending_updates(context, stack, &plan.services).await;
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

async fn remove_services(
    context: &mut Context,
    services: &[&Service],
    writer: &Writer,
    risks: &RiskReport,
) -> Result<()> {
    for service in services {
        context.console.write_line(&format!("Removing service {}", service.spec.name))?;
        let route = writer.route(format!("/services/{}", service.id));
        context.engine.delete(risks.removal_route(route)).await?;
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
            ports::wait(context, stack, &batch).await?;
        }
        changed.extend(write_services(context, &batch, writer, &plan.risks).await?);
        let names: Vec<&str> = batch.iter().map(|change| change.spec.name.as_str()).collect();
        plan.risks.record(context, &names).await;
    }
    Ok(changed)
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
