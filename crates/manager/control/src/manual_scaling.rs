//! Scaling as an operation of its own, whose outcome does not depend on an unfinished update.

use model::{Mode, ServiceId, ServiceSpec};
use orchestrator::revision::{Event, TunedSpecs};
use store::Change;

use crate::{Control, Error};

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
