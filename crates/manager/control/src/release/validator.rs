//! The checks of the writes that releases make.

use std::sync::Arc;

use model::{Release, ReleaseId, ReleaseKind, ReleaseOperation, Service, ServiceId, ServiceSpec, StepAction};
use orchestrator::revision::{Author, Rollback};
use release_planner::{StepWrite, Validator, written_services};
use store::{Change, View};

use super::ReleaseRequest;
use crate::{Control, Error, ErrorKind, size_limit};

/// Validates writes for the user of their release, whoever continues it.
#[derive(Clone, Copy)]
pub(super) struct ReleaseValidator<'a> {
    pub control: &'a Control,
    /// Present while a release is being created. Its facts are not stored.
    pub request: Option<&'a ReleaseRequest>,
}

impl ReleaseValidator<'_> {
    fn control_of(&self, view: &View, release: &Release) -> Control {
        self.control
            .clone()
            .with_author(release_planner::author(release))
            .with_principal(release_planner::principal(view, release))
            .with_accepted_risks(release.accepted_risks.clone())
    }
}

impl Validator for ReleaseValidator<'_> {
    type Error = Error;

    fn is_conflict(error: &Error) -> bool {
        matches!(error.kind, ErrorKind::Invalid | ErrorKind::FailedPrecondition)
    }

    fn step_changes(&self, view: &View, write: StepWrite<'_>) -> Result<(StepAction, Vec<Change>), Error> {
        let StepWrite { release, step, service, operation, id, created, is_trial } = write;
        let request = self.request.filter(|request| request.id == release.id);
        let mut facts = request.and_then(|it| it.risk_facts.get(&step.name)).cloned().unwrap_or_default();
        facts.is_automatic = matches!(release.kind, ReleaseKind::AutomaticRollback { .. });
        facts.created = created;
        let control = self
            .control_of(view, release)
            .with_registry_auth(step.registry_auth.clone())
            .with_risk_facts(facts);
        let writer = Control { is_dry_run: is_trial, ..control.clone() };
        let (action, mut changes) = match (operation, service) {
            (Some(operation), _) => writer.operation_changes(view, operation, service, id)?,
            (None, Some(service)) => (StepAction::Keep, writer.renewal_changes(view, service)),
            (None, None) => (StepAction::Keep, Vec::new()),
        };
        if release.skips_request_check {
            written_services(&mut changes).for_each(Service::skip_request_check);
        }
        control.proposer.authorize_changes(view, &changes)?;
        if is_trial {
            size_limit::check_objects(&changes)?;
            for service in written_services(&mut changes) {
                // A dry run accepts missing certificates.
                control.check_routes(view, &service.spec, view.service(service.id).map(Arc::as_ref))?;
            }
        }
        Ok((action, changes))
    }

    fn update_changes(
        &self,
        view: &View,
        release: &Release,
        author: &Author,
        service: &Service,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let control = self.control_of(view, release).with_author(author.clone());
        control.update_changes(view, service, service.meta.version, spec)
    }

    fn authorize(&self, view: &View, release: &Release, changes: &[Change]) -> Result<(), Error> {
        Ok(self.control_of(view, release).proposer.authorize_changes(view, changes)?)
    }

    fn record_changes(&self, view: &View, changes: &[Change]) -> Vec<Change> {
        safety::record_paths(view, changes)
    }

    fn rollback_release(&self, view: &View, failed: &Release, id: ReleaseId, rollback: &Rollback) -> Release {
        let request = ReleaseRequest::for_rollback(view, id, &failed.stack, rollback);
        self.control_of(view, failed).new_release(view, &request)
    }

    fn check_entry(&self, changes: Vec<Change>) -> Result<(), Error> {
        Ok(self.control.proposer.check(changes)?)
    }
}

impl From<release_planner::Error<Error>> for Error {
    fn from(refusal: release_planner::Error<Error>) -> Self {
        use release_planner::Error::{Conflict, Entry, ForeignId, QueueFull, Step};
        match refusal {
            Step { service, error } => error.of_service(&service),
            Entry(error) => error,
            Conflict(conflict) => conflict.into(),
            ForeignId(_) => Self::new(ErrorKind::AlreadyExists, refusal.to_string()),
            QueueFull { .. } => Self::new(ErrorKind::FailedPrecondition, refusal.to_string()),
        }
    }
}

impl Control {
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
