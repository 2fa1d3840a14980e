//! Waits for a command on a service. The managers report its progress and decide its outcome.

pub(crate) mod display;
pub(crate) mod image;
pub(crate) mod last_output;
pub(crate) mod poll;
pub(crate) mod remedies;

use std::io;
use std::time::Duration;

use anyhow::{Result, bail};
use client::{Context, ExitError, Route, percent_encode_path};
use engine_json::{ProgressPhase, ServiceProgress, Time};
use format::escape;

use super::ConvergeOptions;
pub(crate) use display::ProgressDisplay;

/// The polling interval: half of Docker's, because tasks start within milliseconds.
const POLL: Duration = Duration::from_millis(100);

/// The wait for one write of a service.
pub(super) struct Wait<'a> {
    name: &'a str,
    options: &'a ConvergeOptions,
    /// The value of the parameter `operation`.
    operation: &'static str,
    /// The baseline of the service before the write.
    since: Option<Time>,
}

impl<'a> Wait<'a> {
    pub(super) fn after_creation(name: &'a str, options: &'a ConvergeOptions) -> Self {
        Self { name, options, operation: "update", since: None }
    }

    /// Prepares the wait for an `update`, a `rollback` or a `scale` that has yet to be written.
    pub(super) async fn before(
        context: &Context,
        operation: &'static str,
        name: &'a str,
        options: &'a ConvergeOptions,
    ) -> Result<Self> {
        let mut wait = Self { name, options, operation, since: None };
        if !options.is_detached() {
            wait.since = match context.engine.get::<ServiceProgress>(wait.route()).await {
                Ok(progress) => Some(progress.baseline),
                // Otherwise the write explains it.
                Err(error) if poll::is_refused(&error) => check_daemon(context).await.map(|()| None)?,
                Err(error) => return Err(error.into()),
            };
        }
        Ok(wait)
    }

    /// Notes that the update has changed nothing.
    pub(super) fn mark_as_retry(&mut self) {
        self.operation = "retry";
    }

    /// Displays the progress until the managers report an outcome, and fails unless that is a success.
    pub(super) async fn run(self, context: &mut Context) -> Result<()> {
        if self.options.is_detached() {
            return Ok(());
        }
        let status_command = format!("drover service ps {}", self.name);
        until_interrupted(context, &status_command, tokio::signal::ctrl_c(), async |context| {
            self.follow(context).await
        })
        .await
    }

    async fn follow(&self, context: &mut Context) -> Result<()> {
        let name = self.name;
        let mut display = ProgressDisplay::new(self.options.quiet);
        let mut remedies = remedies::Remedies::new();
        let remedy =
            format!("`drover service why {name}` has the reasons, and a corrected update takes over");
        loop {
            let progress: ServiceProgress = poll::retry(|| context.engine.get(self.route())).await?;
            if progress.phase == ProgressPhase::Failed {
                bail!(self.report_failure(context, &progress).await);
            }
            let services = std::slice::from_ref(&progress);
            display.draw(&mut context.console, &display::overall(&progress), &progress.tasks)?;
            if progress.phase == ProgressPhase::Succeeded {
                return self.report_success(context, &mut display, &progress).await;
            }
            display.show_status(&mut context.console, services)?;
            remedies.print_if_due(context, &mut display, services, &remedy).await?;
            tokio::time::sleep(POLL).await;
        }
    }

    fn route(&self) -> Route {
        let route = Route::new(format!("/drover/services/{}/progress", percent_encode_path(self.name)))
            .with("operation", self.operation);
        match self.since {
            Some(since) => route.with("since", since.to_string()),
            None => route,
        }
    }

    async fn report_success(
        &self,
        context: &mut Context,
        display: &mut ProgressDisplay,
        progress: &ServiceProgress,
    ) -> Result<()> {
        let (name, message) = (self.name, &progress.message);
        let footer =
            if progress.is_job { message.clone() } else { format!("verify: Service {name} {message}") };
        display.set_footer(&mut context.console, &footer)?;
        print_warnings(context, progress);
        if !progress.is_job {
            super::verdict::print(context, name).await;
        }
        image::wait_for_copies(context, &[name], self.options.quiet).await;
        Ok(())
    }

    /// Prints the cause of a failure, and returns the error message.
    async fn report_failure(&self, context: &mut Context, progress: &ServiceProgress) -> String {
        if !progress.failed_task.is_empty() {
            last_output::print_cause(context, &progress.failed_task).await;
        }
        super::verdict::print(context, self.name).await;
        let summary = with_reason(&progress.message, &progress.reason);
        let first = format!("{summary}; see `drover service why {}`", progress.name);
        let lines = std::iter::once(&first).chain(&progress.notes).map(|line| escape::line(line));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Fails if the daemon could not report the outcome of a write.
pub(super) async fn check_daemon(context: &Context) -> Result<()> {
    let Some(error) = poll::missing_progress(context).await else { return Ok(()) };
    bail!(
        "nothing was changed, since the daemon does not report the outcome of this command ({error}). If it is older \
         than this client, use its own client, or pass --detach"
    )
}

/// Prints the warnings about a service that has not failed.
pub(crate) fn print_warnings(context: &mut Context, progress: &ServiceProgress) {
    for note in &progress.notes {
        context.console.write_error_line(&escape::line(&format!("WARNING: {}: {note}", progress.name)));
    }
}

/// Waits with `wait` until the user interrupts it, even during a request. The operation continues in the cluster, where
/// `status_command` shows it. Its result is unknown, so an interruption is an error.
pub async fn until_interrupted(
    context: &mut Context,
    status_command: &str,
    interrupt: impl Future<Output = io::Result<()>>,
    wait: impl AsyncFnOnce(&mut Context) -> Result<()>,
) -> Result<()> {
    tokio::select! {
        result = wait(context) => return result,
        Ok(()) = interrupt => {}
    }
    let message = format!("\nOperation continuing in background.\nUse `{status_command}` to check progress.");
    Err(ExitError { code: ExitError::INTERRUPTED, message }.into())
}

/// Joins the state of a service and its reason, which may begin with the same words.
pub(crate) fn with_reason(subject: &str, reason: &str) -> String {
    match subject.strip_prefix("service ").and_then(|state| reason.strip_prefix(state)) {
        Some(rest) => format!("{subject}{rest}"),
        None => format!("{subject}: {reason}"),
    }
}

#[cfg(test)]
mod tests;
