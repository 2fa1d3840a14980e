//! `swarm import plan`: shows what an import would do.

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Error, Route};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use swarm_import::swarm_state::State;
use swarm_import::view::View;
use swarm_import::{Cluster, Finding, Level, Options, Plan};

use crate::source::{Source, SourceArguments};
use crate::{node, validation};

/// The number of nodes that are asked at once.
const CONCURRENT_NODES: usize = 16;

#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    source: SourceArguments,
    /// Also import completed jobs, which runs them again
    #[arg(long)]
    completed_jobs: bool,
    /// Format the output with a Go template or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments.source).await?;
    let state = source.read().await?;
    let mut plan = load(context, &state, Options { completed_jobs: arguments.completed_jobs }).await?;
    validation::check(context, &mut plan, None).await?;
    for change in state.unconfirmed.iter().filter(|_| source.docker.is_none()) {
        let message = format!("this change is included, although Swarm may not have committed it: {change}");
        plan.findings.push(Finding { level: Level::Warning, object: "log".into(), message });
    }
    let output = match &arguments.format {
        Some(template) => format::object(&plan.to_json(), template)?,
        None => plan.to_text(),
    };
    Ok(context.console.write_line(output.trim_end())?)
}

/// Compares the state of the swarm with the cluster, without a dry run.
pub(crate) async fn load(context: &Context, state: &State, options: Options) -> Result<Plan> {
    let engine = &context.engine;
    let settings = match engine.get(Route::new("/swarm")).await {
        // The message of the API advises `docker swarm init`, which would reach dockerd.
        Err(Error::ErrorResponse { message, .. }) if message.contains("docker swarm init") => {
            bail!("this host is in no cluster of Drover: run `drover swarm init` or `drover swarm join`")
        }
        response => response?,
    };
    let mut cluster = Cluster { settings, ..Cluster::default() };
    for (path, list) in [
        ("/nodes", &mut cluster.nodes),
        ("/networks", &mut cluster.networks),
        ("/secrets", &mut cluster.secrets),
        ("/configs", &mut cluster.configs),
        ("/services", &mut cluster.services),
    ] {
        *list = engine.get::<Vec<Value>>(Route::new(path).with_flag("status", path == "/services")).await?;
    }
    let mut requests = Vec::new();
    for node in cluster.nodes.iter().map(View::object_view).filter(|node| node.status().state() == "ready") {
        let id = node.id().to_owned();
        requests.push(async move { (node::dockerd(engine, &id, true).await, id) });
    }
    let mut responses = stream::iter(requests).buffer_unordered(CONCURRENT_NODES);
    while let Some((response, id)) = responses.next().await {
        match response {
            Ok(dockerd) => drop(cluster.dockerds.insert(id, dockerd)),
            // The plan names the nodes without a dockerd that answers.
            Err(Error::ErrorResponse { status, .. }) if matches!(status.as_u16(), 404 | 503) => {}
            Err(error) => bail!("inspect dockerd on node {id}: {error}"),
        }
    }
    Ok(swarm_import::plan(state, &cluster, options))
}
