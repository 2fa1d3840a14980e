//! Scheduled jobs whose last run has failed, or could not start.

use model::{Run, RunState, SkipReason, TaskState};
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy, Severity};

use crate::failure::{Failure, both_risks};
use crate::replicas::Replicas;

/// The number of due times in a row that a run has to overlap. Skipping fewer is the purpose of the overlap policy.
const OVERLAPS_MIN: u64 = 3;

pub(crate) fn problems(replicas: &Replicas<'_>, reports: &Reports) -> Vec<Detected> {
    let service = replicas.service;
    let failed = service.last_result().filter(|run| run.state.is_failure());
    let last = service.runs().iter().rfind(|run| run.state.is_finished());
    let skipped = last.filter(|run| run.state == RunState::Skipped(SkipReason::Deadline)).map(|run| {
        let cause = format!("run {} was skipped: {}", run.number, run.reason());
        let remedy = run_again(replicas, "check that a node can run the job, or raise --schedule-deadline");
        replicas.problem(Kind::RunSkipped, Severity::Warning, cause, remedy)
    });
    let skipped = skipped.or_else(|| overlong_run(replicas));
    failed.map(|run| failed_run(replicas, reports, run)).into_iter().chain(skipped).collect()
}

/// Returns the problem of a run that keeps the next ones from starting.
fn overlong_run(replicas: &Replicas<'_>) -> Option<Detected> {
    let active = replicas.service.active_run()?;
    let is_overlap =
        |run: &&Run| matches!(run.state, RunState::Skipped(SkipReason::Overlap | SkipReason::QueueFull));
    let overlaps = replicas.service.runs().iter().rev().take_while(is_overlap);
    let count: u64 = overlaps.filter(|run| !run.is_manual).map(|run| run.count).sum();
    (count >= OVERLAPS_MIN).then(|| {
        let cause = format!("its runs are skipped, since run {} has not ended", active.number);
        let remedy = Remedy::new(
            "stop long runs with --schedule-timeout, or run the job less often",
            "the limit also stops the active run, whose work stays unfinished",
        );
        replicas
            .problem(Kind::RunSkipped, Severity::Warning, cause, remedy)
            .evidence([format!("skipped in a row: {count}")])
    })
}

fn failed_run(replicas: &Replicas<'_>, reports: &Reports, run: &Run) -> Detected {
    let tasks = replicas.view.tasks_of_service(replicas.service.id).filter(|task| {
        task.run == Some(run.number) && matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
    });
    let problem = |cause: String, remedy: Remedy| {
        let cause = format!("run {} failed: {cause}", run.number);
        let problem = replicas.problem(Kind::JobFailed, Severity::Critical, cause, remedy);
        problem.since(run.finished_at.unwrap_or(run.due_at))
    };
    if run.state != RunState::Failed {
        return problem(
            run.reason(),
            run_again(replicas, "make the job faster, or raise --schedule-timeout"),
        );
    }
    let Some(task) = tasks.max_by_key(|task| task.status.at) else {
        return problem(run.reason(), run_again(replicas, "check that a node can run the job"));
    };
    let failure = Failure::new(replicas, task);
    let fix = failure.remedy(reports);
    let mut remedy = run_again(replicas, &fix.text);
    // An update since the run may have been the fix.
    if let Some(update) = fix.command.filter(|_| task.spec_version == replicas.service.spec_version) {
        remedy.command = remedy.command.map(|run| format!("{update} && {run}"));
        remedy.risk = both_risks(fix.risk, remedy.risk);
    }
    failure.add_evidence(problem(failure.describe(), remedy), reports)
}

fn run_again(replicas: &Replicas<'_>, advice: &str) -> Remedy {
    Remedy::new(format!("{advice}; then run it again"), "the job runs outside of its schedule")
        .command(replicas.command("run", &[]))
}
