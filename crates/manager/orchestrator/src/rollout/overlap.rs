//! The time for which an old task keeps running beside its replacement.
//!
//! With the start-first order, it stays until the new task runs, listens, and has passed the monitoring period. The only
//! exception is a new task that [may wait for its lock](Replacement::may_wait_for_lock): it listens only after the old one
//! has stopped. If it does not listen then either, the update fails, and the old version returns.

use std::time::Duration;

use model::{Task, TaskState, Timestamp, UpdateOrder, UpdatePolicy};
use store::{Env, View};

use super::{progress, verdict};
use crate::graceful_drain;
use crate::service_plan::ServicePlan;
use crate::slots::Slot;

/// The time after which a task without an open port counts as waiting for a lock, rather than as starting slowly. The
/// old task serves meanwhile, so a long wait only delays the update, whereas a short one interrupts the service.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);

/// Two tasks of a slot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replacement<'a> {
    pub old: &'a Task,
    pub new: &'a Task,
}

impl Replacement<'_> {
    /// Returns `true` if the new task has opened no port to other hosts, and both can write to one volume. A bind mount
    /// does not count, since it is often a socket or a configuration file.
    pub fn may_wait_for_lock(self, view: &View) -> bool {
        let Self { old, new } = self;
        let writable = |task: &Task| {
            let template = view.template(task.template_id());
            let mounts = template.into_iter().flat_map(|template| template.mounts());
            mounts.filter(|mount| mount.is_persistent_writable_volume())
        };
        new.status.listeners.as_ref().is_some_and(|listeners| listeners.open.is_empty())
            && writable(old)
                .filter(|mount| old.node == new.node || !mount.is_local_volume())
                .any(|mount| writable(new).any(|other| other.source == mount.source))
    }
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
    config: &UpdatePolicy,
    slot: &Slot,
    replacement: Replacement<'_>,
) -> Overlap {
    let (Replacement { old, new }, now) = (replacement, service_plan.env.now);
    if graceful_drain::starts_first(service_plan.view(), old)
        && !super::is_left_to_update(service_plan, slot, old)
    {
        // The drain stops it.
        return Overlap::Open;
    }
    if old.spec_version != new.spec_version
        && service_plan.protected_version() == Some(old.spec_version)
        && (!service_plan.service.is_updating() || service_plan.evictions.contains_key(&old.id))
    {
        // Only a running rollout stops it for another version. An eviction moves it.
        return Overlap::Open;
    }
    // The node has found a database after the update began, and does not start the new task beside the old one.
    let is_exclusive =
        old.node == new.node && [old, new].iter().any(|it| service_plan.view().is_exclusive_server(it));
    if config.order == UpdateOrder::StopFirst || is_exclusive || super::awaits_stop(service_plan, replacement)
    {
        return Overlap::Over;
    }
    if !new.is_in_service() {
        return Overlap::Open;
    }
    if let Some(deadline) = progress::listen_deadline(&service_plan.service, slot, new, now) {
        let is_paused =
            service_plan.service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
        if !is_paused && replacement.may_wait_for_lock(service_plan.view()) {
            let end = progress::running_since(new).plus(LOCK_TIMEOUT);
            return if end > now { Overlap::Until(end) } else { Overlap::Over };
        }
        return if deadline > now { Overlap::Until(deadline) } else { Overlap::Open };
    }
    let is_standby = old.status.state == TaskState::Running
        && old.spec_version != new.spec_version
        && new.spec_version == service_plan.service.spec_version
        && !service_plan.evictions.contains_key(&old.id);
    if !is_standby {
        return Overlap::Over;
    }
    let Some(since) = verdict::monitored_since(service_plan.view(), &service_plan.service) else {
        return Overlap::Open;
    };
    let mut trusted_at = progress::running_since(new).max(since).plus(config.monitor);
    if service_plan.env.is_stale(new, trusted_at) {
        trusted_at = now.plus(Env::SILENCE_POLL);
    }
    if trusted_at > now { Overlap::Until(trusted_at) } else { Overlap::Over }
}
