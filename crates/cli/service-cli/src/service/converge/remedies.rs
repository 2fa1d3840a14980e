//! The advice that a command prints when its wait takes long. It comes from the managers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use client::Context;
use engine_json::{Service, Task};
use tokio::time::Instant;

use super::ProgressDisplay;

/// It exceeds the duration of most updates of a few replicas.
const INTERVAL: Duration = Duration::from_secs(30);
/// The number of services that are explained at a time, since each needs a request.
const SERVICES_MAX: usize = 5;

/// The advice of one wait. Each line is printed once.
pub(crate) struct Remedies {
    due_at: Instant,
    printed: BTreeSet<String>,
}

impl Remedies {
    pub(crate) fn new() -> Self {
        Self { due_at: Instant::now() + INTERVAL, printed: BTreeSet::new() }
    }

    /// Prints the advice for the services that are held up, and `overall`, which concerns the whole wait.
    pub(crate) async fn print_if_due(
        &mut self,
        context: &mut Context,
        display: &mut ProgressDisplay,
        (services, tasks): (&[Service], &[Task]),
        overall: &str,
    ) -> Result<()> {
        if Instant::now() < self.due_at {
            return Ok(());
        }
        self.due_at = Instant::now() + INTERVAL;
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
