//! Findings about the runs of a scheduled job.

use model::{Run, RunState, Service, SkipReason, StopReason, Timestamp};
use store::View;

use crate::explanation::{Finding, waiting};

/// Returns the failure of the last run, and the reasons why later ones have not started.
pub(crate) fn findings(view: &View, service: &Service, now: Timestamp) -> Vec<Finding> {
    let name = &service.spec.name;
    let failure = service.last_result().filter(|run| run.state.is_failure()).map(|run| {
        let remedy = match run.state == RunState::Stopped(StopReason::TimeLimit) {
            true => "--schedule-timeout sets the limit".to_owned(),
            false => format!("`drover service run {name}` runs it again"),
        };
        finding(
            run,
            "last run failed",
            &run.reason(),
            &format!("`drover service logs {name}` shows its output; {remedy}"),
        )
    });
    let blockers = waiting::waiting_reason(view, service, now);
    let queued = service.runs().iter().find(|run| run.state == RunState::Queued).map(|run| {
        let reason = blockers.as_deref().unwrap_or("waits until the tasks of earlier runs have stopped");
        finding(run, "run queued", &format!("it {reason}"), "")
    });
    let skipped = service.runs().last().and_then(|run| {
        let RunState::Skipped(reason) = run.state else { return None };
        let help =
            blockers.map_or_else(|| skip_help(reason).to_owned(), |blockers| format!("the job {blockers}"));
        Some(finding(run, "run skipped", &run.reason(), &help))
    });
    [failure, queued, skipped].into_iter().flatten().collect()
}

fn finding(run: &Run, state: &'static str, reason: &str, help: &str) -> Finding {
    Finding {
        tasks: Vec::new(),
        state,
        since: run.finished_at.unwrap_or(run.last_due_at),
        reason: format!("run {}: {reason}", run.number),
        help: help.to_owned(),
        nodes: Vec::new(),
    }
}

fn skip_help(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::Overlap | SkipReason::QueueFull => {
            "run the job less often, or stop long runs with --schedule-timeout"
        }
        SkipReason::Deadline => "check that a node can run the job, or raise --schedule-deadline",
        SkipReason::Missed | SkipReason::Superseded | SkipReason::Paused => "",
    }
}

#[cfg(test)]
mod tests {
    use testkit::TestCluster;

    use super::*;

    #[test]
    fn dependency_is_named_after_later_runs_were_skipped() {
        let mut cluster = TestCluster::parse("cluster | db | dump job drover.schedule=@hourly after=db");
        let dump = |view: &View| Service::clone(view.service_by_name("dump").unwrap());
        cluster.edit(|draft| draft.put(Service { is_awaiting_dependencies: true, ..dump(draft.view()) }));
        for _ in 0..3 {
            let touched = store::Touched::between(&View::default(), &cluster.view);
            let plan = cluster.plan_stages(&[orchestrator::plan], &touched);
            cluster.apply(&plan);
            cluster.now = cluster.now.plus(std::time::Duration::from_secs(3600));
        }

        let found = findings(&cluster.view, &dump(&cluster.view), cluster.now);

        let [queued, skipped] = &found[..] else { panic!("{found:?}") };
        assert!(queued.reason.contains("waits for db") && skipped.help.contains("waits for db"), "{found:?}");
    }
}
