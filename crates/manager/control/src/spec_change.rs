//! The effect of a valid spec on its service: versions, rollback targets, and whether the update has to wait.

use model::{PendingUpdate, Service, ServiceSpec, SpecVersion, UpdateState, UpdateStatus};
use store::{Change, View};

use crate::service::has_same_tasks;
use crate::{Control, Error, scaling};

impl Control {
    /// Returns the changes of an update.
    pub(crate) fn update_spec(
        &self,
        view: &View,
        service: &Service,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let mut next = successor(service, &spec);
        // Each update of a job runs it again, and each run has its own version.
        let is_job = spec.mode.is_job();
        if !is_job && has_same_tasks(&spec, &service.spec) {
            keep_version(view, &mut next, spec);
            return Ok(self.changes(view, service, next));
        }
        // The time of the log, with which those of tasks and templates are compared.
        let now = self.proposer().now();
        let author = &self.proposer.author;
        let deployment = author.is_deployment.then_some(author.deployment.as_str());
        let edited = service.pending.as_ref().filter(|pending| has_same_tasks(&pending.spec, &spec));
        let spec_version = edited.map_or_else(|| new_version(&mut next), |pending| pending.spec_version);
        let only_reschedules = spec.schedule().is_some() && has_same_tasks(&spec, &service.spec);
        // A dry run shows the state after the update.
        let may_wait = !self.is_dry_run && !service.is_awaiting_dependencies && !only_reschedules;
        let blockers = orchestrator::update_blockers(view, service, &spec, deployment);
        if blockers.is_empty() || !may_wait {
            orchestrator::start_version(view, &mut next, (spec, spec_version), now);
            return Ok(self.changes(view, service, next));
        }
        // `service scale` to the count of the pending spec changes nothing in that spec.
        let scaled = edited.filter(|pending| {
            !is_job
                && deployment.is_none()
                && (pending.spec == spec || scaling::is_scaling_only(&pending.spec, &spec))
        });
        if scaled.is_some() {
            let running = scaling::apply_to_running(service, &spec)?;
            scale_rollback_targets(&mut next, &running);
            next.spec = running;
        }
        let since = scaled.map_or(now, |pending| pending.since);
        next.pending = Some(Box::new(PendingUpdate { spec, spec_version, since, blockers }));
        Ok(self.changes(view, service, next))
    }

    /// Returns the changes of a rollback, which waits for no dependency. `version` is that of a stored template.
    pub(crate) fn roll_back_spec(
        &self,
        view: &View,
        service: &Service,
        spec: ServiceSpec,
        version: Option<SpecVersion>,
    ) -> Vec<Change> {
        let mut next = successor(service, &spec);
        // A cancelled spec does not become the previous one, to which a second rollback would go without waiting.
        let only_cancels = service.pending.is_some() && spec == service.spec;
        if only_cancels && service.is_rolling_out() {
            return self.changes(view, service, next);
        }
        let is_job = spec.mode.is_job();
        if !only_cancels {
            next.spec_version = version.filter(|_| !is_job).unwrap_or_else(|| new_version(&mut next));
            next.previous = Some(Box::new((std::mem::replace(&mut next.spec, spec), service.spec_version)));
        }
        next.fallback = None;
        next.update_status = (!is_job).then(|| UpdateStatus {
            state: UpdateState::RollbackStarted,
            started_at: Some((self.clock)()),
            completed_at: None,
            message: "manually requested rollback".into(),
            image_error: None,
        });
        self.changes(view, service, next)
    }

    /// Returns the writes of a service and of the template of its requested spec.
    pub(crate) fn changes(&self, view: &View, service: &Service, mut next: Service) -> Vec<Change> {
        route_resolution::bind(view, &mut next);
        let version = next.requested_version();
        let template = match version > service.spec_version_max {
            true => Some(Change::Put(self.template(view, service, next.requested_spec(), version).into())),
            false => self.refresh_template(view, &next),
        };
        template.into_iter().chain([Change::Put(next.into())]).collect()
    }
}

/// Returns the service with the effects that every write of a spec has.
fn successor(service: &Service, spec: &ServiceSpec) -> Service {
    let mut next = Service { spec_based_on: service.meta.version, pending: None, ..service.clone() };
    if spec.mode != service.spec.mode || spec.autoscale_bounds().is_none() {
        next.scaling_decisions.clear();
    }
    next
}

fn new_version(service: &mut Service) -> SpecVersion {
    service.spec_version_max.0 += 1;
    service.spec_version_max
}

/// Applies a spec that replaces no tasks.
fn keep_version(view: &View, service: &mut Service, spec: ServiceSpec) {
    let is_updating =
        service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating);
    // Scaling is the first reaction to a version that misbehaves, and must not resume its update.
    let keeps_status = service.is_rolling_out() && scaling::is_scaling_only(&service.spec, &spec)
        || is_updating && spec.update == service.spec.update;
    if keeps_status || orchestrator::has_unfinished_update(view, service) {
        // The version that is being rolled out may be broken, and must not become the target of a rollback.
        scale_rollback_targets(service, &spec);
        if !keeps_status {
            service.fallback = service.fallback.take().or_else(|| service.previous.clone());
            service.update_status = None;
        }
    } else {
        service.previous = Some(Box::new((service.spec.clone(), service.spec_version)));
        service.update_status = None;
    }
    service.spec = spec;
}

fn scale_rollback_targets(service: &mut Service, spec: &ServiceSpec) {
    if spec.mode != service.spec.mode {
        for target in service.previous.iter_mut().chain(&mut service.fallback) {
            target.0.mode = spec.mode.clone();
        }
    }
}
