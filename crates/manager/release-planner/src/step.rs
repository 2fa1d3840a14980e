//! The changes of one step.

use std::sync::Arc;

use model::{
    Mode, Release, ReleaseKind, ReleaseOperation, ReleaseStep, Risk, Service, ServiceId, ServiceSpec,
    StepAction, StepResult,
};
use orchestrator::revision;
use store::{Change, View};

use super::transaction::Transaction;
use super::{adjusted_releases, replacement};
use crate::step_order::{apply_dry_run, written_services};
use crate::{Control, Error, size_limit};

/// The refusal of a release.
pub(super) struct Refusal {
    /// Empty if it concerns no single step.
    pub service: String,
    pub error: Error,
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self { service: String::new(), error }
    }
}

impl From<Refusal> for Error {
    fn from(Refusal { service, error }: Refusal) -> Self {
        if service.is_empty() { error } else { error.of_service(&service) }
    }
}

/// Returns the service of a step. A release changes none outside of its stack.
pub(super) fn current<'a>(view: &'a View, stack: &str, step: &ReleaseStep) -> Option<&'a Arc<Service>> {
    let service = view.service_by_name(&step.name)?;
    (service.spec.name == step.name && service.requested_spec().stack() == Some(stack)).then_some(service)
}

/// Returns `true` if a step creates, changes or removes its service.
pub(super) fn is_change(view: &View, release: &Release, step: &ReleaseStep) -> bool {
    match (step.spec(), current(view, &release.stack, step)) {
        (Some(spec), Some(service)) => {
            let mut spec = with_present_values(step, spec, service);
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

/// Returns a spec with the values that files do not have, and that may have changed while its release was queued.
pub(super) fn with_present_values(step: &ReleaseStep, spec: &ServiceSpec, service: &Service) -> ServiceSpec {
    let (mut spec, present) = (spec.clone(), service.requested_spec());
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
pub(super) fn created_services(view: &View, release: &Release) -> Arc<[String]> {
    let created = release.services.iter().filter(|result| result.action == StepAction::Create);
    let planned =
        release.steps.iter().map(|step| &step.name).filter(|name| view.service_by_name(name).is_none());
    created.map(|result| &result.name).chain(planned).cloned().collect()
}

impl Transaction {
    /// Executes the first step of a release. `id` is that of a new service.
    pub(super) fn execute_step(&mut self, release: &mut Release, id: ServiceId) -> Result<(), Error> {
        let step = &release.steps[0];
        let control = self.control_of_step(release, step);
        let before = current(&self.view, &release.stack, step).map(|it| revision::requested(&self.view, it));
        let view = replacement::view_for_step(&self.view, release);
        let (action, mut changes) = control.release_step_changes(&view, release, step, id)?;
        changes.extend(crate::record_paths(&self.view, &changes));
        revision::record(&self.view, &control.proposer.author, self.now, &mut changes);
        changes.extend(adjusted_releases(&self.view, &control.proposer.author, Some(release.id), &changes));
        self.apply(changes)?;
        let step = release.steps.remove(0);
        let after = current(&self.view, &release.stack, &step).map(|it| revision::requested(&self.view, it));
        if let Some(revision) = after.or(before) {
            let latest = self.view.latest_revision(revision.service);
            let own = latest.filter(|it| it.deployment == control.proposer.author.deployment);
            release.number = release.number.or(own.map(|it| it.stack_number));
            release.services.push(StepResult { name: step.name, action, revision });
        }
        Ok(())
    }

    /// Applies a step to a copy of the state, as if its update had started.
    pub(super) fn try_step(
        &self,
        view: &mut View,
        release: &Release,
        step: &ReleaseStep,
    ) -> Result<(), Error> {
        let control = self.control_of_step(release, step);
        let trial = Control { is_dry_run: true, ..control.clone() };
        let (_, mut changes) =
            trial.release_step_changes(view, release, step, ServiceId::from_bits(rand::random()))?;
        size_limit::check_objects(&changes)?;
        for service in written_services(&mut changes) {
            // A dry run accepts missing certificates.
            control.check_routes(view, &service.spec, view.service(service.id).map(Arc::as_ref))?;
        }
        apply_dry_run(view, self.now, changes)
    }

    fn control_of_step(&self, release: &Release, step: &ReleaseStep) -> Control {
        let mut facts = self.risk_facts.get(&step.name).cloned().unwrap_or_default();
        facts.is_automatic = matches!(release.kind, ReleaseKind::AutomaticRollback { .. });
        facts.created = Arc::clone(&self.created);
        self.control_of(release).with_registry_auth(step.registry_auth.clone()).with_risk_facts(facts)
    }
}

impl Control {
    /// Returns the validated and authorized changes of a step.
    fn release_step_changes(
        &self,
        view: &View,
        release: &Release,
        step: &ReleaseStep,
        id: ServiceId,
    ) -> Result<(StepAction, Vec<Change>), Error> {
        let service = current(view, &release.stack, step);
        let (action, mut changes) = match step.spec().zip(service) {
            Some((_, service)) if !is_change(view, release, step) => {
                (StepAction::Keep, self.renewal_changes(view, service))
            }
            Some((spec, service)) => {
                let operation = ReleaseOperation::Put(Box::new(with_present_values(step, spec, service)));
                self.operation_changes(view, operation, Some(service), id)?
            }
            None => self.operation_changes(view, step.operation.clone(), service, id)?,
        };
        if release.skips_request_check {
            written_services(&mut changes).for_each(Service::skip_request_check);
        }
        self.proposer.authorize_changes(view, &changes)?;
        Ok((action, changes))
    }

    /// Returns the validated changes of an operation of a deployment or rollback. `id` is that of a new service.
    pub(crate) fn operation_changes(
        &self,
        view: &View,
        operation: ReleaseOperation,
        service: Option<&Arc<Service>>,
        id: ServiceId,
    ) -> Result<(StepAction, Vec<Change>), Error> {
        let is_rollback = self.proposer.author.is_rollback;
        Ok(match (operation, service) {
            (ReleaseOperation::Put(spec), None) => {
                (StepAction::Create, self.create_changes(view, id, *spec)?)
            }
            (ReleaseOperation::Put(spec), Some(service)) => {
                let write = if is_rollback { Self::restore_changes } else { Self::update_changes };
                (StepAction::Update, write(self, view, service, service.meta.version, *spec)?)
            }
            (ReleaseOperation::Remove, Some(service)) => {
                (StepAction::Remove, vec![Change::Delete(service.id.into(), service.meta.version)])
            }
            (ReleaseOperation::Cancel, Some(service)) if service.has_pending_update() => {
                (StepAction::Cancel, self.roll_back_spec(view, service, &service.spec, None))
            }
            // The cancellation is recorded in the revision of the job.
            (ReleaseOperation::Cancel, Some(service)) => {
                (StepAction::Cancel, vec![Change::Put(Arc::clone(service).into())])
            }
            (ReleaseOperation::Remove | ReleaseOperation::Cancel, None) => (StepAction::Keep, Vec::new()),
        })
    }
}
