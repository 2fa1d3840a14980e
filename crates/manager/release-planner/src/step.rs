//! The changes of one step.

use std::sync::Arc;

use model::{
    Mode, Release, ReleaseKind, ReleaseOperation, ReleaseStep, Risk, Service, ServiceId, ServiceSpec,
    StepAction, StepResult,
};
use orchestrator::revision::{self, Author};
use store::{Change, Conflict, View};

use crate::edit::with_later_edits;
use crate::restriction::with_later_restrictions;
use crate::{Error, StepWrite, Transaction, Validator, adjusted_releases, apply_dry_run, replacement};

/// Returns the origin of the revisions that the steps of a release make.
pub fn author(release: &Release) -> Author {
    Author {
        user: release.user.clone(),
        deployment: release.id.to_string(),
        is_deployment: true,
        release: Some(release.id),
        is_rollback: release.kind.restored_number().is_some(),
        restored_stack_number: release.kind.restored_number(),
        stack_number: release.number,
    }
}

/// Returns the service of a step. A release changes none outside of its stack.
pub(crate) fn current<'a>(view: &'a View, stack: &str, step: &ReleaseStep) -> Option<&'a Arc<Service>> {
    let service = view.service_by_name(&step.name)?;
    (service.spec.name == step.name && service.requested_spec().stack() == Some(stack)).then_some(service)
}

/// Returns `true` if a step creates, changes or removes its service.
pub(crate) fn is_change(view: &View, release: &Release, step: &ReleaseStep) -> bool {
    match (step.spec(), current(view, &release.stack, step)) {
        (Some(spec), Some(service)) => {
            let mut spec = with_present_values(view, release, step, spec, service);
            if is_scale_down_pending(view, service, &spec) {
                spec.mode = service.requested_spec().mode.clone();
            }
            release.kind != ReleaseKind::Deploy
                || spec != *service.requested_spec()
                || revision::needs_retry(view, service, release.meta.created_at)
                || (release.skips_request_check && service.is_version_rejected(service.requested_version()))
        }
        (spec, service) => spec.is_some() || service.is_some(),
    }
}

/// Returns `true` if a running release will lower the replicas of a service to those of this spec.
fn is_scale_down_pending(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let Some(deferred) = service.tuning.deferred_scale_down else { return false };
    let release = deferred.release.and_then(|id| view.release(id));
    spec.replicas() == Some(deferred.replicas) && release.is_some_and(|release| !release.state.has_ended())
}

/// Returns the spec of a step with the values that belong to its service: later edits, and those that files do not have.
pub(crate) fn with_present_values(
    view: &View,
    release: &Release,
    step: &ReleaseStep,
    spec: &ServiceSpec,
    service: &Service,
) -> ServiceSpec {
    let (mut spec, present) = (with_later_edits(view, release, service, spec), service.requested_spec());
    spec.task.force_update = spec.task.force_update.max(present.task.force_update);
    let bounds = spec.autoscale_bounds();
    if let Some(replicas) = spec.replicas().and(present.replicas())
        && (step.keeps_replicas || bounds.is_some())
    {
        spec.mode =
            Mode::Replicated { replicas: bounds.map_or(replicas, |it| replicas.clamp(it.min, it.max)) };
    }
    if !spec.labels.contains_key(label::ACCEPT_RISKS.name)
        && present.labels.contains_key(label::ACCEPT_RISKS.name)
    {
        spec.labels.edit(|labels| Risk::copy_acceptances(&present.labels, labels));
    }
    // The validation derives these from the labels.
    spec.endpoint.route_format = present.endpoint.route_format;
    spec.endpoint.shares_middlewares = present.endpoint.shares_middlewares;
    spec
}

/// Returns the names of the services that a release has created, or will create.
pub(crate) fn created_services(view: &View, release: &Release) -> Arc<[String]> {
    let created = release.services.iter().filter(|result| result.action == StepAction::Create);
    let planned =
        release.steps.iter().map(|step| &step.name).filter(|name| view.service_by_name(name).is_none());
    created.map(|result| &result.name).chain(planned).cloned().collect()
}

impl<V: Validator> Transaction<V> {
    /// Executes the first step of a release. `id` is that of a new service.
    pub(crate) fn execute_step(
        &mut self,
        release: &mut Release,
        id: ServiceId,
    ) -> Result<(), Error<V::Error>> {
        let (step, author) = (&release.steps[0], author(release));
        let before = current(&self.view, &release.stack, step).map(|it| revision::requested(&self.view, it));
        let view = replacement::view_for_step(&self.view, release);
        let (action, mut changes) = self.validate(&view, self.write(&view, release, step, id))?;
        changes.extend(self.validator.record_changes(&self.view, &changes));
        revision::record(&self.view, &author, self.now, &mut changes);
        changes.extend(adjusted_releases(&self.view, &author, Some(release.id), &changes));
        self.apply(changes)?;
        let step = release.steps.remove(0);
        self.add_risks(release, &step)?;
        let after = current(&self.view, &release.stack, &step).map(|it| revision::requested(&self.view, it));
        if let Some(revision) = after.or(before) {
            let latest = self.view.latest_revision(revision.service);
            let own = latest.filter(|it| it.deployment == author.deployment);
            release.number = release.number.or(own.map(|it| it.stack_number));
            release.services.push(StepResult { name: step.name, action, revision });
        }
        Ok(())
    }

    /// Records the risks of a step in its service. An unchanged one that the user may not write stays as it is.
    pub(crate) fn add_risks(&mut self, release: &Release, step: &ReleaseStep) -> Result<(), Conflict> {
        if step.risks.is_empty() {
            return Ok(());
        }
        let Some(stored) = current(&self.view, &release.stack, step) else { return Ok(()) };
        let mut service = Service::clone(stored);
        step.risks.iter().for_each(|risk| service.add_risk(risk.clone()));
        let changes = vec![Change::Put(service.into())];
        if self.validator.authorize(&self.view, release, &changes).is_ok() {
            self.apply(changes)?;
        }
        Ok(())
    }

    /// Applies a step to a copy of the state, as if its update had started.
    pub(crate) fn try_step(
        &self,
        view: &mut View,
        release: &Release,
        step: &ReleaseStep,
    ) -> Result<(), Error<V::Error>> {
        let write = self.write(view, release, step, ServiceId::from_bits((self.new_id)()));
        let (_, changes) = self.validate(view, StepWrite { is_trial: true, ..write })?;
        Ok(apply_dry_run(view, self.now, changes)?)
    }

    fn write<'a>(
        &self,
        view: &'a View,
        release: &'a Release,
        step: &'a ReleaseStep,
        id: ServiceId,
    ) -> StepWrite<'a> {
        let service = current(view, &release.stack, step);
        let operation = is_change(view, release, step).then(|| {
            let Some(spec) = step.spec() else { return step.operation.clone() };
            let spec =
                service.map_or_else(|| spec.clone(), |it| with_present_values(view, release, step, spec, it));
            ReleaseOperation::Put(Box::new(with_later_restrictions(view, release, spec)))
        });
        StepWrite {
            release,
            step,
            service,
            operation,
            id,
            created: Arc::clone(&self.created),
            is_trial: false,
        }
    }

    fn validate(
        &self,
        view: &View,
        write: StepWrite<'_>,
    ) -> Result<(StepAction, Vec<Change>), Error<V::Error>> {
        let name = write.step.name.clone();
        self.validator.step_changes(view, write).map_err(|error| Error::Step { service: name, error })
    }
}
