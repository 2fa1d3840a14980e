//! Replicas that fail again and again, or that have ended for good.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::Finding;
use model::{EndCause, Restarts, Task, TaskId, TaskState, Timestamp};
use orchestrator::DelayedStart;
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy};

use crate::Input;
use crate::conditions::Conditions;
use crate::failure::{Failure, advice, both_risks, kind_of};
use crate::replicas::{REPLACES_TASKS, Replicas, is_refused};

/// The time that a replica has to return after a single exit. The default restart delay is 5 s.
const SINGLE_EXIT_DELAY: Duration = Duration::from_secs(10);
/// The least uptime that ends a crash loop. A task also has to run twice as long as its predecessor.
const RECOVERY_UPTIME_MIN: Duration = Duration::from_secs(30);
/// The uptime or restart delay from which a program that exits with 0 counts as periodic work.
const PERIOD_MIN: Duration = Duration::from_secs(10);
/// The time for which failures are reported after the task runs again. It equals the time for which they affect the
/// scheduling.
const FAILURE_REPORT_PERIOD: Duration = Duration::from_secs(5 * 60);

/// A slot with a problem.
struct FailingSlot<'a> {
    current: &'a Task,
    /// The task that has failed last; absent if its node was lost, or if the history does not have it.
    failed: Option<&'a Task>,
}

/// Adds one problem for each kind of cause. Returns the replicas that have none, unless that applies to all.
pub(crate) fn examine<'a>(
    replicas: &Replicas<'a>,
    input: &Input<'_>,
    found: &mut Conditions,
) -> Option<Replicas<'a>> {
    let service = replicas.service;
    let starts = LazyCell::new(|| orchestrator::delayed_starts(replicas.view, service.id));
    let mut by_kind: BTreeMap<Kind, Vec<FailingSlot<'_>>> = BTreeMap::new();
    let mut tasks = Vec::new();
    for slot in replicas.slots() {
        found.note(|| recent_failures(replicas, slot, &starts, input.now));
        // A scheduled job is judged by its runs.
        if service.spec.schedule().is_some() {
            continue;
        }
        found.note(|| final_end(replicas, slot[0]));
        match inspect(replicas, slot, input.now) {
            Some((kind, failing)) => {
                let kind = if service.spec.mode.is_job() { Kind::JobFailed } else { kind };
                by_kind.entry(kind).or_default().push(failing);
            }
            None => tasks.extend_from_slice(slot),
        }
    }
    found.add(by_kind.iter().map(|(kind, slots)| problem(replicas, input.reports, *kind, slots)));
    (!by_kind.is_empty()).then_some(Replicas { tasks, ..*replicas })
}

/// Describes the failures of the current version in a slot.
fn recent_failures(
    replicas: &Replicas<'_>,
    slot: &[&Task],
    starts: &BTreeMap<TaskId, DelayedStart>,
    now: Timestamp,
) -> Option<Finding> {
    let mut failed = slot.iter().filter(|task| {
        task.spec_version == replicas.service.spec_version
            && task.has_ended_unexpectedly()
            && task.status.state != TaskState::Complete
    });
    let is_running = slot.iter().any(|task| task.is_live() && task.status.state == TaskState::Running);
    let last = failed
        .next()
        .filter(|it| !is_running || now.duration_since(it.status.at) <= FAILURE_REPORT_PERIOD)?;
    // Managers below format version 4 do not count restarts.
    let count = failed.count().max(last.restarts.total as usize) + 1;
    let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
    let next = match starts.get(&last.id) {
        Some(DelayedStart::At(next)) if *next > now => {
            format!("; the next try is in {} s", next.duration_since(now).as_secs() + 1)
        }
        Some(DelayedStart::At(_) | DelayedStart::After(_)) | None => String::new(),
    };
    let failure = Failure::new(replicas, last);
    Some(replicas.finding(last, &format!("{times}, {}{next}", failure.last_error()), &failure.advice()))
}

/// Describes the last task of a slot if it is not replaced.
fn final_end(replicas: &Replicas<'_>, last: &Task) -> Option<Finding> {
    let (service, state) = (replicas.service, last.status.state);
    let is_expected =
        state == TaskState::Shutdown || service.spec.mode.is_job() && state == TaskState::Complete;
    if last.desired_state != TaskState::Shutdown || !state.is_terminal() || is_expected {
        return None;
    }
    if orchestrator::revision::is_abandoned(replicas.view, service) {
        let reason = "it ended, and its release was rolled back";
        return Some(replicas.finding(last, reason, "the next deployment runs it again"));
    }
    let policy = "--restart-condition and --restart-max-attempts are the policy";
    let help = format!("drover service update --force {} starts it again; {policy}", replicas.name());
    Some(replicas.finding(last, "it ended, and by the service's restart policy it is not replaced", &help))
}

fn inspect<'a>(
    replicas: &Replicas<'_>,
    tasks: &[&'a Task],
    now: Timestamp,
) -> Option<(Kind, FailingSlot<'a>)> {
    let current = tasks[0];
    let has_ended = |task: &&Task| task.has_ended_unexpectedly();
    let is_complete = |task: &&Task| task.status.state == TaskState::Complete;
    if replicas.service.spec.mode.is_job() && tasks.iter().any(is_complete) {
        return None;
    }
    if current.desired_state.is_stop() {
        let slot = FailingSlot { current, failed: Some(current).filter(has_ended) };
        // The nodes of a global service get a new task regardless of the restart policy, unless the last one has failed.
        let is_final = slot.failed.is_some() || replicas.service.spec.mode.has_slots() || current.is_job;
        return (is_final && !replicas.has_finished(current)).then_some((Kind::NotRestarted, slot));
    }
    if is_refused(current) || current.restarts.consecutive == 0 && !has_ended(&current) {
        return None;
    }
    let failed =
        tasks.iter().copied().filter(has_ended).find(|task| task.spec_version == current.spec_version);
    let kind = failed.and_then(Task::end_cause).map_or(Kind::CrashLoop, kind_of);
    let slot = FailingSlot { current, failed };
    let is_harmless =
        failed.is_some_and(|task| is_periodic(replicas, task)) || has_recovered(&slot, kind, now);
    (!is_harmless).then_some((kind, slot))
}

/// Returns `true` if a task has ended as part of periodic work, for which services use the restart delay.
pub(crate) fn is_periodic(replicas: &Replicas<'_>, task: &Task) -> bool {
    let delay = replicas.service.spec.task.restart.as_ref().and_then(|policy| policy.delay);
    replicas.has_finished(task) && task.final_uptime().max(delay.unwrap_or_default()) >= PERIOD_MIN
}

fn has_recovered(FailingSlot { current, failed }: &FailingSlot<'_>, kind: Kind, now: Timestamp) -> bool {
    let may_recur = kind == Kind::OutOfMemory
        || !matches!(kind, Kind::ImageUnavailable | Kind::StartFailed) && current.restarts.consecutive > 1;
    let last_uptime = failed.map_or(Duration::ZERO, Task::final_uptime);
    let required = last_uptime.saturating_mul(2).clamp(RECOVERY_UPTIME_MIN, Restarts::STABLE_UPTIME);
    // The time of the status is that of the node, whose clock may differ.
    current.status.state == TaskState::Running
        && (!may_recur || now.duration_since(current.meta.updated_at) >= required)
}

fn problem(replicas: &Replicas<'_>, reports: &Reports, kind: Kind, slots: &[FailingSlot<'_>]) -> Detected {
    let tasks: Vec<&Task> = slots.iter().map(|slot| slot.current).collect();
    let last = slots.iter().filter_map(|slot| slot.failed).max_by_key(|task| task.status.at);
    let failure = last.map(|task| Failure::new(replicas, task));
    let is_final = tasks.iter().all(|task| task.desired_state.is_stop());
    let (cause, remedy) = match (&failure, is_final) {
        (Some(failure), false) => (failure.describe(), failure.remedy(reports)),
        (Some(failure), true) => (
            format!("{}, and it is not restarted", failure.describe()),
            fix_and_start_again(replicas, failure.remedy(reports)),
        ),
        (None, true) if tasks[0].is_job && tasks[0].is_stopping() => {
            let node = replicas.node_name(tasks[0]);
            let text = format!(
                "bring {node} back, which then reports the result; or switch it off, remove the node, and run the job again"
            );
            (
                format!("its task on {node} may still run, or may have completed"),
                Remedy::new(text, "a repetition may apply its work twice"),
            )
        }
        (None, true) => (
            "a task was stopped or lost with its node, and it is not restarted".to_owned(),
            start_again(replicas, "start it again"),
        ),
        (None, false) => (
            "its tasks end again and again".to_owned(),
            Remedy::new(advice(EndCause::Exit, replicas.name(), "its node"), REPLACES_TASKS),
        ),
    };
    let restarts: u64 = tasks.iter().map(|task| u64::from(task.restarts.total)).sum();
    let is_single_exit = matches!(kind, Kind::CrashLoop | Kind::JobFailed)
        && !is_final
        && tasks.iter().all(|task| task.restarts.consecutive <= 1);
    let problem = replicas
        .problem(kind, replicas.severity(&tasks), cause, remedy)
        .evidence([replicas.affected(&tasks), format!("restarts: {restarts}")])
        .delay(if is_single_exit { SINGLE_EXIT_DELAY } else { Duration::ZERO });
    match failure {
        Some(failure) => failure.add_evidence(problem, reports),
        None => problem,
    }
}

/// Extends the remedy for a cause to a task that is not restarted.
fn fix_and_start_again(replicas: &Replicas<'_>, fix: Remedy) -> Remedy {
    let text = format!("{}. An update starts it again; after another fix, force one", fix.text);
    let start = start_again(replicas, &text);
    // The command for a cause is an update itself.
    if fix.command.is_some() { Remedy { risk: both_risks(fix.risk, start.risk), ..fix } } else { start }
}

fn start_again(replicas: &Replicas<'_>, text: &str) -> Remedy {
    let risk = match replicas.service.spec.mode.is_job() {
        true => "the whole job runs again, including the tasks that have completed",
        false => {
            "replaces all tasks of the service, including those that run; they keep only the files in named volumes and bind mounts"
        }
    };
    Remedy::new(text, risk).command(replicas.command("update", &["--force"]))
}
