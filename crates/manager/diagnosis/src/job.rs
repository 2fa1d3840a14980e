//! Scheduled jobs whose last run has failed, or could not start.

use engine_json::Finding;
use model::{Run, RunState, SkipReason, TaskState};
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy, Severity};

use crate::Input;
use crate::conditions::{Conditions, finding};
use crate::failure::Failure;
use crate::replicas::Replicas;
use crate::update::waiting_reason;

/// The number of due times in a row that a run has to overlap. Skipping fewer is the purpose of the overlap policy.
const OVERLAPS_MIN: u64 = 3;

pub(crate) fn examine(replicas: &Replicas<'_>, input: &Input<'_>, found: &mut Conditions) {
    let service = replicas.service;
    if service.spec.schedule().is_none() {
        return;
    }
    if let Some(run) = service.last_result().filter(|run| run.state.is_failure()) {
        let failed = failed_run(replicas, input.reports, run);
        found.note(|| [describe(run, "last run failed", &run.reason(), &failed.problem.remedy.text)]);
        found.add([failed]);
    }
    let blockers = || waiting_reason(input.view, service, input.now);
    found.note(|| {
        let run = service.runs().iter().find(|run| run.state == RunState::Queued)?;
        let reason =
            blockers().unwrap_or_else(|| "waits until the tasks of earlier runs have stopped".into());
        Some(describe(run, "run queued", &format!("it {reason}"), ""))
    });
    let Some(run) = service.runs().iter().rfind(|run| run.state.is_finished()) else { return };
    let RunState::Skipped(reason) = run.state else { return };
    let problem = match reason {
        SkipReason::Deadline => {
            let cause = format!("run {} was skipped: {}", run.number, run.reason());
            Some(replicas.problem(Kind::RunSkipped, Severity::Warning, cause, run_again(skip_help(reason))))
        }
        SkipReason::Overlap | SkipReason::QueueFull => overlong_run(replicas),
        SkipReason::Missed | SkipReason::Superseded | SkipReason::Paused => None,
    };
    found.add(problem);
    found.note(|| {
        let help = blockers().map_or_else(|| skip_help(reason).to_owned(), |it| format!("the job {it}"));
        (service.runs().last()?.number == run.number)
            .then(|| describe(run, "run skipped", &run.reason(), &help))
    });
}

fn describe(run: &Run, state: &str, reason: &str, help: &str) -> Finding {
    finding(state, run.finished_at.unwrap_or(run.last_due_at), &format!("run {}: {reason}", run.number), help)
}

fn skip_help(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::Overlap | SkipReason::QueueFull => {
            "stop long runs with --schedule-timeout, or run the job less often"
        }
        SkipReason::Deadline => "check that a node can run the job, or raise --schedule-deadline",
        SkipReason::Missed | SkipReason::Superseded | SkipReason::Paused => "",
    }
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
            skip_help(SkipReason::Overlap),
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
        return problem(run.reason(), run_again("make the job faster, or raise --schedule-timeout"));
    }
    let Some(task) = tasks.max_by_key(|task| task.status.at) else {
        return problem(run.reason(), run_again("check that a node can run the job"));
    };
    let failure = Failure::new(replicas, task);
    let remedy = run_again(&failure.remedy(reports).text);
    failure.add_evidence(problem(failure.describe(), remedy), reports)
}

fn run_again(advice: &str) -> Remedy {
    Remedy::advice(format!("{advice}; `service run` repeats the run"))
}

#[cfg(test)]
mod tests {
    use model::Service;
    use store::View;
    use testkit::TestCluster;

    #[test]
    fn dependency_is_named_after_later_runs_were_skipped() {
        let mut cluster = TestCluster::parse("cluster | db | dump job drover.schedule=@hourly after=db");
        let dump = |view: &View| Service::clone(view.service_by_name("dump").unwrap());
        let revisions = model::ServiceRevisions { wait: Some(Default::default()), ..Default::default() };
        cluster.edit(|draft| draft.put(Service { revisions, ..dump(draft.view()) }));
        for _ in 0..3 {
            let touched = store::Touched::between(&View::default(), &cluster.view);
            let plan = cluster.plan_stages(&[orchestrator::plan], &touched);
            cluster.apply(&plan);
            cluster.now = cluster.now.plus(std::time::Duration::from_secs(3600));
        }

        let found = crate::explain(&cluster.view, &dump(&cluster.view), cluster.now).findings;

        let [queued, skipped] = &found[..] else { panic!("{found:?}") };
        assert!(queued.reason.contains("waits for db") && skipped.help.contains("waits for db"), "{found:?}");
    }
}
