//! What a user can do about a release that does not end.

use std::sync::Arc;

use model::{Release, ReleaseKind, ReleaseState, Service};
use store::View;

use crate::queue;

/// Returns a running job that keeps an unfinished release from changing services.
pub fn blocking_job<'a>(view: &'a View, release: &'a Release) -> Option<&'a Arc<Service>> {
    if release.kind != ReleaseKind::Deploy {
        return queue::removed_running_job(view, &release.stack, release.steps.first()?);
    }
    let mut running = view.services_of_stack(&release.stack).filter(|job| queue::is_running_job(view, job));
    let obstacle = running.find(|job| queue::is_obstacle(view, release, job));
    if obstacle.is_some() || release.steps.is_empty() {
        return obstacle;
    }
    // Removals wait for all jobs of their release.
    queue::services_of(view, release).find(|job| queue::is_running_job(view, job))
}

/// Returns the commands that end the wait for a release, unless it has ended or a stopped job is about to.
pub fn release_remedy(view: &View, release: &Release) -> Option<String> {
    let stack = &release.stack;
    if release.state.has_ended() || view.services_of_stack(stack).any(|job| queue::is_stopping_job(view, job))
    {
        return None;
    }
    let is_rollback = release.kind != ReleaseKind::Deploy;
    Some(match blocking_job(view, release).map(|job| &job.spec.name) {
        Some(job) if is_rollback => format!("if {job} hangs, stop it with `drover service rm {job}`"),
        Some(job) => format!(
            "if {job} hangs, deploy with --stop-jobs, or give up with `drover stack cancel --stop-jobs {stack}`"
        ),
        None if release.state == ReleaseState::Queued => {
            format!(
                "deploy with --stop-jobs to pass the earlier releases and stop their migrations, or give up with `drover stack cancel {stack}`"
            )
        }
        None if is_rollback || release.number <= Some(1) => {
            format!("if it is stuck, deploy a correction, or give up with `drover stack cancel {stack}`")
        }
        None => {
            format!("if it is stuck, deploy a correction, or return with `drover stack rollback {stack}`")
        }
    })
}
