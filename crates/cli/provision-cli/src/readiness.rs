//! The last step of both commands: checks the network, and prints the problems of `why`.

use std::time::Duration;

use anyhow::Result;
use client::Context;
use problem::{ObjectKind, Problem, Severity};
use service_cli::problems;
use tokio::time::{Instant, sleep_until};

use crate::execution::refusal;
use crate::{cluster, network_check};

/// The time in which a node that has just joined checks its firewall, and the leader evaluates the report.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// The state of nodes whose containers reach each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    Ready,
    /// One has a critical problem, or the problems are unknown.
    Doubtful,
}

/// Checks the nodes with these ids. A failed check prints the problems too, since they tend to name its cause.
pub async fn check(context: &mut Context, nodes: &[String]) -> Result<Readiness> {
    context.console.write_line("Checking the network between the nodes")?;
    let failure = |error: anyhow::Error| {
        refusal(&[error], "The hosts have joined. Repeat the command to check them again.")
    };
    // A login that fails is not retried, and one that asks the user has no deadline.
    cluster::read(&context.engine).await.map_err(failure)?;
    let reported_at = Instant::now() + REPORT_DELAY;
    let result = network_check::run(&context.engine, nodes).await;
    sleep_until(reported_at).await;
    let readiness = print_problems(context, nodes).await?;
    result.map(|()| readiness).map_err(failure)
}

async fn print_problems(context: &mut Context, nodes: &[String]) -> Result<Readiness> {
    let list = match problems::fetch(&context.engine, None).await {
        Ok(list) => list.unwrap_or_else(problems::unknown),
        Err(error) => {
            context.console.write_error_line(&format!("warning: cannot list the problems: {error:#}"));
            return Ok(Readiness::Doubtful);
        }
    };
    if !list.problems.is_empty() {
        let text = problems::render(&list.problems, context.console.screen());
        context.console.write_line(&format!("\nProblems, as `drover why` lists them:\n\n{text}"))?;
    }
    if !list.incomplete.is_empty() {
        context.console.write_error_line(&problems::incomplete_note(&list.incomplete));
    }
    let is_obstacle = |problem: &Problem| {
        problem.severity == Severity::Critical
            && nodes.iter().any(|id| problem.concerns(ObjectKind::Node, id))
    };
    Ok(if list.problems.iter().any(is_obstacle) { Readiness::Doubtful } else { Readiness::Ready })
}
