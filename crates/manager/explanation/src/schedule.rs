//! Findings about the runs of a scheduled job.

use model::{Run, RunState, Service, SkipReason, StopReason, Timestamp};
use store::View;

use crate::{Finding, waiting};

/// Returns the failure of the last run, and the reason why the newest one has not started.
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
    let unstarted = service.runs().last().and_then(|run| {
        if let RunState::Skipped(reason) = run.state {
            return Some(finding(run, "run skipped", &run.reason(), skip_help(reason)));
        }
        (run.state == RunState::Queued).then(|| {
            let reason = waiting::waiting_reason(view, service, now);
            let reason = reason.as_deref().unwrap_or("waits until the tasks of earlier runs have stopped");
            finding(run, "run queued", &format!("it {reason}"), "")
        })
    });
    failure.into_iter().chain(unstarted).collect()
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
