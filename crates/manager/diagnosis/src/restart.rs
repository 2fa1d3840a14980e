//! Replicas that fail again and again, or that have ended for good.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::Finding;
use model::{EndCause, Restarts, Task, TaskId, TaskState, Timestamp};
use orchestrator::DelayedStart;
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy, Severity};

use crate::conditions::Conditions;
use crate::failure::{Failure, advice, kind_of};
use crate::replicas::{Replicas, is_refused};
use crate::{Input, change};

/// The time that a replica has to return after a single exit. The default restart delay is 5 s.
const SINGLE_EXIT_DELAY: Duration = problem::latency::checked_delay(Duration::from_secs(10));
/// The least uptime that ends a crash loop. A task also has to run twice as long as its predecessor.
const RECOVERY_UPTIME_MIN: Duration = Duration::from_secs(30);
/// The uptime or restart delay from which a program that exits with 0 counts as periodic work.
const PERIOD_MIN: Duration = Duration::from_secs(10);
/// The time for which failures are reported after the task runs again. It equals the time for which they affect the
/// scheduling.
const FAILURE_REPORT_PERIOD: Duration = Duration::from_secs(5 * 60);
/// The time within which two crashes of a replica that has recovered from both are reported.
const RECURRENCE_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);

/// The state of a slot, from which its problem and its findings follow.
#[derive(Clone, Copy)]
struct Slot<'a> {
    current: &'a Task,
    /// The task that has failed last; absent if its node was lost, or if the history does not have it.
    failed: Option<&'a Task>,
    state: SlotState,
}

#[derive(Clone, Copy)]
enum SlotState {
    /// It has not failed, has recovered, or is the subject of another rule.
    Normal,
    Restarting(Kind),
    NotRestarted,
    /// Its program has done its work, and is not restarted.
    Finished,
}

/// Adds one problem for each kind of cause. Returns the replicas that have none, unless that applies to all.
pub(crate) fn examine<'a>(
    replicas: &Replicas<'a>,
    input: &Input<'_>,
    found: &mut Conditions,
) -> Option<Replicas<'a>> {
    let service = replicas.service;
    let starts = LazyCell::new(|| orchestrator::delayed_starts(replicas.view, service.id));
    let mut by_kind: BTreeMap<Kind, Vec<Slot<'_>>> = BTreeMap::new();
    let mut tasks = Vec::new();
    for history in replicas.slots() {
        let slot = inspect(replicas, history, input.now);
        found.note(|| recent_failures(replicas, slot, history, &starts, input.now));
        if matches!(slot.state, SlotState::NotRestarted | SlotState::Finished) {
            found.note(|| [final_end(replicas, slot.current)]);
        }
        let kind = match slot.state {
            SlotState::Normal | SlotState::Finished => {
                tasks.extend_from_slice(history);
                continue;
            }
            SlotState::Restarting(_) | SlotState::NotRestarted if service.spec.mode.is_job() => {
                Kind::JobFailed
            }
            SlotState::Restarting(kind) => kind,
            SlotState::NotRestarted => Kind::NotRestarted,
        };
        by_kind.entry(kind).or_default().push(slot);
    }
    found.add(by_kind.iter().map(|(kind, slots)| problem(replicas, input.reports, *kind, slots)));
    found.add(recurring_crash(replicas, input).filter(|_| by_kind.is_empty()));
    (!by_kind.is_empty()).then_some(Replicas { tasks, ..*replicas })
}

/// Reports replicas that run for a while between their crashes, as with a leak. Quicker ones are a crash loop.
fn recurring_crash(replicas: &Replicas<'_>, input: &Input<'_>) -> Option<Detected> {
    let is_crash = |task: &&Task| {
        task.has_ended_unexpectedly()
            && !replicas.has_finished(task)
            && matches!(task.end_cause(), Some(EndCause::Exit | EndCause::OutOfMemory | EndCause::Unhealthy))
            && task.spec_version == replicas.service.spec_version
            && task.final_uptime() >= RECOVERY_UPTIME_MIN
            && input.now.duration_since(task.status.at) <= RECURRENCE_PERIOD
    };
    let mut crashes = Vec::from_iter(replicas.tasks.iter().copied().filter(is_crash));
    crashes.sort_by_key(|task| task.status.at);
    let [first, .., last] = crashes[..] else { return None };
    // Replicas that crash together have one cause, such as the restart of their database.
    if replicas.service.spec.mode.is_job() || last.status.at < first.status.at.plus(RECOVERY_UPTIME_MIN) {
        return None;
    }
    let change = change::before(replicas, first.meta.created_at).map(|it| format!("it crashes since {it}"));
    let failure = Failure::new(replicas, last);
    let cause = format!(
        "its replicas have crashed {} times within a day, and run again: {}",
        crashes.len(),
        failure.describe()
    );
    let problem = replicas
        .problem(Kind::RecurringCrash, Severity::Warning, cause, failure.remedy(input.reports))
        .evidence([format!(
            "it had run for {}",
            format::duration::human(last.final_uptime()).to_lowercase()
        )]);
    Some(failure.add_evidence(problem.evidence(change), input.reports))
}

/// Describes the failures of the current version in a slot.
fn recent_failures(
    replicas: &Replicas<'_>,
    slot: Slot<'_>,
    history: &[&Task],
    starts: &BTreeMap<TaskId, DelayedStart>,
    now: Timestamp,
) -> Option<Finding> {
    let is_counted = |task: &Task| {
        task.spec_version == replicas.service.spec_version && task.status.state != TaskState::Complete
    };
    let is_running = slot.current.is_live() && slot.current.status.state == TaskState::Running;
    let last = slot.failed.filter(|it| {
        is_counted(it) && (!is_running || now.duration_since(it.status.at) <= FAILURE_REPORT_PERIOD)
    })?;
    // Stored tasks of early formats have no count of restarts.
    let stored = history.iter().filter(|task| is_counted(task) && task.has_ended_unexpectedly()).count();
    let count = stored.max(last.restarts.total as usize + 1);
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

/// Describes a task that is not replaced.
fn final_end(replicas: &Replicas<'_>, last: &Task) -> Finding {
    if orchestrator::revision::is_abandoned(replicas.view, replicas.service) {
        let reason = "it ended, and its release was rolled back";
        return replicas.finding(last, reason, "the next deployment runs it again");
    }
    let reason = match is_result_unknown(last) {
        true => "it may still run, and is not replaced",
        false => "it ended, and by the service's restart policy it is not replaced",
    };
    replicas.finding(last, reason, &start_again(replicas, last).text)
}

fn inspect<'a>(replicas: &Replicas<'_>, tasks: &[&'a Task], now: Timestamp) -> Slot<'a> {
    let (spec, current) = (&replicas.service.spec, tasks[0]);
    let candidates = if current.desired_state.is_stop() { &tasks[..1] } else { tasks };
    let failed = candidates
        .iter()
        .copied()
        .find(|task| task.has_ended_unexpectedly() && task.spec_version == current.spec_version);
    let kind = failed.and_then(Task::end_cause).map_or(Kind::CrashLoop, kind_of);
    let slot = Slot { current, failed, state: SlotState::Normal };
    let is_complete = spec.mode.is_job() && tasks.iter().any(|task| task.status.state == TaskState::Complete);
    // A scheduled job is judged by its runs.
    if is_complete || spec.schedule().is_some() {
        return slot;
    }
    if current.desired_state.is_stop() {
        // The nodes of a global service get a new task regardless of the restart policy, unless the last one has failed.
        let is_final = failed.is_some() || spec.mode.has_slots() || current.is_job;
        let state =
            if replicas.has_finished(current) { SlotState::Finished } else { SlotState::NotRestarted };
        return if is_final { Slot { state, ..slot } } else { slot };
    }
    let is_normal = is_refused(current)
        || current.restarts.consecutive == 0 && !current.has_ended_unexpectedly()
        || failed.is_some_and(|task| is_periodic(replicas, task))
        || has_recovered(slot, kind, now);
    if is_normal { slot } else { Slot { state: SlotState::Restarting(kind), ..slot } }
}

/// Returns `true` if a task has ended as part of periodic work, for which services use the restart delay.
pub(crate) fn is_periodic(replicas: &Replicas<'_>, task: &Task) -> bool {
    let delay = replicas.service.spec.task.restart.as_ref().and_then(|policy| policy.delay);
    replicas.has_finished(task) && task.final_uptime().max(delay.unwrap_or_default()) >= PERIOD_MIN
}

fn has_recovered(Slot { current, failed, state: _ }: Slot<'_>, kind: Kind, now: Timestamp) -> bool {
    let may_recur = kind == Kind::OutOfMemory
        || !matches!(kind, Kind::ImageUnavailable | Kind::StartFailed) && current.restarts.consecutive > 1;
    let last_uptime = failed.map_or(Duration::ZERO, Task::final_uptime);
    let required = last_uptime.saturating_mul(2).clamp(RECOVERY_UPTIME_MIN, Restarts::STABLE_UPTIME);
    // The time of the status is that of the node, whose clock may differ.
    current.status.state == TaskState::Running
        && (!may_recur || now.duration_since(current.meta.updated_at) >= required)
}

fn problem(replicas: &Replicas<'_>, reports: &Reports, kind: Kind, slots: &[Slot<'_>]) -> Detected {
    let tasks: Vec<&Task> = slots.iter().map(|slot| slot.current).collect();
    let last = slots.iter().filter_map(|slot| slot.failed).max_by_key(|task| task.status.at);
    let failure = last.map(|task| Failure::new(replicas, task));
    let is_final = tasks.iter().all(|task| task.desired_state.is_stop());
    let (cause, remedy) = match (&failure, is_final) {
        (Some(failure), false) => (failure.describe(), failure.remedy(reports)),
        (Some(failure), true) => {
            let start = start_again(replicas, tasks[0]);
            let text = format!("{}. {}", failure.remedy(reports).text, start.text);
            (format!("{}, and it is not restarted", failure.describe()), Remedy { text, ..start })
        }
        (None, true) if orchestrator::may_have_finished(tasks[0]) => (
            "it exited with 0 during the shutdown of its host, and may not have finished its work".to_owned(),
            start_again(replicas, tasks[0]),
        ),
        (None, true) if is_result_unknown(tasks[0]) => (
            format!("its task on {} may still run, or may have completed", replicas.node_name(tasks[0])),
            start_again(replicas, tasks[0]),
        ),
        (None, true) => (
            "a task was stopped or lost with its node, and it is not restarted".to_owned(),
            start_again(replicas, tasks[0]),
        ),
        (None, false) => (
            "its tasks end again and again".to_owned(),
            Remedy::advice(advice(EndCause::Exit, replicas.name(), "its node")),
        ),
    };
    let failed = replicas.tasks.iter().filter(|task| task.spec_version == replicas.service.spec_version);
    let first_failure = failed.filter(|task| task.has_ended_unexpectedly()).map(|task| task.status.at).min();
    let restarts: u64 = tasks.iter().map(|task| u64::from(task.restarts.total)).sum();
    let is_single_exit = matches!(kind, Kind::CrashLoop | Kind::JobFailed)
        && !is_final
        && tasks.iter().all(|task| task.restarts.consecutive <= 1);
    let problem = replicas
        .problem(kind, replicas.severity(&tasks), cause, remedy)
        .evidence([replicas.affected(&tasks), format!("restarts: {restarts}")])
        .evidence(
            first_failure
                .and_then(|at| change::before(replicas, at))
                .map(|it| format!("it fails since {it}")),
        )
        .delay(if is_single_exit { SINGLE_EXIT_DELAY } else { Duration::ZERO });
    match failure {
        Some(failure) => failure.add_evidence(problem, reports),
        None => problem,
    }
}

fn is_result_unknown(task: &Task) -> bool {
    task.is_job && task.is_stopping()
}

/// Returns the remedy for a task that is not replaced. It has no command, since a new task may end in the same way.
fn start_again(replicas: &Replicas<'_>, last: &Task) -> Remedy {
    if is_result_unknown(last) {
        let node = replicas.node_name(last);
        let text = format!(
            "bring {node} back, which then reports the result; or switch it off, remove the node, and run the job again"
        );
        return Remedy::new(text, "a repetition may apply its work twice");
    }
    let text = "`service update --force` starts it again";
    if orchestrator::may_have_finished(last) {
        return Remedy::new(format!("check its result; {text}"), "a repetition may apply its work twice");
    }
    match (replicas.service.spec.mode.is_job(), replicas.counts().0) {
        (_, 0) => Remedy::advice(text),
        (true, _) => Remedy::new(text, "the tasks that have completed run again too"),
        (false, _) => Remedy::new(text, "the replicas that run are replaced too"),
    }
}
