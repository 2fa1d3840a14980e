//! The tasks of a run: one per slot, and further attempts only if the restart policy has a maximum.
//!
//! A task may start only after its node has prepared it. Until then it can be replaced without the risk that the command
//! runs twice, so that no run is lost to a node that has just failed, such as the former leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{Mode, NodeId, RestartCondition, RestartPolicy, Run, Task, TaskState, Timestamp};

use super::{JobPlan, is_stopped, is_unstarted};
use crate::node_loss::{self, NodeLoss};
use crate::slots::SlotKey;
use crate::{global, service_plan};

/// The time for which a started task is kept after its node went down, so that it survives a restart of the daemon.
const NODE_RETURN_TIMEOUT: Duration = Duration::from_secs(60);

/// The slots in which a run may create tasks.
enum DesiredSlots {
    Numbers { total: u32, max_concurrent: u64 },
    Nodes(BTreeSet<NodeId>),
}

impl DesiredSlots {
    fn of(job: &JobPlan<'_, '_>, run: &Run) -> Self {
        if let Mode::ReplicatedJob { max_concurrent, total_completions } = job.service.spec.mode {
            return Self::Numbers {
                total: u32::try_from(total_completions).unwrap_or(u32::MAX),
                max_concurrent,
            };
        }
        Self::Nodes(global::nodes_of_run(job.draft.view(), job.service, run))
    }

    fn contains(&self, key: SlotKey) -> bool {
        match self {
            Self::Numbers { total, .. } => matches!(key, SlotKey::Slot(number) if number < *total),
            Self::Nodes(nodes) => matches!(key, SlotKey::Node(node) if nodes.contains(&node)),
        }
    }

    /// Returns the untried slots that may start beside the active ones.
    fn next(&self, active_count: usize, is_untried: impl Fn(&SlotKey) -> bool) -> Vec<SlotKey> {
        match self {
            Self::Numbers { total, max_concurrent } => {
                let free =
                    usize::try_from(*max_concurrent).unwrap_or(usize::MAX).saturating_sub(active_count);
                (0..*total).map(SlotKey::Slot).filter(is_untried).take(free).collect()
            }
            Self::Nodes(nodes) => nodes.iter().copied().map(SlotKey::Node).filter(is_untried).collect(),
        }
    }
}

/// Creates, starts and stops the tasks of a run. Returns the number of slots that are in progress.
pub(super) fn plan(job: &mut JobPlan<'_, '_>, run: &Run) -> usize {
    let desired = DesiredSlots::of(job, run);
    for (key, tasks) in by_slot(job, run) {
        // A task on a lost node may complete after its replacement was created.
        let is_needed = desired.contains(key) && !has_completed(&tasks);
        for task in tasks.iter().filter(|task| !task.desired_state.is_stop() && !task.is_completed()) {
            let state = match is_unstarted(task) {
                true if is_needed => unstarted_state(job, task),
                true => TaskState::Remove,
                false => started_state(job, task),
            };
            job.advance(task, state);
        }
    }
    let slots = by_slot(job, run);
    let mut active_count = 0;
    for (key, tasks) in &slots {
        if !tasks.iter().all(|task| is_stopped(job.draft.view(), task)) {
            active_count += 1;
        } else if let Some(time) = retry_time(job, tasks).filter(|_| desired.contains(*key)) {
            active_count += 1;
            if job.wait_until(time) {
                create(job, run, *key);
            }
        }
    }
    let next = desired.next(active_count, |key| !slots.contains_key(key));
    next.iter().for_each(|key| create(job, run, *key));
    active_count + next.len()
}

/// Returns the tasks of a run by slot, oldest first.
pub(super) fn by_slot(job: &JobPlan<'_, '_>, run: &Run) -> BTreeMap<SlotKey, Vec<Arc<Task>>> {
    let mut tasks = job.tasks_of(run);
    tasks.sort_by_key(|task| task.meta.created_at);
    let mut slots = BTreeMap::<_, Vec<_>>::new();
    for task in tasks {
        let node = task.node.filter(|_| !job.service.spec.mode.has_slots());
        slots.entry(node.map_or(SlotKey::Slot(task.slot), SlotKey::Node)).or_default().push(task);
    }
    slots
}

pub(super) fn has_completed(slot: &[Arc<Task>]) -> bool {
    slot.iter().any(|task| task.status.state == TaskState::Complete)
}

/// Returns the desired state of a task that has not started. A removed task does not count as an attempt.
fn unstarted_state(job: &JobPlan<'_, '_>, task: &Task) -> TaskState {
    // The update may correct whatever keeps the task from starting.
    let is_outdated = task.spec_version != job.service.spec_version;
    if is_outdated
        || task.status.state.is_terminal()
        || node_loss::loss_of(job.draft.view(), task).is_some()
        || job.excess_tasks.contains(&task.id)
    {
        TaskState::Remove
    } else if task.status.state == TaskState::Ready {
        TaskState::Complete
    } else {
        TaskState::Ready
    }
}

/// Returns the desired state of a task that may have started, or has failed before that.
fn started_state(job: &mut JobPlan<'_, '_>, task: &Task) -> TaskState {
    let view = job.draft.view();
    let must_stop = match node_loss::loss_of(view, task) {
        _ if task.status.state.is_terminal() => true,
        Some(NodeLoss::Gone) => {
            let down_since = task.node.and_then(|node| view.node(node)).map(|node| node.meta.updated_at);
            down_since.is_none_or(|time| job.wait_until(time.plus(NODE_RETURN_TIMEOUT)))
        }
        Some(NodeLoss::Drained) => true,
        None => job.excess_tasks.contains(&task.id),
    };
    if must_stop { TaskState::Shutdown } else { task.desired_state }
}

/// Returns the time of the next attempt in a slot whose tasks have stopped, if there is to be one. The condition alone
/// allows none, since clients send `on-failure` by default.
fn retry_time(job: &JobPlan<'_, '_>, slot: &[Arc<Task>]) -> Option<Timestamp> {
    let policy = job.service.spec.task.restart.as_ref()?;
    let is_allowed = policy.condition != RestartCondition::None && slot.len() as u64 <= policy.max_attempts;
    let last = slot.last().filter(|_| is_allowed && !has_completed(slot))?;
    Some(last.meta.updated_at.plus(policy.delay.unwrap_or(RestartPolicy::DELAY_DEFAULT)))
}

fn create(job: &mut JobPlan<'_, '_>, run: &Run, key: SlotKey) {
    let task = service_plan::new_task(job.service, key, job.env);
    job.draft.put(Task { run: Some(run.number), ..task });
}
