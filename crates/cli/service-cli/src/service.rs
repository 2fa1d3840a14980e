//! `service`: services of the cluster.

pub(crate) mod converge;
mod create;
mod exposure;
mod history;
pub(crate) mod image;
mod inspect;
pub mod logs;
pub(crate) mod ls;
pub(crate) mod mounted_image;
mod pretty;
mod ps;
mod rebalance;
mod restart;
mod rm;
mod rollback;
mod run;
mod scale;
pub(crate) mod schedule;
mod secret;
mod update;
pub(crate) mod verdict;
mod why;

use anyhow::Result;
use clap::Subcommand;
use client::{Context, Error, Route, credentials, percent_encode_path};
use engine_json::{Service, ServiceSpec, ServiceUpdated};

/// Commands that manage services.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a service
    Create(Box<create::Arguments>),
    /// List the routes and published ports of a service, with their restrictions
    Exposure(exposure::Arguments),
    /// List the revisions of a service
    History(history::Arguments),
    /// Display detailed information on services
    Inspect(inspect::Arguments),
    /// Fetch the logs of a service or a task
    Logs(logs::Arguments),
    /// List services
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// List the tasks of services
    Ps(ps::Arguments),
    /// Move surplus tasks to nodes that have fewer
    Rebalance(rebalance::Arguments),
    /// Replace the tasks of a service in a rolling update
    Restart(restart::Arguments),
    /// Remove services
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
    /// Revert the last update of a service, or restore a revision
    Rollback(rollback::Arguments),
    /// Run a command in a one-off task, or a scheduled job now
    Run(run::Arguments),
    /// Scale replicated services
    Scale(scale::Arguments),
    /// Update a service
    Update(Box<update::Arguments>),
    /// Explain why services do not reach their desired state, and how to fix it
    Why(why::Arguments),
}

impl Command {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Create(arguments) => create::run(context, *arguments).await,
            Self::Exposure(arguments) => exposure::run(context, arguments).await,
            Self::History(arguments) => history::run(context, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Logs(arguments) => logs::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Ps(arguments) => ps::run(context, arguments).await,
            Self::Rebalance(arguments) => rebalance::run(context, arguments).await,
            Self::Restart(arguments) => restart::run(context, arguments).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Rollback(arguments) => rollback::run(context, arguments).await,
            Self::Run(arguments) => run::run(context, arguments).await,
            Self::Scale(arguments) => scale::run(context, arguments).await,
            Self::Update(arguments) => update::run(context, *arguments).await,
            Self::Why(arguments) => why::run(context, arguments).await,
        }
    }
}

/// Flags that control waiting for convergence.
#[derive(Debug, Clone, clap::Args)]
struct ConvergeOptions {
    /// Do not wait until the service has converged
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
}

impl ConvergeOptions {
    fn is_detached(&self) -> bool {
        self.detach.unwrap_or(false)
    }
}

/// Flags that control the use of the image's registry.
#[derive(Debug, Clone, clap::Args)]
struct RegistryOptions {
    /// Do not query the registry for the image's digest and supported platforms
    #[arg(long)]
    no_resolve_image: bool,
    /// Send the registry credentials in ~/.docker/config.json to the cluster
    #[arg(long)]
    with_registry_auth: bool,
}

/// Returns the value of an environment variable that a flag names without a value.
fn environment_variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Fetches a service by name or id.
async fn fetch(context: &Context, name: &str) -> Result<Service, Error> {
    context
        .engine
        .get(Route::new(format!("/services/{}", percent_encode_path(name))).with("insertDefaults", "false"))
        .await
}

/// Fetches a service, or fails with `no such service`.
async fn fetch_existing(context: &Context, name: &str) -> Result<Service> {
    Ok(client::or_no_such(fetch(context, name).await, "service", name)?)
}

/// The kind of update that a spec is submitted for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UpdateKind<'a> {
    /// The spec is the new desired state.
    Change,
    /// Like `Change`, with credentials for the image's registry.
    ChangeWithAuth,
    /// The service returns to the spec before the last update, and accepts these risks.
    Rollback(&'a [engine_json::Risk]),
}

/// Submits a service's spec, and prints the daemon's warnings.
async fn submit_update(
    context: &mut Context,
    service: &Service,
    spec: &ServiceSpec,
    kind: UpdateKind<'_>,
) -> Result<()> {
    post_update(context, update_route(service, spec, kind), spec).await
}

fn update_route(service: &Service, spec: &ServiceSpec, kind: UpdateKind<'_>) -> Route {
    let route = Route::new(format!("/services/{}/update", service.id))
        .with("version", service.version.index.to_string());
    let route = match kind {
        UpdateKind::Change => route.with("registryAuthFrom", "spec"),
        UpdateKind::ChangeWithAuth => route.with_registry_auth(credentials::auth_header(spec.image())),
        UpdateKind::Rollback(accepted) => {
            let route = route.with("registryAuthFrom", "previous-spec").with("rollback", "previous");
            if accepted.is_empty() {
                route
            } else {
                route.with("acceptRisks", engine_json::Risk::join(accepted))
            }
        }
    };
    // Otherwise a manager of format 6 would replace the digest by the present one of its tag.
    let is_forced = spec.task_template.force_update != service.spec.task_template.force_update;
    if is_forced { route.with("resolveImage", "false") } else { route }
}

async fn post_update(context: &mut Context, route: Route, spec: &ServiceSpec) -> Result<()> {
    let response: ServiceUpdated = context.engine.post(route, spec).await?;
    response.warnings.iter().flatten().for_each(|warning| context.console.write_error_line(warning));
    Ok(())
}
