//! The time for which an old task keeps running beside its replacement.
//!
//! With the start-first order, it stays until the new task runs, listens, and has passed the monitoring period. But a
//! program that locks its files listens only after its predecessor has stopped, so a shared volume ends the overlap.

use model::{Task, TaskState, Timestamp, UpdateConfig, UpdateOrder};
use store::{Env, View};

use super::progress;
use crate::service_plan::ServicePlan;
use crate::slots::Slot;

/// Two tasks of a slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replacement<'a> {
    pub old: &'a Task,
    pub new: &'a Task,
}

/// The rest of an overlap.
#[derive(Debug, Clone, Copy)]
pub(super) enum Overlap {
    /// The old task stays until the new one changes.
    Open,
    /// The old task stays, and the decision is repeated at this time.
    Until(Timestamp),
    /// The old task stops.
    Over,
}

/// Returns how long the old task of a replacement stays.
pub(super) fn remaining(
    service_plan: &ServicePlan<'_, '_>,
    config: &UpdateConfig,
    slot: &Slot,
    replacement: Replacement<'_>,
) -> Overlap {
    let (Replacement { old, new }, now) = (replacement, service_plan.env.now);
    if config.order == UpdateOrder::StopFirst {
        return Overlap::Over;
    }
    if new.status.state != TaskState::Running {
        return Overlap::Open;
    }
    if shares_writable_volume(service_plan.view(), replacement) {
        return Overlap::Over;
    }
    if let Some(deadline) = progress::listen_deadline(slot, new, now) {
        return if deadline > now { Overlap::Until(deadline) } else { Overlap::Open };
    }
    let mut trusted_at = progress::running_since(new).plus(progress::monitor(config));
    if service_plan.env.is_stale(new, trusted_at) {
        trusted_at = now.plus(Env::SILENCE_POLL);
    }
    let is_standby = old.status.state == TaskState::Running
        && old.spec_version != new.spec_version
        && !service_plan.evictions.contains_key(&old.id);
    if is_standby && trusted_at > now { Overlap::Until(trusted_at) } else { Overlap::Over }
}

/// Returns `true` if both tasks can write to one volume. A bind mount does not count, since it is often a socket or a
/// configuration file.
fn shares_writable_volume(view: &View, Replacement { old, new }: Replacement<'_>) -> bool {
    let writable = |task: &Task| {
        let template = view.template(task.template_id());
        let mounts = template.into_iter().flat_map(|template| &template.task.container.mounts);
        mounts.filter(|mount| mount.is_persistent_writable_volume())
    };
    writable(old)
        .filter(|mount| old.node == new.node || !mount.is_local_volume())
        .any(|mount| writable(new).any(|other| other.source == mount.source))
}
