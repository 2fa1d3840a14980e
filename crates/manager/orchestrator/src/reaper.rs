//! The task reaper: deletes old ended tasks, and specs without references.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{ClusterSpec, Service, ServiceId, SpecVersion, Task, TaskId, TaskState, Timestamp};
use store::{Draft, ServiceExtent, Touched, View};

use crate::restart;
use crate::scope::Scope;
use crate::slots::{Slot, Slots};

/// Deletes unneeded tasks of a service in the planned slots, and its unused specs.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, scope: Scope<'_>, now: Timestamp) {
    let view = draft.view();
    let tasks: Vec<&Task> = scope.tasks(view, id).map(|task| &**task).collect();
    let removed =
        tasks.iter().filter(|task| task.desired_state == TaskState::Remove && has_ended(view, task));
    let mut deleted: BTreeSet<TaskId> = removed.map(|task| task.id).collect();
    if let Some(service) = view.service(id) {
        deleted.extend(history(view, service, scope, &tasks));
    }
    let retained = tasks.iter().filter(|task| deleted.contains(&task.id));
    let retained: Vec<(TaskId, Timestamp)> = retained
        .filter_map(|task| Some((task.id, retention_end(view, task).filter(|end| *end > now)?)))
        .collect();
    deleted.retain(|task| retained.iter().all(|(retained, _)| retained != task));
    let candidates: BTreeSet<SpecVersion> = match scope {
        Scope::All => view.templates_of_service(id).map(|spec| spec.id.version).collect(),
        // Only a deleted task can be the last one of its version.
        Scope::Changed(_) => {
            tasks.iter().filter(|task| deleted.contains(&task.id)).map(|task| task.spec_version).collect()
        }
    };
    let unused = unused_versions(view, id, candidates, &deleted);
    for (_, end) in retained {
        draft.wake_at(end, Touched::for_service(id, ServiceExtent::Whole));
    }
    for task in deleted {
        draft.delete(task);
    }
    for version in unused {
        draft.delete(model::TaskTemplateId { service: id, version });
    }
}

/// Returns the time until which a task with fencing may run on a node that cannot report it. The scheduler waits for it.
fn retention_end(view: &View, task: &Task) -> Option<Timestamp> {
    let spec = view.template(task.template_id()).filter(|_| task.may_be_running())?;
    Some(task.meta.updated_at.plus(model::fencing_delay(spec)?))
}

/// Returns `true` if the task never ran, has ended, or was on a removed node.
fn has_ended(view: &View, task: &Task) -> bool {
    let state = task.status.state;
    let is_nodeless = || task.node.is_none_or(|node| view.node(node).is_none());
    state < TaskState::Assigned || state.is_terminal() || is_nodeless()
}

/// Returns the oldest ended tasks of each slot beyond the history limit. `tasks` is ordered by slot.
fn history(view: &View, service: &Service, scope: Scope<'_>, tasks: &[&Task]) -> Vec<TaskId> {
    let Some(limit) = history_limit(view, service) else { return Vec::new() };
    if tasks.chunk_by(|a, b| a.slot == b.slot).all(|slot| slot.len() <= limit) {
        return Vec::new();
    }
    let slots = Slots::of(view, service, scope);
    // Completed tasks of a job are kept, since their slots would run again otherwise.
    let is_result = |task: &Task| service.spec.mode.is_job() && task.status.state == TaskState::Complete;
    let oldest = slots.iter().flat_map(|(_, slot)| oldest_ended(view, service, slot, limit));
    oldest.filter(|task| !is_result(task)).map(|task| task.id).collect()
}

/// Returns the number of tasks to keep per slot, including active ones, or `None` if all are kept.
fn history_limit(view: &View, service: &Service) -> Option<usize> {
    if service.spec.schedule().is_some() {
        // The tasks are removed with their runs.
        return None;
    }
    let attempts = service.spec.task.restart.as_ref().map_or(0, |policy| policy.max_attempts);
    if attempts > 0 {
        // The history shows all attempts.
        return Some(usize::try_from(attempts).unwrap_or(usize::MAX).saturating_add(1));
    }
    let limit = view
        .cluster()
        .map_or(ClusterSpec::default().task_history_limit, |cluster| cluster.spec.task_history_limit);
    usize::try_from(limit).ok()
}

fn oldest_ended(view: &View, service: &Service, slot: &Slot, limit: usize) -> Vec<Arc<Task>> {
    let excess_count = slot.tasks().len().saturating_sub(limit);
    if excess_count == 0 {
        return Vec::new();
    }
    let needed = needed_for_decisions(view, service, slot);
    let mut ended: Vec<_> = slot
        .tasks()
        .iter()
        .filter(|task| task.desired_state.is_stop() && has_ended(view, task) && !needed.contains(&task.id))
        .cloned()
        .collect();
    ended.sort_by_key(|task| (task.status.at, task.id));
    ended.truncate(excess_count);
    ended
}

/// Returns the ended tasks that are still needed for decisions, regardless of the limit: those for which a delayed
/// task waits, or whose place a pending one inherits; the last one of a slot, which shows that the slot must not be filled again; those that count as restart
/// attempts; and during an update the last one of the previous version, which shows that the slot was updated.
fn needed_for_decisions(view: &View, service: &Service, slot: &Slot) -> BTreeSet<TaskId> {
    let waiting = slot.desired_tasks().filter(|task| task.desired_state < TaskState::Running);
    let predecessors = waiting.filter_map(|task| slot.before(task.id).first());
    let pending = slot.desired_tasks().filter(|task| task.is_pending());
    let predecessors = predecessors.chain(pending.filter_map(|task| view.predecessor(task)));
    let is_updated = service.is_rolling_out();
    let is_previous_version = |task: &&Arc<Task>| is_updated && task.spec_version != service.spec_version;
    let previous_version = slot.tasks().iter().find(is_previous_version);
    let attempts = slot
        .desired_tasks()
        .chain(slot.newest())
        .flat_map(|task| restart::counted_attempts(view, slot, task));
    predecessors.chain(slot.newest()).chain(attempts).chain(previous_version).map(|task| task.id).collect()
}

/// Returns the spec versions without references from the remaining tasks, from the service and from a possible
/// rollback.
fn unused_versions(
    view: &View,
    id: ServiceId,
    mut candidates: BTreeSet<SpecVersion>,
    deleted: &BTreeSet<TaskId>,
) -> BTreeSet<SpecVersion> {
    if let Some(service) = view.service(id) {
        service.stored_versions().for_each(|version| _ = candidates.remove(&version));
    }
    let mut tasks = view.tasks_of_service(id).filter(|task| !deleted.contains(&task.id));
    while !candidates.is_empty()
        && let Some(task) = tasks.next()
    {
        candidates.remove(&task.spec_version);
    }
    candidates
}
