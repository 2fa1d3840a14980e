//! `upgrade`: replaces the binary of the cluster's nodes, one at a time.
//!
//! It keeps no state: the digests of the running binaries show what is left to do.

mod lock;
mod plan;
mod preflight;
mod requests;
mod rollout;
mod traefik_routes;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use clap::Args;
use client::{Context, EngineClient, Route, percent_encode};
use engine_json::extension::StagedBinary;
use engine_json::{Info, Node};
use format::{Listing, duration};
use futures_util::{StreamExt as _, stream};
use image_reference::Digest;
use serde_json::json;

use crate::swarm::active_format;
use lock::Lock;
use plan::{NodeState, Plan, Role};
pub use preflight::check_running_daemon;
use rollout::Rollout;

const CONCURRENT_UPLOADS: usize = 4;
const RISE_NOTICE: &str = "Once all nodes run this file, the active format rises, and none can go back. --hold-format prevents that.";

/// Arguments of `upgrade`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The new binary, or the former one to go back
    file: PathBuf,
    /// Only this node; repeatable
    #[arg(long = "node", value_name = "NODE", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Leave this node out; repeatable
    #[arg(long = "exclude", value_name = "NODE", value_delimiter = ',')]
    excluded: Vec<String>,
    /// Check the cluster, and the file on each node, but replace nothing
    #[arg(long)]
    dry_run: bool,
    /// Print only the nodes of a dry run, each with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE", requires = "dry_run")]
    format: Option<String>,
    /// How long to wait for each node
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Pause between nodes
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse_unsigned)]
    delay: Duration,
    /// Restart a manager even if the others are no majority, as with one or two managers
    #[arg(long)]
    allow_quorum_loss: bool,
    /// Replace a binary that belongs to a Debian package
    #[arg(long)]
    overwrite_package: bool,
    /// Keep the active format from rising, so that the nodes can go back
    #[arg(long)]
    hold_format: bool,
}

fn parse_timeout(text: &str) -> Result<Duration> {
    Some(duration::parse_unsigned(text)?)
        .filter(|timeout| timeout.as_secs() > 0)
        .context("it must be at least 1s")
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let file = arguments.file.display();
    // It is read once, since it may be one of the files that the upgrade replaces.
    let content =
        Bytes::from(tokio::fs::read(&arguments.file).await.with_context(|| format!("read {file}"))?);
    let plan = create_plan(&context.engine, &arguments, Digest::of(&content)).await?;
    let engine = context.engine.clone();
    if is_own_binary(&content).await {
        preflight::check_cluster(&engine).await.map_err(|error| refusal(format!("{error:#}")))?;
    }
    let lock = Lock::take(&engine).await.map_err(|error| refusal(requests::reason(error)))?;
    if let Some(result) = lock.hold(&engine, upgrade(context, &arguments, plan, &lock, content)).await? {
        // The format rises only after the release of the lock.
        active_format::print(context).await?;
        context.console.write_line(&result)?;
    }
    Ok(())
}

/// Returns the last line of the output, unless this is a dry run.
async fn upgrade(
    context: &mut Context,
    arguments: &Arguments,
    plan: Plan,
    lock: &Lock,
    content: Bytes,
) -> Result<Option<String>> {
    let file = arguments.file.display();
    let nodes = requests::node_states(&context.engine, |node| plan.selected.contains(&node.id)).await?;
    let mut order = plan.order(&nodes);
    let report = |context: &mut Context, line: &str| match arguments.format {
        Some(_) => Ok(()),
        None => context.console.write_line(line),
    };
    report(context, &format!("{file} is {}", plan.digest))?;
    context.console.write(&listing(&plan, &order).render(arguments.format.as_deref())?)?;
    plan.check(&nodes).map_err(refusal)?;
    order.retain(|state| plan.is_outdated(state));
    if order.is_empty() {
        hold_format(context, arguments).await?;
        let result = "All selected nodes run this binary already.";
        return Ok(if arguments.dry_run {
            report(context, result).map(|()| None)?
        } else {
            Some(result.into())
        });
    }
    if !arguments.hold_format && raises_format(&context.engine, &content).await {
        report(context, RISE_NOTICE)?;
    }
    report(context, &format!("Checking the file on {}", names(&order)))?;
    let staged = async {
        let binary = stage(&context.engine, lock, &plan, &order, content).await?;
        hold_format(context, arguments).await.map(|()| binary)
    };
    let staged = staged.await;
    if staged.is_err() || arguments.dry_run {
        requests::discard(&context.engine, lock, &order, &plan.digest).await;
    }
    let version = &staged?.version;
    let rollout = Rollout { plan: &plan, lock, timeout: arguments.timeout };
    if arguments.dry_run {
        report(context, &format!("Drover {version} runs there. Nothing was changed."))?;
        return Ok(None);
    }
    for (index, target) in order.iter().enumerate() {
        if index > 0 {
            tokio::time::sleep(arguments.delay).await;
        }
        if let Err(error) = rollout.upgrade(context, target).await {
            requests::discard(&context.engine, lock, &order[index..], &plan.digest).await;
            bail!(
                "{error}\nUpgraded: {}. Remaining: {}.\nThe same command continues; with the former file, it rolls back.",
                names(&order[..index]),
                names(&order[index + 1..])
            );
        }
    }
    Ok(Some(format!("Upgraded to Drover {version}: {}", names(&order))))
}

async fn hold_format(context: &Context, arguments: &Arguments) -> Result<()> {
    if !arguments.hold_format || arguments.dry_run {
        return Ok(());
    }
    active_format::hold(context).await.map_err(|error| refusal(format!("hold the active format: {error}")))
}

async fn raises_format(engine: &EngineClient, content: &[u8]) -> bool {
    engine.get(Route::new("/swarm")).await.is_ok_and(|swarm| active_format::would_rise(&swarm))
        && is_own_binary(content).await
}

/// Returns `true` if the file is this program, the only one whose format version the client knows.
async fn is_own_binary(content: &[u8]) -> bool {
    let Ok(path) = std::env::current_exe() else { return false };
    tokio::fs::read(path).await.is_ok_and(|own| own == content)
}

async fn create_plan(engine: &EngineClient, arguments: &Arguments, digest: Digest) -> Result<Plan> {
    let nodes: Vec<Node> = engine.get(Route::new("/nodes")).await?;
    requests::running_binary(engine, "self").await?;
    let id_of = async |name: &str| {
        engine.get::<Node>(Route::new(format!("/nodes/{}", percent_encode(name)))).await.map(|node| node.id)
    };
    let mut selected = if arguments.nodes.is_empty() { plan::current_nodes(&nodes) } else { [].into() };
    for name in &arguments.nodes {
        selected.insert(id_of(name).await?);
    }
    for name in &arguments.excluded {
        selected.remove(&id_of(name).await?);
    }
    if selected.is_empty() {
        bail!("no node is selected");
    }
    Ok(Plan {
        digest: digest.to_string(),
        selected,
        serving: engine.get::<Info>(Route::new("/info")).await?.swarm.node_id,
        allows_quorum_loss: arguments.allow_quorum_loss,
        overwrites_package: arguments.overwrite_package,
    })
}

/// Sends the binary to all nodes, which check it.
async fn stage(
    engine: &EngineClient,
    lock: &Lock,
    plan: &Plan,
    nodes: &[&NodeState],
    content: Bytes,
) -> Result<StagedBinary> {
    let uploads = stream::iter(nodes)
        .map(|state| requests::stage(engine, lock, &state.node.id, &plan.digest, content.clone()));
    let results: Vec<_> = uploads.buffered(CONCURRENT_UPLOADS).collect().await;
    let failures =
        nodes.iter().zip(&results).filter_map(|(state, result)| Some((state.name(), result.clone().err()?)));
    let failures = plan::group_by_reason(failures);
    let binary = results.into_iter().flatten().next().filter(|_| failures.is_empty());
    binary.ok_or_else(|| refusal(failures.join("\n")))
}

fn refusal(obstacles: String) -> anyhow::Error {
    anyhow!("{obstacles}\nThe upgrade was not started.")
}

fn names(nodes: &[&NodeState]) -> String {
    let names: Vec<&str> = nodes.iter().map(|state| state.name()).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn listing(plan: &Plan, nodes: &[&NodeState]) -> Listing {
    let row = |state: &&NodeState| {
        let role = match state.role() {
            Role::Worker => "worker",
            Role::Follower => "manager",
            Role::Leader => "leader",
        };
        let digest = state.running().and_then(|binary| binary.digest.parse::<Digest>().ok());
        let action = match digest {
            Some(_) if plan.is_outdated(state) => "upgrade",
            Some(_) => "skip",
            None => "",
        };
        let digest = digest.map_or_else(|| "unknown".to_owned(), |digest| digest.short());
        json!({"ID": state.node.id, "Node": state.name(), "Role": role, "Binary": digest, "Action": action})
    };
    Listing {
        columns: &[("Node", "NODE"), ("Role", "ROLE"), ("Binary", "BINARY"), ("Action", "ACTION")],
        extra: &[("ID", "ID")],
        rows: nodes.iter().map(row).collect(),
    }
}
