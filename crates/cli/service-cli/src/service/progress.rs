//! The progress of a service, computed from one snapshot of its tasks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine_json::{Service, Task};
use format::{ellipsize, short_id};

use super::converge::dependencies::wait_reason;

/// The task states on the way to running, in order.
const STARTUP_STATES: [&str; 9] =
    ["new", "allocated", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running"];
/// The state of a task that has exited with 0.
const COMPLETE: &str = "complete";
/// Above this number of tasks, only the total is shown, and at most this many tasks with an error.
const LINES_MAX: usize = 20;
/// The maximum length of a displayed error: a line must fit a terminal of 80 columns, or redrawing it in place fails.
pub(super) const ERROR_CHARACTERS_MAX: usize = 68;
const BAR_WIDTH: usize = 50;

/// The progress of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Progress {
    /// A summary, such as `overall progress: 1 out of 3 tasks`.
    pub overall: String,
    /// One line per task, or only those with an error if there are too many.
    pub lines: Vec<TaskLine>,
    pub is_converged: bool,
    /// The reason why a job can never complete.
    pub failure: Option<String>,
}

/// The progress of one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TaskLine {
    /// The slot or node of the task, such as `1/3`.
    pub label: String,
    pub stage: LineStatus,
}

/// The status of one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LineStatus {
    /// The task does not exist yet.
    NotCreated,
    /// The task is in this state.
    InState(String),
    /// The task failed, cannot be scheduled, waits or does not listen, for this reason.
    Failing(String),
}

impl TaskLine {
    /// Returns the line with a progress bar.
    pub(crate) fn show(&self) -> String {
        match &self.stage {
            LineStatus::NotCreated => format!("{}: ", self.label),
            LineStatus::Failing(reason) => format!("{}: {reason} ", self.label),
            LineStatus::InState(state) => {
                let steps = STARTUP_STATES.iter().position(|step| step == state).map_or(0, |at| at + 1);
                let filled_width = if state == COMPLETE {
                    BAR_WIDTH
                } else {
                    (BAR_WIDTH * steps / STARTUP_STATES.len()).max(1)
                };
                let (done, left) = ("=".repeat(filled_width), " ".repeat(BAR_WIDTH - filled_width));
                format!("{}: {state:<9} [{done}>{left}] ", self.label)
            }
        }
    }
}

/// Computes the progress of a service from its up-to-date tasks and the nodes that are not down.
pub(crate) fn service_progress(
    service: &Service,
    tasks: &[Task],
    nodes: &BTreeSet<String>,
    is_rollback: bool,
) -> Progress {
    let without_tasks =
        |overall, is_converged| Progress { overall, lines: Vec::new(), is_converged, failure: None };
    if let Some(reason) = wait_reason(service) {
        return without_tasks(reason.to_owned(), false);
    }
    if service.schedule_status.is_some() {
        return without_tasks("job progress: scheduled".to_owned(), true);
    }
    let mode = &service.spec.mode;
    let verb = if is_rollback { "rolling back update" } else { "overall progress" };
    if let Some(job) = mode.replicated_job {
        let total = job.total_completions.or(job.max_concurrent).unwrap_or(1);
        return job_progress(tasks, total, |task| {
            format!("{:>1$}/{total}", task.slot + 1, total.to_string().len())
        });
    }
    if mode.global_job.is_some() {
        let nodes: BTreeSet<&str> = tasks.iter().map(|task| task.node_id.as_str()).collect();
        // Without tasks, the number of nodes that match the constraints is unknown.
        return job_progress(tasks, nodes.len().max(1) as u64, |task| short_id(&task.node_id).to_owned());
    }
    if let Some(replicated) = mode.replicated {
        let replicas = replicated.replicas.unwrap_or(1);
        let mut slots = current_by_slot(tasks, nodes, |task| task.slot.to_string());
        // Slots that were scaled away may still have their ended tasks.
        for task in finished_tasks(service, tasks) {
            if (slots.len() as u64) < replicas {
                slots.entry(task.slot.to_string()).or_insert(task);
            }
        }
        return replicated_progress(service, slots, replicas, verb);
    }
    let finished = finished_tasks(service, tasks).map(|task| (task.node_id.clone(), task));
    let tasks: BTreeMap<_, _> =
        finished.chain(current_by_slot(tasks, nodes, |task| task.node_id.clone())).collect();
    let running = running_count(service, tasks.values().copied());
    let lines = tasks
        .iter()
        .map(|(node, task)| TaskLine { label: short_id(node).to_owned(), stage: line_status(task) });
    Progress {
        overall: match tasks.len() {
            0 => format!("{verb}: waiting for new tasks"),
            count => format!("{verb}: {running} out of {count} tasks"),
        },
        lines: if tasks.len() > LINES_MAX { failing_lines(lines) } else { lines.collect() },
        is_converged: !tasks.is_empty() && running == tasks.len(),
        failure: None,
    }
}

fn replicated_progress(
    service: &Service,
    slots: BTreeMap<String, &Task>,
    replicas: u64,
    verb: &str,
) -> Progress {
    let mut tasks: Vec<&Task> = slots.into_values().collect();
    tasks.sort_by_key(|task| task.slot);
    let running = running_count(service, tasks.iter().copied()) as u64;
    let count = usize::try_from(replicas).unwrap_or(usize::MAX);
    let width = replicas.to_string().len();
    let line = |at: usize, task: Option<&&Task>| TaskLine {
        label: format!("{:>width$}/{replicas}", at + 1),
        stage: task.map_or(LineStatus::NotCreated, |task| line_status(task)),
    };
    let lines = match count > LINES_MAX {
        true => failing_lines(tasks.iter().enumerate().map(|(at, task)| line(at, Some(task)))),
        false => (0..count).map(|at| line(at, tasks.get(at))).collect(),
    };
    Progress {
        overall: format!("{verb}: {running} out of {replicas} tasks"),
        lines,
        is_converged: running == replicas,
        failure: None,
    }
}

/// Returns a warning if some replicas of a service run, and all others wait for a node or an address. An update that has ended
/// gets no further than that.
pub(crate) fn waiting_replicas_warning(
    service: &Service,
    tasks: &[Task],
    nodes: &BTreeSet<String>,
) -> Option<String> {
    let replicas = service.spec.mode.replicated?.replicas.filter(|_| service.pending_update.is_none())?;
    let own = tasks.iter().filter(|task| task.service_id == service.id);
    let (waiting, placed): (Vec<_>, Vec<_>) =
        current_by_slot(own, nodes, |task| task.slot.to_string()).into_values().partition(|task| {
            matches!(task.status.state.as_str(), "new" | "pending") && !task.status.err.is_empty()
        });
    let (name, reason) = (&service.spec.name, &waiting.first()?.status.err);
    let running = running_count(service, placed.into_iter());
    (running > 0 && (running + waiting.len()) as u64 == replicas).then(|| format!(
        "WARNING: {name}: {running} of {replicas} replicas run, and the rest wait: {reason}; see `drover service why {name}`"
    ))
}

/// Returns only the lines with an error, of which there may be many.
fn failing_lines(lines: impl Iterator<Item = TaskLine>) -> Vec<TaskLine> {
    lines.filter(|line| matches!(line.stage, LineStatus::Failing(_))).take(LINES_MAX).collect()
}

/// Returns the progress of a job, of which each slot, named by `label`, must complete once.
fn job_progress(tasks: &[Task], total: u64, label: impl Fn(&Task) -> String) -> Progress {
    let mut slots: BTreeMap<String, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        slots.entry(label(task)).or_default().push(task);
    }
    let representatives: Vec<(String, &Task)> =
        slots.into_iter().filter_map(|(label, tasks)| Some((label, representative_task(&tasks)?))).collect();
    let complete = representatives.iter().filter(|(_, task)| task.status.state == COMPLETE).count() as u64;
    let abandoned: Vec<_> = representatives.iter().filter(|(_, task)| is_abandoned(task)).collect();
    let lines = representatives
        .iter()
        .map(|(label, task)| TaskLine { label: label.clone(), stage: line_status(task) });
    let failure =
        abandoned.first().filter(|_| complete + abandoned.len() as u64 >= total).map(|(_, task)| {
            let (count, error) = (abandoned.len(), task.status.err.as_str());
            format!("{count} of {total} tasks failed and are not retried: {error}")
        });
    Progress {
        overall: format!("job progress: {complete} out of {total} complete"),
        lines: if representatives.len() > LINES_MAX { failing_lines(lines) } else { lines.collect() },
        is_converged: complete >= total,
        failure,
    }
}

/// Returns the task that represents a slot of a job: a completed one, else one that is still desired, else the newest.
fn representative_task<'a>(tasks: &[&'a Task]) -> Option<&'a Task> {
    let order = |task: &&&Task| (task.status.state == COMPLETE, !is_abandoned(task), task.created_at);
    tasks.iter().max_by_key(order).copied()
}

/// Returns `true` if the task did not complete and is not retried. One that ran when its node went down may still
/// complete.
fn is_abandoned(task: &Task) -> bool {
    matches!(task.desired_state.as_str(), "shutdown" | "remove")
        && !matches!(task.status.state.as_str(), COMPLETE | "running")
}

/// Returns, for each slot, the task that is desired most and, among those, least advanced: the one that is waited for.
fn current_by_slot<'a>(
    tasks: impl IntoIterator<Item = &'a Task>,
    nodes: &BTreeSet<String>,
    slot_key: impl Fn(&Task) -> String,
) -> BTreeMap<String, &'a Task> {
    let mut best: BTreeMap<String, &Task> = BTreeMap::new();
    for task in tasks {
        let is_desired = state_rank(&task.desired_state) <= STARTUP_STATES.len();
        let is_reachable = task.node_id.is_empty() || nodes.contains(&task.node_id);
        if !is_desired || !is_reachable {
            continue;
        }
        let order = |task: &Task| (state_rank(&task.desired_state), state_rank(&task.status.state));
        best.entry(slot_key(task))
            .and_modify(|current| {
                if order(task) < order(current) {
                    *current = task;
                }
            })
            .or_insert(task);
    }
    best
}

/// Returns the tasks of each slot of a service, the newest first. The slots of global services are their nodes.
pub(crate) fn slots<'a>(service: &Service, tasks: &'a [Task]) -> BTreeMap<(u32, &'a str), Vec<&'a Task>> {
    let is_global = service.spec.mode.global.is_some() || service.spec.mode.global_job.is_some();
    let mut slots: BTreeMap<_, Vec<&Task>> = BTreeMap::new();
    for task in tasks.iter().filter(|task| task.service_id == service.id && task.desired_state != "remove") {
        slots.entry((task.slot, if is_global { task.node_id.as_str() } else { "" })).or_default().push(task);
    }
    slots.values_mut().for_each(|slot| slot.sort_by_key(|task| Reverse(task.created_at)));
    slots
}

fn finished_tasks<'a>(service: &Service, tasks: &'a [Task]) -> impl Iterator<Item = &'a Task> {
    slots(service, tasks).into_values().map(|slot| slot[0]).filter(|task| has_finished(service, task))
}

/// Returns `true` if the newest task of a slot has exited with 0 and is not replaced. Managers create a replacement in
/// the same write that shuts a task down.
fn has_finished(service: &Service, task: &Task) -> bool {
    let policy = service.spec.task_template.restart_policy.as_ref();
    let runs_once = policy.is_some_and(|policy| matches!(policy.condition.as_str(), "none" | "on-failure"));
    task.status.state == COMPLETE && (runs_once || task.desired_state == "shutdown")
}

fn state_rank(state: &str) -> usize {
    STARTUP_STATES.iter().position(|step| *step == state).map_or(STARTUP_STATES.len() + 1, |at| at + 1)
}

/// Returns the number of tasks that need not be waited for. One that waits for a port may be a standby that never
/// listens, so it counts if another one is ready and no update is in progress.
fn running_count<'a>(service: &Service, tasks: impl Iterator<Item = &'a Task>) -> usize {
    let (ready, waiting): (Vec<_>, Vec<_>) = tasks
        .filter(|task| is_running(task) || has_finished(service, task))
        .partition(|task| !is_running(task) || task.status.awaited_ports.is_empty());
    let state = service.update_status.as_ref().map(|status| status.state.as_str());
    let is_updating = matches!(state, Some("updating" | "rollback_started"));
    if is_updating || ready.is_empty() { ready.len() } else { ready.len() + waiting.len() }
}

fn is_running(task: &Task) -> bool {
    task.desired_state == "running" && task.status.state == "running"
}

fn line_status(task: &Task) -> LineStatus {
    if task.status.problem().is_empty() {
        return LineStatus::InState(task.status.state.clone());
    }
    LineStatus::Failing(ellipsize(&task.status.problem().replace('\n', " "), ERROR_CHARACTERS_MAX))
}

#[cfg(test)]
mod tests {
    use engine_json::{EmptyObject, Replicated, ReplicatedJob};

    use super::*;

    /// Parses tasks such as `1 running running a` (slot, desired state, observed state, node).
    fn tasks(text: &str) -> Vec<Task> {
        let task = |words: Vec<&str>| {
            let mut task =
                Task { slot: words[0].parse().unwrap(), desired_state: words[1].into(), ..Task::default() };
            task.status.state = words[2].into();
            task.node_id = words.get(3).copied().unwrap_or_default().into();
            task.status.err =
                words[3.min(words.len())..].get(1..).map(|rest| rest.join(" ")).unwrap_or_default();
            task
        };
        text.split('|')
            .map(|one| one.split_whitespace().collect::<Vec<_>>())
            .filter(|words| !words.is_empty())
            .map(task)
            .collect()
    }

    fn check(replicas: Option<u64>, text: &str, overall: &str, lines: &[&str], is_converged: bool) {
        let mut service = Service::default();
        match replicas {
            Some(replicas) => service.spec.mode.replicated = Some(Replicated { replicas: Some(replicas) }),
            None => service.spec.mode.global = Some(EmptyObject {}),
        }
        let nodes = ["a", "b"].map(str::to_owned).into();

        let progress = service_progress(&service, &tasks(text), &nodes, false);

        assert_eq!(progress.overall, overall, "{text}");
        assert_eq!(progress.is_converged, is_converged, "{text}");
        let rendered: Vec<String> = progress
            .lines
            .iter()
            .map(|line| line.show().split(" [").next().unwrap().trim().to_owned())
            .collect();
        assert_eq!(rendered, lines, "{text}");
    }

    #[test]
    fn task_that_waits_for_a_port_converges_only_as_a_standby() {
        let mut tasks = tasks("1 running running a | 2 running running a");
        tasks[0].status.awaited_ports = vec![80];
        for (replicas, state, expected) in
            [(1, "completed", false), (2, "updating", false), (2, "completed", true)]
        {
            let spec = serde_json::json!({"Mode": {"Replicated": {"Replicas": replicas}}});
            let service = serde_json::json!({"Spec": spec, "UpdateStatus": {"State": state}});
            let service = serde_json::from_value(service).unwrap();

            let progress = service_progress(&service, &tasks[..replicas], &["a".to_owned()].into(), false);

            assert_eq!(progress.is_converged, expected, "{replicas} {state}");
        }
    }

    #[test]
    fn replicas_are_counted_by_slot() {
        check(Some(2), "", "overall progress: 0 out of 2 tasks", &["1/2:", "2/2:"], false);
        check(
            Some(2),
            "1 running running a | 2 running preparing b",
            "overall progress: 1 out of 2 tasks",
            &["1/2: running", "2/2: preparing"],
            false,
        );
        check(
            Some(2),
            "1 running running a | 2 running running b | 2 shutdown running a",
            "overall progress: 2 out of 2 tasks",
            &["1/2: running", "2/2: running"],
            true,
        );
        check(Some(1), "1 running running gone", "overall progress: 0 out of 1 tasks", &["1/1:"], false);
        check(
            Some(1),
            "1 running pending a no suitable node",
            "overall progress: 0 out of 1 tasks",
            &["1/1: no suitable node"],
            false,
        );
        check(Some(0), "", "overall progress: 0 out of 0 tasks", &[], true);
        check(
            Some(30),
            "1 running running a | 2 running pending a no suitable node",
            "overall progress: 1 out of 30 tasks",
            &["2/30: no suitable node"],
            false,
        );
    }

    #[test]
    fn task_that_exits_with_0_counts_unless_it_is_replaced() {
        let (none, one) = ("overall progress: 0 out of 1 tasks", "overall progress: 1 out of 1 tasks");
        check(Some(1), "1 shutdown complete gone | 1 shutdown failed a", one, &["1/1: complete"], true);
        check(Some(1), "1 shutdown complete a | 2 shutdown complete a", one, &["1/1: complete"], true);
        check(None, "0 shutdown complete a", one, &["a: complete"], true);
        check(Some(1), "1 running complete a", none, &["1/1: complete"], false);
        check(Some(1), "1 ready ready a | 1 shutdown complete a", none, &["1/1: ready"], false);
        check(Some(1), "1 shutdown failed a | 1 shutdown complete a", none, &["1/1:"], false);
        check(Some(1), "1 remove complete a", none, &["1/1:"], false);
    }

    #[test]
    fn global_services_are_counted_by_node() {
        check(None, "", "overall progress: waiting for new tasks", &[], false);
        check(
            None,
            "0 running running a | 0 running starting b",
            "overall progress: 1 out of 2 tasks",
            &["a: running", "b: starting"],
            false,
        );
        check(None, "0 running running a", "overall progress: 1 out of 1 tasks", &["a: running"], true);
    }

    #[test]
    fn job_is_done_when_every_slot_has_completed() {
        let job = |text: &str| {
            let mut service = Service::default();
            let job = ReplicatedJob { max_concurrent: Some(2), total_completions: Some(3) };
            service.spec.mode.replicated_job = Some(job);
            service_progress(&service, &tasks(text), &BTreeSet::new(), false)
        };

        let unfinished = job("0 complete running a | 1 shutdown failed a exit 1 | 1 ready preparing b");
        let done = job(
            "0 complete complete a | 1 shutdown failed a exit 1 | 1 complete complete b | 2 complete complete a",
        );
        let failed = job("0 complete complete a | 1 shutdown failed a exit 1 | 2 complete complete b");
        let fails = job("0 complete complete a | 1 shutdown failed a exit 1 | 2 complete running b");

        assert_eq!(unfinished.overall, "job progress: 0 out of 3 complete");
        assert_eq!(unfinished.lines[1].stage, LineStatus::InState("preparing".into()));
        assert_eq!((done.is_converged, done.failure), (true, None));
        assert_eq!((failed.is_converged, fails.failure), (false, None));
        let lost = job("0 complete complete a | 1 shutdown running b | 2 complete complete a");
        assert_eq!((lost.is_converged, lost.failure), (false, None));
        let failure = "1 of 3 tasks failed and are not retried: exit 1";
        assert_eq!(failed.failure.as_deref(), Some(failure));
    }

    #[test]
    fn progress_bars_advance_with_the_task_state() {
        let bar =
            |state: &str| TaskLine { label: "1/1".into(), stage: LineStatus::InState(state.into()) }.show();

        assert_eq!(bar("running"), format!("1/1: running   [{}>] ", "=".repeat(50)));
        assert!(bar("new").len() == bar("running").len() && bar("new").contains("[=====>"));
    }
}
