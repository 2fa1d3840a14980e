//! `node drain`

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Error, ExitError, Route, percent_encode_path};
use container_cli::volume_binding;
use engine_json::{DrainForecast, DrainProgress, Node, VolumeMove};
use format::duration;
use tokio::time::{Instant, sleep, timeout};

use super::resolve;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `node drain`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The node's name or id, or `self`
    node: String,
    /// Show what would become unavailable, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    options: Options,
}

/// The flags of a drain, which `node retire` has too.
#[derive(Debug, Args)]
pub(super) struct Options {
    /// Time that load balancers need to notice the failing health check; applies with routes or a health port
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse_unsigned)]
    balancer_delay: Duration,
    /// Stop tasks without waiting for jobs and replacements, also in a drain that is in progress
    #[arg(long)]
    pub immediate: bool,
    /// Fail after this time, while the drain continues; 0s for no limit
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse_unsigned)]
    timeout: Duration,
}

impl Options {
    pub fn time_limit(&self) -> Duration {
        if self.timeout.is_zero() { Duration::MAX } else { self.timeout }
    }
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let name = resolve(context, &arguments.node).await?;
    let node: Node = context.engine.get(Route::new(format!("/nodes/{}", percent_encode_path(&name)))).await?;
    let path = format!("/drover/nodes/{}/drain", node.id);
    let moves = show_forecast(context, &path, &arguments.options).await?;
    if arguments.dry_run {
        return Ok(());
    }
    for VolumeMove { volume, node_id, .. } in moves {
        let result = volume_binding::run_move(context, &volume, &node_id, &[], Some(node.id.clone())).await;
        result
            .with_context(|| format!("node {name} was not drained, since volume {volume} has not moved"))?;
    }
    let activate = format!("`drover node update --availability active {name}`");
    let mut waiting = Vec::new();
    let (code, cause) = tokio::select! {
        is_drained = start_and_wait(context, &node.id, &arguments.options, &mut waiting) => {
            if is_drained? {
                let text = format!("Node {name} can be rebooted. Afterwards, run {activate}.");
                return Ok(context.console.write_line(&text)?);
            }
            (1, "timed out")
        }
        Ok(()) = tokio::signal::ctrl_c() => (ExitError::INTERRUPTED, "interrupted"),
    };
    let mut lines = vec![format!("{cause}: node {name} cannot be rebooted yet")];
    lines.extend(waiting.iter().map(|reason| format!("  waiting for {reason}")));
    lines.push(format!(
        "The drain continues. --immediate stops the remaining tasks, and {activate} cancels the drain."
    ));
    Err(ExitError { code, message: lines.join("\n") }.into())
}

/// Prints the forecast, and returns the moves that precede the drain.
async fn show_forecast(context: &mut Context, path: &str, options: &Options) -> Result<Vec<VolumeMove>> {
    let route = Route::new(format!("{path}/forecast")).with_flag("immediate", options.immediate);
    let DrainForecast { warnings, changes, moves } = context.engine.get(route).await?;
    for VolumeMove { volume, other_volumes, node, .. } in &moves {
        let others: String = other_volumes.iter().map(|other| format!(", {other}")).collect();
        context
            .console
            .write_line(&format!("move volume {volume}{others} to {node}, which has its standby"))?;
    }
    if warnings.is_empty() && changes.is_empty() && moves.is_empty() {
        context.console.write_line("Nothing becomes unavailable.")?;
    }
    changes.iter().try_for_each(|change| context.console.write_line(change))?;
    warnings.iter().for_each(|warning| context.console.write_error_line(&format!("WARNING: {warning}")));
    Ok(moves)
}

/// Drains a node, and returns `false` if its host cannot be rebooted within the timeout. `waiting` has the current reasons, each
/// of which is printed when it appears.
pub(super) async fn start_and_wait(
    context: &mut Context,
    node_id: &str,
    options: &Options,
    waiting: &mut Vec<String>,
) -> Result<bool> {
    let path = format!("/drover/nodes/{node_id}/drain");
    let delay = format!("{}ms", options.balancer_delay.as_millis());
    let start = Route::new(&path).with_flag("immediate", options.immediate).with("balancer-delay", delay);
    context.engine.post_empty(start).await?;
    match timeout(options.time_limit(), wait(context, &path, options.balancer_delay, waiting)).await {
        Ok(result) => result.context("drain the node").map(|()| true),
        Err(_elapsed) => Ok(false),
    }
}

async fn wait(
    context: &mut Context,
    path: &str,
    balancer_delay: Duration,
    waiting: &mut Vec<String>,
) -> Result<()> {
    let mut failing_since = None;
    loop {
        let mut warnings = Vec::new();
        let reasons = match context.engine.get::<DrainProgress>(Route::new(path)).await {
            Ok(progress) => {
                warnings.clone_from(&progress.warnings);
                if progress.health_check == "failing" {
                    failing_since.get_or_insert_with(Instant::now);
                }
                wait_reasons(progress, failing_since.map(|since| since.elapsed()), balancer_delay)?
            }
            Err(error) if is_transient(&error) => vec![format!("the manager: {error}")],
            Err(error) => return Err(error.into()),
        };
        if reasons.is_empty() {
            warnings
                .iter()
                .for_each(|warning| context.console.write_error_line(&format!("WARNING: {warning}")));
            return Ok(());
        }
        for reason in reasons.iter().filter(|reason| !waiting.contains(reason)) {
            context.console.write_line(&format!("waiting for {reason}"))?;
        }
        *waiting = reasons;
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns what has to happen before the reboot, or an error if the drain cannot complete.
fn wait_reasons(
    progress: DrainProgress,
    failing_for: Option<Duration>,
    balancer_delay: Duration,
) -> Result<Vec<String>> {
    let DrainProgress { availability, state, mut waiting, health_check, warnings: _, error } = progress;
    if availability != "drain" {
        bail!("the drain was cancelled: the availability is now {availability}");
    }
    if !error.is_empty() {
        bail!("{error}");
    }
    match state.as_str() {
        "ready" => {}
        "down" => bail!("the node is down: it gets no more tasks, but its containers may still run"),
        _ => waiting.push("a heartbeat of the node".to_owned()),
    }
    match failing_for {
        _ if health_check.is_empty() || balancer_delay.is_zero() => {}
        None => waiting.push("all nodes to apply the drain".to_owned()),
        Some(time) if time < balancer_delay => waiting.push(format!(
            "load balancers to notice the failing health check (--balancer-delay {balancer_delay:?})"
        )),
        Some(_) => {}
    }
    Ok(waiting)
}

/// Returns `true` for the errors of an election, or of a restart of the daemon.
pub(super) fn is_transient(error: &Error) -> bool {
    match error {
        Error::ErrorResponse { status, .. } => status.is_server_error(),
        Error::Unreachable { .. } | Error::Connection(_) | Error::Stream(_) => true,
        Error::InvalidResponse(_) | Error::Request(_) | Error::Operation(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{DrainProgress, Duration, wait_reasons};
    use crate::fake::{Responses, responses, run};

    const PROGRESS: &str = "GET /drover/nodes/n1/drain";

    fn progress(availability: &str, state: &str, waiting: &[&str]) -> Value {
        json!({"Availability": availability, "State": state, "Waiting": waiting})
    }

    fn manager(progress: Value) -> Responses {
        responses([
            ("GET /nodes/w1", json!({"ID": "n1"})),
            (
                "GET /drover/nodes/n1/drain/forecast",
                json!({"Warnings": ["db stops"], "Changes": ["web moves"]}),
            ),
            ("POST /drover/nodes/n1/drain", json!("")),
            (PROGRESS, progress),
        ])
    }

    #[tokio::test]
    async fn dry_run_only_shows_the_forecast() {
        let outcome = run("node drain --dry-run w1", manager(Value::Null)).await;

        assert_eq!(
            (outcome.code, outcome.out.as_str(), outcome.err.as_str()),
            (0, "web moves\n", "WARNING: db stops\n")
        );
        assert!(outcome.requests.iter().all(|(request, _)| request.starts_with("GET")));
    }

    #[tokio::test]
    async fn drain_prints_each_reason_once_and_outlasts_an_election() {
        let mut manager = manager(progress("drain", "ready", &["web.1"]));
        manager.insert(format!("{PROGRESS} #3"), (503, json!({"message": "no leader"})));
        manager.insert(format!("{PROGRESS} #4"), (200, progress("drain", "ready", &[])));

        let outcome = run("node drain w1", manager).await;

        assert_eq!((outcome.code, outcome.out.matches("waiting for web.1").count()), (0, 1));
        assert!(outcome.out.contains("no leader\nNode w1 can be rebooted."), "{}", outcome.out);
    }

    #[tokio::test]
    async fn drain_fails_unless_the_host_can_be_rebooted() {
        for (progress, timeout, expected) in [
            (progress("drain", "down", &[]), "0s", "the node is down"),
            (progress("active", "ready", &[]), "0s", "cancelled"),
            (
                json!({"Availability": "drain", "State": "ready", "Waiting": ["a"], "Error": "refused"}),
                "0s",
                "refused",
            ),
            (progress("drain", "unknown", &[]), "200ms", "timed out"),
            (progress("drain", "ready", &["sums"]), "200ms", "timed out"),
        ] {
            let outcome = run(&format!("node drain --timeout {timeout} w1"), manager(progress)).await;

            assert!(outcome.code == 1 && outcome.err.contains(expected), "{}", outcome.err);
        }
    }

    #[test]
    fn delay_of_load_balancers_starts_when_the_health_check_fails() {
        for (health_check, failing_seconds, is_complete) in [
            ("", None, true),
            ("passing", None, false),
            ("failing", Some(9), false),
            ("failing", Some(10), true),
        ] {
            let progress = DrainProgress {
                availability: "drain".into(),
                state: "ready".into(),
                waiting: Vec::new(),
                health_check: health_check.into(),
                ..DrainProgress::default()
            };

            let reasons =
                wait_reasons(progress, failing_seconds.map(Duration::from_secs), Duration::from_secs(10));

            assert_eq!(reasons.unwrap().is_empty(), is_complete, "{health_check} {failing_seconds:?}");
        }
    }
}
