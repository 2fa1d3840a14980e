//! The classification of a valid spec as an event of its service, and the writes that follow from that event.

use model::{Risk, Service, ServiceSpec, SpecVersion, TuningChange};
use orchestrator::revision::{self, Event, TunedSpecs, Update};
use store::{Change, View};

use crate::{Control, Error, ended_version, scaling};

/// Returns the warning about a deployed spec that undoes the scaling by a user. It may rename the service.
pub fn scale_down_warning(service: &Service, deployed: &ServiceSpec) -> Option<String> {
    let (from, to) = service.spec.replicas().zip(deployed.replicas())?;
    if !service.tuning.is_scaled_manually || to >= from || deployed.autoscale_bounds().is_some() {
        return None;
    }
    let time = match revision::deferred_replicas(service, deployed) {
        Some(_) => "once it has succeeded",
        None => "at once",
    };
    Some(format!(
        "service {1} was scaled to {from} replicas, and this deployment lowers that to {to} {time}: to keep them, run \
         `drover service scale {0}={from}`, and deploy with `drover stack deploy --keep-replicas`",
        deployed.name, service.spec.name
    ))
}

impl Control {
    /// Returns `true` if the writes are part of the deployment of a stack.
    pub fn is_deployment(&self) -> bool {
        self.proposer.author.is_deployment
    }

    /// Returns the changes of an update.
    pub(crate) fn update_spec(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        if let Some(running) = &self.running_spec_after_tuning(view, service, spec)? {
            let next = self.transition(view, service, Event::Tune(TunedSpecs { running, requested: spec }));
            return Ok(self.changes(view, service, next));
        }
        let (author, client_wait) = (&self.proposer.author, self.client_wait(view, service, spec));
        let update = Update { spec, author, client_wait, is_dry_run: self.is_dry_run };
        let mut next = self.transition(view, service, Event::Update(update));
        let requested = next.requested_spec();
        // The settings of a release may suit only its own version, and so may those that are invalid for the running one.
        if next.has_pending_update()
            && (!author.is_deployment || requested.is_tuning_of(service.requested_spec()))
            && let Ok(running) = &self.tuned_running_spec(view, service, requested)
        {
            next = self.transition(view, &next, Event::TuneEarly(TunedSpecs { running, requested }));
        }
        Ok(self.changes(view, service, next))
    }

    /// Returns the changes of a rollback, which waits for no dependency. `version` is that of a stored template.
    pub(crate) fn roll_back_spec(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
        version: Option<SpecVersion>,
    ) -> Vec<Change> {
        let event = Event::Rollback { spec, version, author: &self.proposer.author };
        self.changes(view, service, self.transition(view, service, event))
    }

    pub(crate) fn transition(&self, view: &View, service: &Service, event: Event<'_>) -> Service {
        // The time of the log, with which those of tasks and templates are compared.
        revision::transition(view, service, event, self.proposer.now())
    }

    /// Returns the new spec in effect if a write is [`Event::Tune`].
    fn running_spec_after_tuning(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
    ) -> Result<Option<ServiceSpec>, Error> {
        let requested = service.requested_spec();
        let with_acceptances = |mut stored: ServiceSpec| {
            stored.labels.edit(|labels| Risk::copy_acceptances(&spec.labels, labels));
            stored
        };
        let accepts_risks =
            spec.labels.extensions().accepted_risks.is_some() && spec.labels != requested.labels;
        if accepts_risks && with_acceptances(requested.clone()) == *spec {
            return Ok(Some(with_acceptances(service.spec.clone())));
        }
        if self.is_deployment() {
            return Ok(None);
        }
        let stays_ended = ended_version::stays_ended(view, service, spec)?;
        if !service.has_pending_update() {
            return Ok(stays_ended.then(|| spec.clone()));
        }
        let only_tunes = stays_ended || spec.is_tuning_of(requested) || repeats_count(requested, spec);
        // A dry run shows the state after the update.
        if !only_tunes || self.is_dry_run {
            return Ok(None);
        }
        self.tuned_running_spec(view, service, spec).map(Some)
    }

    /// Returns the running spec with the tuning that a write applies to the requested one.
    fn tuned_running_spec(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
    ) -> Result<ServiceSpec, Error> {
        let requested = service.requested_spec();
        let change = TuningChange::between(requested, spec);
        let mut running = change.apply(&service.spec);
        if repeats_count(requested, spec) {
            running.mode = spec.mode.clone();
        }
        if change.restricts_routes() {
            running.validate()?;
            running.endpoint.shares_middlewares =
                route_resolution::shares_middlewares(view, &running, Some(service));
            self.check_routes(view, &running, Some(service))?;
        }
        running.validate_scaling()?;
        scaling::clamp(&mut running, Some(&service.spec));
        Ok(running)
    }

    /// Returns the writes of a service and of the template of its requested spec. The proposer stores the revision to
    /// which the service then refers.
    fn changes(&self, view: &View, service: &Service, mut next: Service) -> Vec<Change> {
        route_resolution::bind(view, &mut next);
        let version = next.requested_version();
        let template = match version > service.spec_version_max {
            true => Some(Change::Put(self.template(view, service, next.requested_spec(), version).into())),
            false => self.refresh_template(view, &next),
        };
        template.into_iter().chain([Change::Put(next.into())]).collect()
    }
}

/// Returns `true` for `service scale` to the count of the requested spec, which changes nothing in that spec.
fn repeats_count(requested: &ServiceSpec, spec: &ServiceSpec) -> bool {
    !spec.mode.is_job() && spec.is_unchanged_from(requested)
}
