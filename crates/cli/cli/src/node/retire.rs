//! `node retire`
//!
//! The steps follow from the state of the node, whose removal is the last one. A repetition thus continues an
//! interrupted command.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use client::{Context, EngineClient, Route, percent_encode_path};
use container_cli::volume_binding;
use engine_json::{Info, Node, RetirementPlan, VolumeMove, VolumeTakeover};
use provision_cli::retirement::{self, FirewallStep, Logins};
use tokio::time::{Instant, sleep};

use super::{context_addresses, drain, known_managers, resolve, update};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time for an election, or for a node to open a session with another manager.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);
const UNCHANGED: &str = "Nothing was changed.";

/// Arguments of `node retire`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The node's name or id
    node: String,
    #[command(flatten)]
    drain: drain::Options,
    /// Show the plan, without applying it
    #[arg(long)]
    dry_run: bool,
    /// Continue although services lose replicas, or data or a DNS record stays with the host
    #[arg(short, long)]
    force: bool,
    #[command(flatten)]
    logins: Logins,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,
}

enum Step {
    Takeover(VolumeTakeover),
    Move(VolumeMove),
    Drain,
    Demote,
    Leave,
    Firewall(Box<FirewallStep>),
    Remove,
}

/// Returns the remaining steps. The firewalls close after the node has left, since it needs its connections until then.
fn steps(node: &Node, moves: Vec<VolumeMove>, firewalls: Vec<FirewallStep>) -> Vec<Step> {
    let mut steps: Vec<Step> = moves.into_iter().map(Step::Move).collect();
    steps.extend((!is_down(node)).then_some(Step::Drain));
    steps.extend(is_manager(node).then_some(Step::Demote));
    steps.extend((!is_down(node)).then_some(Step::Leave));
    steps.extend(firewalls.into_iter().map(|step| Step::Firewall(Box::new(step))));
    steps.push(Step::Remove);
    steps
}

fn is_down(node: &Node) -> bool {
    node.status.state == "down"
}

fn is_manager(node: &Node) -> bool {
    node.spec.role == "manager" || node.manager_status.is_some()
}

impl Step {
    fn describe(&self, name: &str) -> String {
        match self {
            Self::Takeover(VolumeTakeover { standby, .. }) => format!("{name}: switch to {standby}"),
            Self::Move(VolumeMove { volume, other_volumes, node, .. }) => {
                let others: String = other_volumes.iter().map(|other| format!(", {other}")).collect();
                format!("{name}: move volume {volume}{others} to {node}")
            }
            Self::Drain => format!("{name}: drain"),
            Self::Demote => format!("{name}: demote to a worker"),
            Self::Leave => format!("{name}: leave the cluster"),
            Self::Firewall(step) => step.to_string(),
            Self::Remove => format!("{name}: remove the node"),
        }
    }
}

/// A run of the command.
struct Retirement {
    arguments: Arguments,
    node: Node,
    /// The address of the node in the context in use.
    context_address: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let node = find_node(context, &arguments.node).await?;
    let context_address = context_addresses::find(context, &node.id).await;
    let mut retirement = Retirement { arguments, node, context_address };
    let steps = retirement.plan(context).await?;
    if retirement.arguments.dry_run {
        return Ok(());
    }
    if !retirement.arguments.yes {
        provision_cli::confirm(&mut context.console).await?;
    }
    let (name, total) = (retirement.arguments.node.clone(), steps.len());
    for (number, step) in (1..).zip(steps) {
        context.console.write_line(&format!("[{number}/{total}] {}", step.describe(&name)))?;
        let result = retirement.apply(context, step).await;
        result.map_err(|error| anyhow!("{error:#}\nRepeat the command to continue."))?;
    }
    Ok(context.console.write_line(&format!("Node {name} is retired."))?)
}

/// Refuses a name that a lost host shares with its successor. Other commands would choose the successor.
async fn find_node(context: &Context, name: &str) -> Result<Node> {
    let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
    let namesakes = nodes.iter().filter(|node| node.description.hostname == name);
    let ids: Vec<String> = namesakes.map(|node| format!("{} ({})", node.id, node.status.state)).collect();
    ensure!(ids.len() < 2, "several nodes have the name {name}; choose one by its id: {}", ids.join(", "));
    Ok(read_node(&context.engine, &resolve(context, name).await?).await?)
}

async fn read_node(engine: &EngineClient, name: &str) -> Result<Node, client::Error> {
    engine.get(Route::new(format!("/nodes/{}", percent_encode_path(name)))).await
}

impl Retirement {
    fn route(&self, operation: &str) -> Route {
        Route::new(format!("/drover/nodes/{}/{operation}", self.node.id))
    }

    /// Shows the plan, and returns its steps.
    async fn plan(&mut self, context: &mut Context) -> Result<Vec<Step>> {
        let plan = self.final_plan(context).await.map_err(|error| anyhow!("{error:#}\n{UNCHANGED}"))?;
        let RetirementPlan { moves, takeovers, changes, losses, mut warnings, waiting: _ } = plan;
        if is_manager(&self.node) {
            warnings.extend(
                known_managers::warnings(context, &self.node, self.context_address.as_deref()).await?,
            );
        }
        let managers = context.engine.host().managers();
        self.use_other_manager(context).await?;
        let (firewalls, warning) =
            retirement::plan_firewalls(context, &self.arguments.logins, &managers, &self.node.id).await?;
        warnings.extend(warning);
        if is_down(&self.node) {
            warnings
                .push("the node is down; if its host returns, run `drover swarm leave --force` there".into());
        }
        let takeovers = takeovers.into_iter().map(Step::Takeover);
        let steps = Vec::from_iter(takeovers.chain(steps(&self.node, moves, firewalls)));
        context.console.write_line("Plan:")?;
        for step in &steps {
            context.console.write_line(&format!("  {}", step.describe(&self.arguments.node)))?;
            if matches!(step, Step::Drain) {
                changes.iter().try_for_each(|change| context.console.write_line(&format!("    {change}")))?;
            }
        }
        context
            .console
            .write_line("First take the host out of the DNS records that you maintain yourself.")?;
        for warning in losses.iter().chain(&warnings) {
            context.console.write_error_line(&format!("warning: {warning}"));
        }
        Ok(steps)
    }

    /// Returns the plan of the managers once nothing is in progress. It has losses only with `--force`.
    async fn final_plan(&mut self, context: &mut Context) -> Result<RetirementPlan> {
        let (mut printed, started) = (Vec::new(), Instant::now());
        let route = self.route("retirement").with_flag("immediate", self.arguments.drain.immediate);
        loop {
            let plan: RetirementPlan = match retry(async || context.engine.get(route.clone()).await).await {
                Err(error) if error.is_not_found() => {
                    bail!("the managers lack this command: upgrade them")
                }
                plan => plan?,
            };
            for reason in plan.waiting.iter().filter(|reason| !printed.contains(*reason)) {
                context.console.write_line(&format!("waiting for {reason}"))?;
            }
            if plan.waiting.is_empty() || self.arguments.dry_run {
                self.node = retry(async || read_node(&context.engine, &self.node.id).await).await?;
                return self.check_losses(&plan.losses).map(|()| plan);
            }
            ensure!(
                started.elapsed() < self.arguments.drain.time_limit(),
                "timed out while waiting for {}",
                plan.waiting.join(", ")
            );
            printed = plan.waiting;
            sleep(POLL_INTERVAL).await;
        }
    }

    fn check_losses(&self, losses: &[String]) -> Result<()> {
        let remedy = if is_down(&self.node) {
            "The node is down. Start its host, or add it again with `drover node add` if it has left. If it is lost, \
             restore each volume with `drover volume restore NAME`."
        } else {
            "Add a node, or change the constraints of these services. For a host directory, scale its services to 0, \
             copy it yourself, and choose the copy with `drover volume bind`."
        };
        ensure!(
            losses.is_empty() || self.arguments.force,
            "node {} cannot be retired without a loss:\n  {}\n{remedy} --force accepts the loss.",
            self.arguments.node,
            losses.join("\n  ")
        );
        Ok(())
    }

    /// Connects to a manager that stays: one of the context, or else one that is reached in the same way.
    async fn use_other_manager(&self, context: &mut Context) -> Result<()> {
        let info: Info = context.engine.get(Route::new("/info")).await?;
        if info.swarm.node_id != self.node.id {
            return Ok(());
        }
        let mut others: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
        others.retain(|node| node.id != self.node.id && node.spec.role == "manager" && !is_down(node));
        let host = context.engine.host().clone();
        let derived = others.iter().filter_map(|node| host.at(node.status.addr.parse().ok()?));
        for candidate in host.managers().into_iter().chain(derived) {
            let swarm = client::identify(candidate.current()).await;
            if swarm.is_ok_and(|swarm| others.iter().any(|node| node.id == swarm.node_id)) {
                context.engine = EngineClient::new(candidate);
                return Ok(());
            }
        }
        let names: Vec<&str> = others.iter().map(|node| node.description.hostname.as_str()).collect();
        bail!(
            "this command reaches only the manager that it would retire; run it on another one, or name that with \
             --host: {}\n{UNCHANGED}",
            names.join(", ")
        )
    }

    async fn apply(&mut self, context: &mut Context, step: Step) -> Result<()> {
        let id = self.node.id.clone();
        match step {
            Step::Takeover(VolumeTakeover { volume, .. }) => {
                volume_binding::run_takeover(context, &volume, id).await
            }
            Step::Move(VolumeMove { volume, node_id, fallbacks, .. }) => {
                volume_binding::run_move(context, &volume, &node_id, &fallbacks, Some(id)).await
            }
            Step::Drain => {
                let mut waiting = Vec::new();
                let is_drained =
                    drain::start_and_wait(context, &id, &self.arguments.drain, &mut waiting).await?;
                ensure!(
                    is_drained,
                    "timed out while waiting for {}\nThe drain continues. --immediate stops the remaining tasks, and \
                     `drover node update --availability active {id}` cancels the drain.",
                    waiting.join(", ")
                );
                Ok(())
            }
            Step::Demote => self.demote(context).await,
            Step::Leave => self.leave(context).await,
            Step::Firewall(step) => step.apply().await,
            Step::Remove => {
                // A node that has just left is not down yet.
                let is_forced = self.arguments.force || !is_down(&self.node);
                let route = Route::new(format!("/nodes/{id}")).with_flag("force", is_forced);
                let response = context.engine.delete(route).await?;
                context_addresses::remove(context, self.context_address.take());
                volume_binding::print_warnings(context, &response);
                Ok(())
            }
        }
    }

    async fn demote(&mut self, context: &mut Context) -> Result<()> {
        // The context comes first, so that a repetition reaches the cluster.
        context_addresses::add_current(context)?;
        context_addresses::remove(context, self.context_address.take());
        update::change(context, &self.node.id, |spec| {
            "worker".clone_into(&mut spec.role);
            Ok(())
        })
        .await?;
        let started = Instant::now();
        while is_manager(&retry(async || read_node(&context.engine, &self.node.id).await).await?) {
            ensure!(started.elapsed() < RETRY_TIMEOUT, "the node is still a manager: see `drover why`");
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn leave(&mut self, context: &mut Context) -> Result<()> {
        // A deployment may have put data on the node since the plan. Now that it is drained, none can.
        let plan = self.final_plan(context).await?;
        if let Some(VolumeMove { volume, .. }) = plan.moves.first() {
            bail!("volume {volume} has yet to move");
        }
        let leave = async || {
            // The node may have left although the response of an earlier attempt was lost.
            if !is_down(&read_node(&context.engine, &self.node.id).await?) {
                context.engine.post_empty(self.route("leave")).await?;
            }
            Ok(())
        };
        retry(leave).await.context("make the node leave")
    }
}

/// Repeats a request during an election, and while the node has no session.
async fn retry<T>(request: impl AsyncFn() -> Result<T, client::Error>) -> Result<T, client::Error> {
    let started = Instant::now();
    loop {
        match request().await {
            Err(error) if drain::is_transient(&error) && started.elapsed() < RETRY_TIMEOUT => {
                sleep(POLL_INTERVAL).await;
            }
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn steps_follow_from_the_state_of_the_node() {
        for (role, state, is_member, expected) in [
            ("manager", "ready", true, "drain demote leave remove"),
            ("worker", "ready", true, "drain demote leave remove"),
            ("worker", "ready", false, "drain leave remove"),
            ("manager", "down", true, "demote remove"),
            ("worker", "down", false, "remove"),
        ] {
            let status = is_member.then(|| json!({"Reachability": "reachable"}));
            let node = json!({"Spec": {"Role": role}, "Status": {"State": state}, "ManagerStatus": status});

            let steps = steps(&from_value(node).unwrap(), Vec::new(), Vec::new());

            let verbs = steps.iter().map(|step| step.describe("a").split(' ').nth(1).unwrap().to_owned());
            assert_eq!(verbs.collect::<Vec<_>>().join(" "), expected);
        }
    }
}
