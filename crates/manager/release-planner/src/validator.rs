//! What the decisions need from the validation of writes.

use std::fmt::Display;
use std::sync::Arc;

use model::{Release, ReleaseId, ReleaseOperation, ReleaseStep, Service, ServiceId, ServiceSpec, StepAction};
use orchestrator::revision::{Author, Rollback};
use store::{Change, View};

/// The checks that every write of a service passes, made for the user of a release. They do no I/O.
pub trait Validator: Clone {
    type Error: Display;

    /// Returns `true` if a write may be accepted once another service has given up a port, route or volume.
    fn is_conflict(error: &Self::Error) -> bool;

    /// Returns the validated and authorized changes of a step.
    fn step_changes(
        &self,
        view: &View,
        write: StepWrite<'_>,
    ) -> Result<(StepAction, Vec<Change>), Self::Error>;

    /// Returns the validated changes of an update that is no step of the release.
    fn update_changes(
        &self,
        view: &View,
        release: &Release,
        author: &Author,
        service: &Service,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Self::Error>;

    /// Refuses changes that the user of a release may not make.
    fn authorize(&self, view: &View, release: &Release, changes: &[Change]) -> Result<(), Self::Error>;

    /// Returns the changes of the records of stacks that belong in the same entry as these changes.
    fn record_changes(&self, view: &View, changes: &[Change]) -> Vec<Change>;

    /// Returns a new release with the steps of a rollback, and with the user of the failed release.
    fn rollback_release(&self, view: &View, failed: &Release, id: ReleaseId, rollback: &Rollback) -> Release;

    /// Refuses changes that do not fit in one log entry.
    fn check_entry(&self, changes: Vec<Change>) -> Result<(), Self::Error>;
}

/// The write that a step makes in the present state.
pub struct StepWrite<'a> {
    pub release: &'a Release,
    pub step: &'a ReleaseStep,
    pub service: Option<&'a Arc<Service>>,
    /// The operation, with the spec to write; absent if the step changes nothing.
    pub operation: Option<ReleaseOperation>,
    /// The id of a new service.
    pub id: ServiceId,
    /// The names of the services that the release creates.
    pub created: Arc<[String]>,
    /// Set if the changes are only tried, as if their update had started.
    pub is_trial: bool,
}
