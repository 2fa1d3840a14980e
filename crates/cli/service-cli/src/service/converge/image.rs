//! Shows the images for which updates wait, and waits for the copies of images.

use std::time::{Duration, Instant};

use client::Context;
use engine_json::{Explanation, Finding, Service, Task};
use format::{ellipsize, escape};

use super::{POLL, explain, poll};
use crate::service::progress::{ERROR_CHARACTERS_MAX, LineStatus, TaskLine};

/// The time for which a command waits for copies. They are no condition of its success.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);
/// The time after which a wait for copies is mentioned.
const NOTICE_DELAY: Duration = Duration::from_secs(10);
/// The interval at which the daemon is asked why an update has no task yet.
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(3);

/// The lines of progress for updates that wait for their images.
#[derive(Default)]
pub(crate) struct AwaitedImages {
    asked_at: Option<Instant>,
    lines: Vec<TaskLine>,
    /// Set once an update has completed without its image.
    pub(crate) failure: Option<String>,
}

impl AwaitedImages {
    /// Returns the lines for these services, given their up-to-date tasks.
    pub(crate) async fn lines(
        &mut self,
        context: &Context,
        services: &[Service],
        tasks: &[Task],
    ) -> Vec<TaskLine> {
        if self.asked_at.get_or_insert_with(Instant::now).elapsed() >= EXPLAIN_INTERVAL {
            self.lines.clear();
            for service in services {
                self.examine(context, service, tasks).await;
            }
            self.asked_at = Some(Instant::now());
        }
        self.lines.clone()
    }

    async fn examine(&mut self, context: &Context, service: &Service, tasks: &[Task]) {
        if tasks.iter().any(|task| task.service_id == service.id && task.desired_state == "running") {
            return;
        }
        let name = &service.spec.name;
        for Finding { state, reason, .. } in explain(context, service).await {
            if state == Finding::AWAITING_IMAGE {
                let stage = LineStatus::Failing(ellipsize(&reason, ERROR_CHARACTERS_MAX));
                self.lines.push(TaskLine { label: name.clone(), stage });
            } else if state == Finding::UPDATE_NOT_APPLIED {
                self.failure = Some(format!("service {name} is not updated: {}", escape::line(&reason)));
            }
        }
    }
}

/// Waits until two nodes hold the images of these services, and otherwise warns.
pub(crate) async fn wait_for_copies(context: &mut Context, services: &[&str], is_quiet: bool) {
    let (started, mut needs_notice) = (Instant::now(), !is_quiet);
    for service in services {
        loop {
            // Docker's daemon lacks the route.
            let Explanation { name, missing_copies, findings, .. } =
                poll::explanation(context, service).await.unwrap_or_default();
            if let Some(finding) = findings.iter().find(|it| it.state == Finding::UPDATE_NOT_APPLIED) {
                context
                    .console
                    .write_error_line(&format!("WARNING: {name}: {}", escape::line(&finding.reason)));
                break;
            }
            if !missing_copies.iter().any(|copy| copy.in_progress) || started.elapsed() >= COPY_TIMEOUT {
                for copy in missing_copies {
                    context
                        .console
                        .write_error_line(&format!("WARNING: {name}: {}", escape::line(&copy.reason)));
                }
                break;
            }
            if started.elapsed() >= NOTICE_DELAY && std::mem::take(&mut needs_notice) {
                context
                    .console
                    .write_error_line(&format!("Waiting for nodes to copy the images of {name}..."));
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
