//! The progress of a rolling update, derived from the tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{LISTEN_TIMEOUT, Service, Task, TaskState, Timestamp, UpdatePolicy};

use super::{placement, waiting_slots};
use crate::readiness;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey, Slots};

/// The time that a task has to open a target port while it listens at a loopback address, or on the former port. The
/// program has started, so it only gets the time to replace a temporary server.
const MISPLACED_LISTENER_TIMEOUT: Duration = Duration::from_secs(20);

/// The progress of a rolling update.
#[derive(Debug, Default)]
pub(crate) struct UpdateProgress {
    /// Slots without a task of the current version, which were not updated yet.
    pub(crate) dirty: Vec<SlotKey>,
    /// The number of slots that this update has started to replace.
    pub(crate) updated: usize,
    /// The number of updated slots whose new task has not reached `Running` or ended, is out of service, or is still monitored
    /// while the old one keeps running.
    pub(crate) replacing: usize,
    /// The number of those in which both tasks run.
    pub(crate) overlapping: usize,
    /// The number of updated slots whose delay after the replacement has not elapsed.
    pub(crate) delayed: usize,
    /// The earliest end of these delays.
    pub(crate) delay_end: Option<Timestamp>,
    /// The time at which the last new task first ran or ended.
    pub(crate) last_outcome: Option<Timestamp>,
    /// The earliest time at which a new task will have waited too long for its ports or for a place.
    pub(crate) deadline: Option<Timestamp>,
    /// The number of slots with a restarting container that are not dirty, replacing or delayed.
    restarting: usize,
    /// The earliest time at which a restart stops counting.
    pub(crate) restart_deadline: Option<Timestamp>,
}

impl UpdateProgress {
    pub(crate) fn of(service_plan: &ServicePlan<'_, '_>, delay: Duration) -> Self {
        let (service, slots, now) = (&*service_plan.service, &service_plan.slots, service_plan.env.now);
        let skipped = waiting_slots::skipped(service_plan);
        let mut dirty: Vec<SlotKey> = slots
            .iter()
            .filter(|(key, slot)| is_dirty(slot, service) && !skipped.contains(key))
            .map(|(key, _)| key)
            .collect();
        // Replicas that get no traffic are replaced first, unless they lack room, as their successors would.
        dirty.sort_by_cached_key(|key| {
            slots.get(*key).is_some_and(|slot| {
                slot.desired_tasks().any(|task| task.is_ready() || task.is_unschedulable())
            })
        });
        let mut progress = Self { dirty, ..Self::default() };
        let mut counted = BTreeSet::new();
        for (slot, new) in tasks_of_update(service, slots) {
            let busy_before = progress.busy();
            if let Some(deadline) = new.first().and_then(|task| deadline(service, slot, task, now)) {
                progress.count_waiting(deadline, now);
            } else if new.first().is_some_and(|task| !skipped.contains(&slots.key_of(task))) {
                progress.count(&new, has_overlap(slot, service), delay, now);
            }
            if progress.busy() > busy_before {
                counted.extend(new.first().map(|task| slots.key_of(task)));
            }
        }
        // Every restarting slot counts once against the parallelism. A dirty one does by being replaced first.
        for (key, slot) in slots.iter().filter(|(_, slot)| !is_dirty(slot, service)) {
            let deadlines = slot.desired_tasks().filter_map(|task| restart_deadline(task));
            let Some(deadline) = deadlines.filter(|deadline| *deadline > now).min() else { continue };
            progress.restarting += usize::from(!counted.contains(&key));
            progress.restart_deadline =
                Some(progress.restart_deadline.map_or(deadline, |earlier| earlier.min(deadline)));
        }
        progress
    }

    /// Returns the number of slots that count against the parallelism.
    pub(super) fn busy(&self) -> usize {
        self.replacing + self.delayed + self.restarting
    }

    fn count_waiting(&mut self, deadline: Timestamp, now: Timestamp) {
        self.updated += 1;
        if deadline > now {
            self.replacing += 1;
            self.deadline = Some(self.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
        }
    }

    fn count(&mut self, new: &[&Arc<Task>], has_overlap: bool, delay: Duration, now: Timestamp) {
        self.updated += 1;
        // A task that managers have given up, as on a node that is down, proves nothing. Its replacement is monitored.
        let outcomes = new.iter().filter(|task| {
            task.has_ended_unexpectedly()
                || task.status.state >= TaskState::Running && !task.desired_state.is_stop()
        });
        let Some(outcome) = outcomes.map(|task| running_since(task)).min() else {
            // A new task that should stop will never reach `Running`.
            self.replacing += usize::from(new.iter().any(|task| task.desired_state <= TaskState::Running));
            return;
        };
        self.last_outcome = self.last_outcome.max(Some(outcome));
        let is_overdue =
            new.iter().any(|task| restart_deadline(task).is_some_and(|deadline| deadline <= now));
        if has_overlap && !is_overdue {
            self.overlapping += 1;
            self.replacing += 1;
            return;
        }
        if !is_overdue && new.iter().any(|task| task.is_live() && task.is_out_of_service()) {
            self.replacing += 1;
            return;
        }
        let delay_end = outcome.plus(delay);
        if delay_end > now {
            self.delayed += 1;
            self.delay_end = Some(self.delay_end.map_or(delay_end, |earlier| earlier.min(delay_end)));
        }
    }
}

/// Returns the time at which a task started to run, or at which it ended without having run. The time comes from the node,
/// whose clock may be wrong, and is limited to the period between the creation and the last write of the task.
pub fn running_since(task: &Task) -> Timestamp {
    let reported = task.running_since.unwrap_or(task.status.at);
    reported.min(task.meta.updated_at).max(task.meta.created_at)
}

/// Returns `true` if a task of the current version has been ready for the monitoring period.
pub(super) fn has_passed_monitor(task: &Task, service: &Service, monitor: Duration, now: Timestamp) -> bool {
    monitor_end(task, service, monitor).is_some_and(|end| end <= now)
}

/// Returns the end of the monitoring period of a ready task of the current version.
pub(crate) fn monitor_end(task: &Task, service: &Service, monitor: Duration) -> Option<Timestamp> {
    (task.spec_version == service.spec_version && task.is_live() && task.is_ready())
        .then(|| running_since(task).plus(monitor))
}

/// Returns the time at which a new task that waits for its ports or for a place has failed.
pub(super) fn deadline(service: &Service, slot: &Slot, task: &Task, now: Timestamp) -> Option<Timestamp> {
    listen_deadline(service, slot, task, now).or_else(|| placement::deadline(service, slot, task))
}

/// Returns the time until which an update waits for the ports of a new task, if it does. A time that has passed means
/// that the task has failed.
pub(super) fn listen_deadline(
    service: &Service,
    slot: &Slot,
    task: &Task,
    now: Timestamp,
) -> Option<Timestamp> {
    if !task.is_live() || !task.is_awaiting_ports() || readiness::has_started(slot, task) {
        return None;
    }
    if readiness::lacks_target_port(&service.spec, slot, task) {
        let listens_elsewhere =
            readiness::awaits_port_on_loopback(task) || readiness::unmoved_port(task).is_some();
        let timeout = if listens_elsewhere { MISPLACED_LISTENER_TIMEOUT } else { LISTEN_TIMEOUT };
        return Some(running_since(task).plus(timeout));
    }
    Some(running_since(task).plus(readiness::FURTHER_PORTS_TIMEOUT)).filter(|deadline| *deadline > now)
}

/// Returns the time until which an update waits for a task whose container restarts. The start of a restart is not
/// stored, so the time counts from the last write of the task.
fn restart_deadline(task: &Task) -> Option<Timestamp> {
    (task.is_live() && task.is_restarting()).then(|| task.meta.updated_at.plus(LISTEN_TIMEOUT))
}

/// Returns `true` if a task of another version keeps running beside a running one of the current version.
pub(super) fn has_overlap(slot: &Slot, service: &Service) -> bool {
    let is_current = |task: &Arc<Task>| task.spec_version == service.spec_version;
    let runs = |task: &&Arc<Task>| task.status.state == TaskState::Running;
    slot.desired_tasks().filter(runs).any(is_current) && !slot.desired_tasks().all(is_current)
}

/// Returns the time to monitor the last new tasks before the update completes.
pub(crate) fn final_monitor(config: &UpdatePolicy) -> Duration {
    if config.delay >= config.monitor { config.delay + Duration::from_secs(1) } else { config.monitor }
}

/// Returns the tasks that the current update created in each slot, newest first. A resumed update also answers for the
/// newest task that it had created before, so that it replaces no further replica while that one fails.
///
/// A slot that never had another version was added by scaling, and counts only if it has failed, or if the update replaces
/// no task. Even then, it may be a standby that does not listen while another replica does.
pub(super) fn tasks_of_update<'a>(
    service: &Service,
    slots: &'a Slots,
) -> impl Iterator<Item = (&'a Slot, Vec<&'a Arc<Task>>)> {
    let slots = || slots.iter().map(|(_, slot)| slot);
    let is_added = |slot: &Slot| slot.tasks().iter().all(|task| task.spec_version == service.spec_version);
    let is_unused = |slot: &Slot| slot.desired_tasks().next().is_none() && is_dirty(slot, service);
    let is_from_zero = slots().all(|slot| is_added(slot) || is_unused(slot));
    let is_served = slots().flat_map(Slot::desired_tasks).any(|task| task.is_ready());
    let is_standby =
        move |slot: &Slot| is_served && slot.desired_tasks().any(|task| task.is_awaiting_ports());
    let started_at = service.update_status.as_ref().and_then(|status| status.started_at);
    let has_failed = |slot: &Slot| service.is_updating() && slot.tasks().iter().any(|task| task.has_failed());
    let counted =
        slots().filter(move |slot| !is_added(slot) || has_failed(slot) || is_from_zero && !is_standby(slot));
    counted.map(move |slot| {
        let is_own = |task: &&Arc<Task>| {
            let is_newest = slot.newest().is_some_and(|newest| newest.id == task.id);
            started_at.is_none_or(|start| task.meta.created_at >= start) || is_newest && service.is_updating()
        };
        (slot, slot.newest_of(service.spec_version).filter(is_own).collect())
    })
}

/// Returns `true` if the slot has no task of the current version, and none was tried. If one was tried and ended, the
/// restart policy applies.
pub(super) fn is_dirty(slot: &Slot, service: &Service) -> bool {
    let is_current = |task: &Arc<Task>| task.spec_version == service.spec_version;
    !slot.desired_tasks().any(is_current) && !slot.newest().is_some_and(is_current)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An update would wait for the time of a clock that is ahead, and trust a task at once by one that is behind.
    #[test]
    fn task_runs_since_a_time_at_which_managers_knew_it() {
        let view = testkit::notation::parse("node a | web : 1→a running");
        let mut task = (**view.tasks().next().unwrap()).clone();
        (task.meta.created_at, task.meta.updated_at) = (Timestamp(10), Timestamp(20));

        let start_times = [15, 9999, 1].map(|reported| {
            task.running_since = Some(Timestamp(reported));
            running_since(&task).0
        });

        assert_eq!(start_times, [15, 20, 10]);
    }
}
