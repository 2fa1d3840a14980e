//! The advice that a command prints when its wait makes no progress. It comes from the managers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use client::Context;
use engine_json::{ProgressPhase, ServiceProgress};
use tokio::time::Instant;

use super::{ProgressDisplay, poll};

/// The time without a further ready task after which advice is due. It exceeds the start of most programs.
const INTERVAL: Duration = Duration::from_secs(30);
/// The number of services that are explained at a time, since each needs a request.
const SERVICES_MAX: usize = 5;

/// The advice of one wait. Each line is printed once.
pub(crate) struct Remedies {
    due_at: Instant,
    /// The largest number of tasks that have been ready or complete together.
    ready_max: u64,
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
        services: &[ServiceProgress],
        overall: &str,
    ) -> Result<()> {
        let ready: u64 = services.iter().map(|service| service.done).sum();
        if ready > self.ready_max {
            (self.ready_max, self.due_at) = (ready, Instant::now() + INTERVAL);
        }
        if Instant::now() < self.due_at {
            return Ok(());
        }
        (self.has_stalled, self.due_at) = (true, Instant::now() + INTERVAL);
        let is_held_up = |service: &&ServiceProgress| {
            service.phase == ProgressPhase::Waiting || service.tasks.iter().any(|task| !task.error.is_empty())
        };
        let mut lines = Vec::new();
        for service in services.iter().filter(is_held_up).take(SERVICES_MAX) {
            let findings = poll::explanation(context, &service.name).await.unwrap_or_default().findings;
            if let Some(finding) = findings.iter().find(|finding| !finding.help.is_empty()) {
                lines.push(format!("{}: {}", service.name, finding.help));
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
