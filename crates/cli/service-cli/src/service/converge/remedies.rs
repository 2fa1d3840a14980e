//! The advice that a command prints when its wait makes no progress. It comes from the managers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use client::Context;
use engine_json::{Service, Task};
use tokio::time::Instant;

use super::ProgressDisplay;

/// The time without a further ready task after which advice is due. It exceeds the start of most programs.
const INTERVAL: Duration = Duration::from_secs(30);
/// The number of services that are explained at a time, since each needs a request.
const SERVICES_MAX: usize = 5;

/// The advice of one wait. Each line is printed once.
pub(crate) struct Remedies {
    due_at: Instant,
    /// The largest number of tasks that have been ready or complete together.
    ready_max: usize,
    has_stalled: bool,
    printed: BTreeSet<String>,
}

impl Remedies {
    pub(crate) fn new() -> Self {
        Self { due_at: Instant::now() + INTERVAL, ready_max: 0, has_stalled: false, printed: BTreeSet::new() }
    }

    /// Returns `true` once advice has been due.
    pub(crate) fn has_stalled(&self) -> bool {
        self.has_stalled
    }

    /// Prints the advice for the services that are held up, and `overall`, which concerns the whole wait.
    pub(crate) async fn print_if_due(
        &mut self,
        context: &mut Context,
        display: &mut ProgressDisplay,
        (services, tasks): (&[Service], &[Task]),
        overall: &str,
    ) -> Result<()> {
        let started = tasks.iter().filter(|task| matches!(&*task.status.state, "running" | "complete"));
        let ready = started.filter(|task| !super::readiness::lacks_port(task)).count();
        if ready > self.ready_max {
            (self.ready_max, self.due_at) = (ready, Instant::now() + INTERVAL);
        }
        if Instant::now() < self.due_at {
            return Ok(());
        }
        (self.has_stalled, self.due_at) = (true, Instant::now() + INTERVAL);
        let has_problem = |task: &Task| !task.status.err.is_empty() || super::readiness::lacks_port(task);
        let is_held_up = |service: &&Service| {
            service.pending_update.is_some()
                || tasks.iter().any(|task| task.service_id == service.id && has_problem(task))
        };
        let mut lines = Vec::new();
        for service in services.iter().filter(is_held_up).take(SERVICES_MAX) {
            let findings = super::explain(context, service).await;
            if let Some(finding) = findings.iter().find(|finding| !finding.help.is_empty()) {
                lines.push(format!("{}: {}", service.spec.name, finding.help));
            }
        }
        if !overall.is_empty() {
            lines.push(format!("Still waiting: {overall}"));
        }
        for line in lines {
            if self.printed.insert(line.clone()) {
                display.print_line(&mut context.console, &line)?;
            }
        }
        Ok(())
    }
}

/// Returns a further line for the error of a paused update, with the command for a rollback if one can help.
pub(super) async fn after_failure(context: &Context, service: &Service) -> String {
    let findings = super::explain(context, service).await;
    match findings.iter().find(|finding| finding.state == "update paused") {
        Some(finding) => format!("\n{}", format::escape::line(&finding.help)),
        None => String::new(),
    }
}
