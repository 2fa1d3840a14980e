//! The room that a rollback would need: an update may have lowered the reservations of a replica, or moved it.

use std::sync::Arc;

use model::{Node, SpecVersion, Task, UpdateState};
use store::View;

use crate::candidate::ResourceUsage;
use crate::history;

/// Adds the reservations that replicas had on a node before their unfinished updates, as far as they have given them up.
pub(crate) fn add(view: &View, node: &Node, usage: &mut ResourceUsage) {
    for old in view.tasks_on_node(node.id).filter(|task| task.has_released_place() && task.slot != 0) {
        let Some(new) = unproven_successor(view, old) else { continue };
        let [Some(before), Some(after)] = [old, new].map(|task| view.template(task.template_id())) else {
            continue;
        };
        let [needed, held] =
            [before, after].map(|spec| spec.task.reservations().cloned().unwrap_or_default());
        let missing = needed.excess_over(&held);
        let has_changed = !missing.is_empty() || before.task.placement != after.task.placement;
        if has_changed && new.node != old.node && !needed.is_empty() {
            usage.add_claim(node, old.id, needed);
        }
        // The new task is on this node, or has got it in this pass.
        if !missing.is_empty() && !usage.claims.contains_key(&old.id) {
            usage.add_claim(node, old.id, missing);
        }
    }
}

/// Returns the task that a rollback would replace, if `old` is the last one of the restored version that had a node.
fn unproven_successor<'a>(view: &'a View, old: &Task) -> Option<&'a Arc<Task>> {
    rollback_version(view, old).filter(|version| *version == old.spec_version)?;
    let tasks = || view.tasks_of_slot(old.service, old.slot);
    let placed = tasks().filter(|task| task.spec_version == old.spec_version && task.node.is_some());
    placed.max_by_key(|task| task.meta.created_at).filter(|last| last.id == old.id)?;
    let has_place = |task: &Task| task.node.is_some() && history::holds_resources(task);
    tasks().find(|task| task.spec_version != old.spec_version && (task.is_live() || has_place(task)))
}

fn rollback_version(view: &View, task: &Task) -> Option<SpecVersion> {
    let service = view.service(task.service)?;
    match service.update_status.as_ref()?.state {
        UpdateState::Updating | UpdateState::Paused => {
            service.revisions.before_update().map(|target| target.version)
        }
        UpdateState::RollbackStarted => Some(service.spec_version),
        UpdateState::Completed | UpdateState::RollbackPaused | UpdateState::RollbackCompleted => None,
    }
}
