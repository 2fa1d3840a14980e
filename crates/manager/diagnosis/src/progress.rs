//! The report on a command that has written a service. `orchestrator` decides its outcome.

use std::time::Duration;

use engine_json::{ProgressPhase, ServiceProgress, TaskProgress};
use model::{Failure, FailureCause, Mode, RevisionAction, Service, Task, TaskState, Timestamp, UpdateState};
use orchestrator::revision::{self, Operation, Phase, Progress};
use problem::node_report::Reports;
use store::View;

use crate::replicas::{Replicas, is_refused};
use crate::{port, update};

/// Above this number of replicas, only those with an error are listed, and at most as many.
const TASKS_MAX: usize = 20;
/// The time after which the wait of an update for its image is mentioned.
const IMAGE_DELAY: Duration = Duration::from_secs(3);

/// Reports on a command. `since` is the baseline of a report from before its write.
pub fn service_progress(
    view: &View,
    service: &Service,
    operation: Operation,
    since: Timestamp,
    now: Timestamp,
) -> ServiceProgress {
    let progress = revision::progress(view, service, operation, since, now);
    let mut report = ServiceProgress {
        name: service.spec.name.clone(),
        baseline: revision::baseline(view, service).into(),
        is_job: service.spec.mode.is_job(),
        has_unfinished_update: service.has_pending_update() || service.is_rolling_out(),
        done: progress.done,
        wanted: progress.wanted,
        tasks: task_lines(view, service, &progress, now),
        notes: warnings(view, service, &progress),
        ..ServiceProgress::default()
    };
    match &progress.phase {
        Phase::Waiting => {
            report.phase = ProgressPhase::Waiting;
            report.message = service.reported_update_status().map(|it| it.message).unwrap_or_default();
        }
        Phase::Starting => report.phase = ProgressPhase::Starting,
        Phase::RollingBack => report.phase = ProgressPhase::RollingBack,
        Phase::Verifying(remaining) => {
            report.phase = ProgressPhase::Verifying;
            report.remaining_milliseconds = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
        }
        Phase::AwaitingPorts => {
            let ports = progress.unready.first().map(|task| task.awaited_ports()).unwrap_or_default();
            report.phase = ProgressPhase::AwaitingPorts;
            report.message = format!("A new replica waits for {ports} (up to 60 seconds)");
        }
        Phase::Succeeded => {
            report.phase = ProgressPhase::Succeeded;
            report.message = success(service, &progress).to_owned();
        }
        Phase::Failed(failure) => {
            report.phase = ProgressPhase::Failed;
            report.message = failure_subject(service, failure);
            report.reason.clone_from(&failure.message);
            report.failed_task = failure.task.map(|id| id.to_string()).unwrap_or_default();
            report.notes = consequences(view, service, failure);
        }
    }
    report
}

fn task_lines(view: &View, service: &Service, progress: &Progress, now: Timestamp) -> Vec<TaskProgress> {
    let (wanted, blockers) = (progress.wanted, update::waiting_reason(view, service, now));
    let position = |index: usize| format!("{:>1$}/{wanted}", index + 1, wanted.to_string().len());
    let line = |index: usize, task: &Task| {
        let label = match task.node.filter(|_| !service.spec.mode.has_slots()) {
            Some(node) => format::short_id(&node.to_string()).to_owned(),
            None => position(index),
        };
        let error = if task.is_awaiting_ports() {
            format!("waits for {}", task.awaited_ports())
        } else if task.status.err.is_empty() {
            blockers.clone().unwrap_or_default()
        } else {
            task.status.err.to_string()
        };
        TaskProgress { label, state: task.status.state.as_str().to_owned(), error }
    };
    let all = progress.tasks.iter().enumerate().map(|(index, task)| line(index, task));
    let mut lines: Vec<TaskProgress> = if wanted > TASKS_MAX as u64 {
        all.filter(|line| !line.error.is_empty()).take(TASKS_MAX).collect()
    } else {
        let missing = (progress.tasks.len()..wanted as usize).filter(|_| service.spec.mode.has_slots());
        let missing = missing.map(|index| TaskProgress { label: position(index), ..TaskProgress::default() });
        all.chain(missing).take(wanted as usize).collect()
    };
    let started_at = service.update_status.as_ref().and_then(|status| status.started_at);
    if service.has_update_in_progress()
        && started_at.is_some_and(|time| time.plus(IMAGE_DELAY) <= now)
        && let Some(image) = orchestrator::awaited_image(view, service)
    {
        let error = update::image_wait(&image);
        lines.push(TaskProgress { label: service.spec.name.clone(), state: String::new(), error });
    }
    lines
}

fn success(service: &Service, progress: &Progress) -> &'static str {
    match service.spec.mode {
        _ if service.spec.schedule().is_some() => "job scheduled",
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => "job complete",
        Mode::Global if progress.wanted == 0 => "has no eligible node; see `drover service why`",
        _ if progress.done < progress.wanted && !progress.ignores_update => "updated, with waiting replicas",
        Mode::Replicated { .. } | Mode::Global => "converged",
    }
}

/// Returns what a success does not include.
fn warnings(view: &View, service: &Service, progress: &Progress) -> Vec<String> {
    let Progress { done, wanted, tasks, unready, .. } = progress;
    let mut found = Vec::new();
    if let Some(status) = service.reported_update_status().filter(|_| progress.ignores_update) {
        let running = if service.has_pending_update() { "it still runs its previous version: " } else { "" };
        found.push(format!("{running}{}", status.message));
    } else if done < wanted && !service.spec.mode.is_job() {
        let refused = tasks.iter().find(|task| is_refused(task));
        let rest = refused.map(|task| format!(", and the rest wait: {}", task.status.err));
        found.push(format!("{done} of {wanted} replicas run{}", rest.unwrap_or_default()));
    }
    if let Some(task) = unready.first() {
        let subject = match unready.len() {
            1 => "1 new replica gets".to_owned(),
            count => format!("{count} new replicas get"),
        };
        found.push(format!("{subject} no traffic (waits for {})", task.awaited_ports()));
    }
    for line in &mut found {
        line.push_str(&format!("; see `drover service why {}`", service.spec.name));
    }
    let nodes = port::of_service(view, service).into_iter().flat_map(|finding| finding.nodes);
    found.extend(nodes.map(|node| format!("node {} {}; {}", node.name, node.reason, node.help)));
    found
}

fn failure_subject(service: &Service, failure: &Failure) -> String {
    let (name, state) = (&service.spec.name, service.reported_update_status().map(|status| status.state));
    match failure.cause {
        FailureCause::Paused if state == Some(UpdateState::RollbackPaused) => {
            "service rollback paused".into()
        }
        FailureCause::Paused => "service update paused".into(),
        FailureCause::RolledBack => "service rolled back".into(),
        FailureCause::Image | FailureCause::Dependency | FailureCause::Unknown => {
            format!("service {name} is not updated")
        }
        FailureCause::Tasks if !service.spec.mode.is_job() => format!("service {name} does not stay up"),
        FailureCause::Tasks | FailureCause::JobStopped => format!("job {name} has failed"),
    }
}

/// Returns what runs after a failure, and what the user can do.
fn consequences(view: &View, service: &Service, failure: &Failure) -> Vec<String> {
    let name = &service.spec.name;
    if service.has_pending_update() {
        return vec![format!("{name} keeps its previous version")];
    }
    if failure.cause == FailureCause::RolledBack {
        return vec![restored_revision(view, service)];
    }
    let replicas = Replicas::of(view, service);
    update::paused(&replicas, &Reports::new()).iter().map(update::help).collect()
}

/// Names the revision of `service history` to which an automatic rollback has returned.
fn restored_revision(view: &View, service: &Service) -> String {
    let mut asked_for = view
        .revisions_of_service(service.id)
        .rev()
        .filter(|it| it.action != RevisionAction::AutomaticRollback);
    let restored = asked_for.find(|it| revision::is_same_revision(&it.spec, &service.spec));
    // A rollback that keeps new restrictions has a spec of its own.
    let number = restored.map_or(revision::requested(view, service), |it| it.id).number;
    let mut live = view.tasks_of_service(service.id).filter(|task| task.is_live());
    let state = if live.any(|task| task.status.state == TaskState::Running) {
        "serves"
    } else {
        "is restored, but no replica runs"
    };
    format!("revision {number} of {} {state}", service.spec.name)
}

#[cfg(test)]
mod tests {
    use testkit::notation::{NOW, parse};

    use super::*;

    fn report(operation: Operation, service: &str) -> ServiceProgress {
        let view = parse(&format!("node a | {service}"));
        service_progress(
            &view,
            view.services().next().unwrap(),
            operation,
            Timestamp(NOW.0 - 60_000_000_000),
            NOW,
        )
    }

    #[test]
    fn automatic_rollback_names_the_revision_that_serves() {
        let report = report(Operation::Update, "web status=rollback_completed/30s : 1→a running");

        assert_eq!((report.phase, &*report.message), (ProgressPhase::Failed, "service rolled back"));
        assert_eq!(report.notes, ["revision 1 of web serves"]);
    }

    #[test]
    fn success_names_the_replicas_that_have_no_room() {
        let report = report(Operation::Update, "web x2 : 1→a running, 2 pending err=no_node");

        assert_eq!(report.message, "updated, with waiting replicas");
        assert_eq!(
            report.notes,
            ["1 of 2 replicas run, and the rest wait: no node; see `drover service why web`"]
        );
    }

    #[test]
    fn large_service_lists_only_its_errors() {
        let labels = |count: u32| {
            let service = format!("web x{count} : 1→a running, 2 pending err=no_node");
            Vec::from_iter(report(Operation::Scale, &service).tasks.into_iter().map(|task| task.label))
        };

        assert_eq!(labels(3), ["1/3", "2/3", "3/3"]);
        assert_eq!(labels(30), [" 2/30"]);
    }
}
