//! The preparation for which a stop-first update waits, if that brings files to the node.
//!
//! The old task serves meanwhile. So the outage does not grow with the files, and a delivery that fails causes none.

use model::{Mount, ProjectArchive, Task, TaskState};

use super::{Replacement, placement};
use crate::service_plan::ServicePlan;

/// Returns `true` if a task keeps serving beside a successor of the current version, until that is prepared.
pub(super) fn is_awaited_by(service_plan: &ServicePlan<'_, '_>, old: &Task) -> bool {
    let (view, service) = (service_plan.view(), &*service_plan.service);
    let Some(template) = view.template(service.template_id()) else { return false };
    let has_volume = service.spec.mounts().any(Mount::receives_files);
    let has_upload = service.spec.mounts().any(|mount| ProjectArchive::parse(&mount.source).is_some());
    // The old task must not push its successor to another node.
    let keeps_node =
        has_volume && view.binds_replicas(&service.spec) || !scheduler::competes_for_room(template);
    (has_volume || has_upload)
        && keeps_node
        // Fencing delays only the placement of a task whose predecessor is stopping.
        && service.spec.labels.extensions().task.fencing_timeout.is_none()
        && old.spec_version != service.spec_version
        && old.is_ready()
        && placement::may_stay(service_plan, old)
}

/// Returns `true` while the old task stays. A successor that reports an obstacle may need its place or its address.
pub(super) fn is_unfinished(
    service_plan: &ServicePlan<'_, '_>,
    Replacement { old, new }: Replacement<'_>,
) -> bool {
    new.spec_version == service_plan.service.spec_version
        && new.status.state < TaskState::Ready
        && new.status.err.is_empty()
        && is_awaited_by(service_plan, old)
}
