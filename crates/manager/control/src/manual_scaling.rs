//! Scaling as an operation of its own, whose outcome does not depend on an unfinished update.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Mode, Service, ServiceId, ServiceSpec, Timestamp};
use orchestrator::revision::{Event, FAILURES_MAX, TunedSpecs};
use store::{Change, View};

use crate::{Control, Error};

/// The time for which an added replica has to run. It is Docker's default monitor period.
const UPTIME_MIN: Duration = Duration::from_secs(5);

/// Returns the number of replicas of a client's spec, if nothing else differs from the one that it has read.
pub fn scaled_replicas(read: &ServiceSpec, sent: &ServiceSpec) -> Option<u64> {
    let mut rest = ServiceSpec { mode: read.mode.clone(), ..sent.clone() };
    // The validation derives these from the labels.
    rest.endpoint.route_format = read.endpoint.route_format;
    rest.endpoint.shares_middlewares = read.endpoint.shares_middlewares;
    let keeps_tasks = read.has_same_tasks(&rest) && read.task.placement == rest.task.placement;
    rest.task = read.task.clone();
    if keeps_tasks && rest == *read { sent.replicas() } else { None }
}

impl Control {
    /// Sets the number of replicas in the present spec, so that it conflicts with no other write. It resumes no update.
    pub async fn scale_service(&self, id: ServiceId, replicas: u64) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            let version = view.service(id).map(|service| service.meta.version).unwrap_or_default();
            let service = self.find_for_update(view, id, version)?;
            let is_unchanged = service.active_specs().all(|spec| spec.replicas() == Some(replicas));
            if is_unchanged && service.is_rolling_out() {
                // It still keeps the replicas that a deployment would remove after its success.
                let specs = TunedSpecs { running: &service.spec, requested: service.requested_spec() };
                return Ok(vec![Change::Put(self.transition(view, service, Event::Tune(specs)).into())]);
            }
            let spec =
                ServiceSpec { mode: Mode::Replicated { replicas }, ..service.requested_spec().clone() };
            self.update_changes(view, service, version, spec)
        });
        updated.await.map(drop)
    }
}

/// The replicas of a service before a scaling, which do not count for its outcome.
#[derive(Debug, Clone)]
pub struct ScalingStart {
    at: Timestamp,
    replicas: u64,
    slots: BTreeSet<u32>,
}

/// The state of the replicas that a scaling has added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScalingProgress {
    Starting,
    Completed,
    /// With the error of a task.
    Failed(String),
}

impl ScalingStart {
    pub fn new(view: &View, service: &Service, at: Timestamp) -> Self {
        let desired = view.tasks_of_service(service.id).filter(|task| !task.desired_state.is_stop());
        Self {
            at,
            replicas: service.spec.replicas().unwrap_or(0),
            slots: desired.map(|task| task.slot).collect(),
        }
    }

    /// Judges the added replicas, whatever their version.
    pub fn progress(&self, view: &View, service: &Service, now: Timestamp) -> ScalingProgress {
        let added = || view.tasks_of_service(service.id).filter(|task| !self.slots.contains(&task.slot));
        let stable: BTreeSet<u32> = added()
            .filter(|task| task.is_live() && task.is_in_service())
            .filter(|task| task.running_since.is_some_and(|since| since.plus(UPTIME_MIN) <= now))
            .map(|task| task.slot)
            .collect();
        if Some(self.replicas + stable.len() as u64) >= service.spec.replicas() {
            return ScalingProgress::Completed;
        }
        for task in added().filter(|task| task.has_failed() && task.meta.created_at >= self.at) {
            let is_retried =
                view.tasks_of_slot(service.id, task.slot).any(|task| !task.desired_state.is_stop());
            if !is_retried || task.restarts.consecutive + 1 >= FAILURES_MAX {
                return ScalingProgress::Failed(task.status.err.to_string());
            }
        }
        ScalingProgress::Starting
    }
}
