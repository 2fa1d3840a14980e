//! Scheduled jobs whose last run has failed, or could not start.

use model::{Run, RunState, SkipReason, TaskState};
use node_report::Reports;
use problem::{Detected, Remedy, Severity};

use crate::failure::Failure;
use crate::kind;
use crate::replicas::Replicas;

pub(crate) fn problems(replicas: &Replicas<'_>, reports: &Reports) -> Vec<Detected> {
    let service = replicas.service;
    let failed = service.last_result().filter(|run| run.state.is_failure());
    let last = service.runs().iter().rfind(|run| run.state.is_finished());
    let skipped = last.filter(|run| run.state == RunState::Skipped(SkipReason::Deadline)).map(|run| {
        let cause = format!("run {} was skipped: {}", run.number, run.reason());
        let remedy = run_again(replicas, "check that a node can run the job, or raise --schedule-deadline");
        replicas.problem(kind::RUN_SKIPPED, Severity::Warning, cause, remedy)
    });
    failed.map(|run| failed_run(replicas, reports, run)).into_iter().chain(skipped).collect()
}

fn failed_run(replicas: &Replicas<'_>, reports: &Reports, run: &Run) -> Detected {
    let tasks = replicas.view.tasks_of_service(replicas.service.id).filter(|task| {
        task.run == Some(run.number) && matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
    });
    let problem = |cause: String, advice: &str| {
        let cause = format!("run {} failed: {cause}", run.number);
        let problem =
            replicas.problem(kind::JOB_FAILED, Severity::Critical, cause, run_again(replicas, advice));
        problem.since(run.finished_at.unwrap_or(run.due_at))
    };
    if run.state != RunState::Failed {
        return problem(run.reason(), "make the job faster, or raise --schedule-timeout");
    }
    match tasks.max_by_key(|task| task.status.at).map(|task| Failure::new(replicas, task)) {
        Some(failure) => failure.add_evidence(problem(failure.describe(), &failure.remedy().text), reports),
        None => problem(run.reason(), "check that a node can run the job"),
    }
}

fn run_again(replicas: &Replicas<'_>, advice: &str) -> Remedy {
    Remedy::new(format!("{advice}; then run it again"), "the job runs outside of its schedule")
        .command(replicas.command("run", &[]))
}
