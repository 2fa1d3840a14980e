//! The revisions that a service uses, and the specs and the status that clients derive from them.

use std::sync::Arc;

use crate::{Service, ServiceSpec, SpecVersion, TaskTemplateId, UpdateStatus, Wait};

/// The revisions that a service uses.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServiceRevisions {
    /// The number of the one in effect; see [`RevisionRef::number`].
    pub active: Option<u32>,
    /// Present until the requested revision may start.
    pub wait: Option<Wait>,
    /// The one before the last update, for Docker's rollback.
    pub previous: Option<RevisionRef>,
    /// The one before a series of updates of which none has completed, from the second one on. Automatic rollbacks return
    /// to it, since `previous` may never have worked.
    pub last_good: Option<RevisionRef>,
}

/// A reference to a revision that is not in effect. The log stores its number, and `wire` resolves it.
#[derive(Debug, Clone, PartialEq)]
pub struct RevisionRef {
    /// Absent if the revision is not stored, and in format 4.
    pub number: Option<u32>,
    /// The version of its task template.
    pub version: SpecVersion,
    /// With the values that make no revision, such as the number of replicas, at the time of the reference.
    pub spec: Arc<ServiceSpec>,
}

impl RevisionRef {
    /// Returns a reference that has no number yet.
    pub fn new(spec: ServiceSpec, version: SpecVersion) -> Self {
        Self { number: None, version, spec: Arc::new(spec) }
    }
}

impl ServiceRevisions {
    /// Returns the revision of an update that waits.
    pub fn pending(&self) -> Option<&RevisionRef> {
        self.wait.as_ref()?.revision.as_ref()
    }

    pub fn pending_mut(&mut self) -> Option<&mut RevisionRef> {
        self.wait.as_mut()?.revision.as_mut()
    }

    /// Returns the number of the revision that clients read and edit.
    pub fn requested(&self) -> Option<u32> {
        self.pending().map_or(self.active, |pending| pending.number)
    }

    /// Returns the revision to which a failed update returns.
    pub fn before_update(&self) -> Option<&RevisionRef> {
        self.last_good.as_ref().or(self.previous.as_ref())
    }

    /// Returns the revisions to which a rollback may return.
    pub fn earlier(&self) -> impl Iterator<Item = &RevisionRef> {
        self.previous.iter().chain(&self.last_good)
    }

    /// Returns `true` if the service uses the revision with this number.
    pub fn contains(&self, number: u32) -> bool {
        self.active == Some(number) || self.inactive().any(|revision| revision.number == Some(number))
    }

    /// Detaches the references from the stored revisions.
    pub fn clear_numbers(&mut self) {
        self.active = None;
        let pending = self.wait.iter_mut().flat_map(|wait| &mut wait.revision);
        for revision in pending.chain(&mut self.previous).chain(&mut self.last_good) {
            revision.number = None;
        }
    }

    fn inactive(&self) -> impl Iterator<Item = &RevisionRef> {
        self.pending().into_iter().chain(self.earlier())
    }
}

impl Service {
    /// Returns the wait of an update that has not started.
    pub fn pending_update(&self) -> Option<&Wait> {
        self.revisions.wait.as_ref().filter(|wait| wait.revision.is_some())
    }

    /// Returns `true` while an update waits.
    pub fn has_pending_update(&self) -> bool {
        self.pending_update().is_some()
    }

    /// Returns `true` while the first start waits. The tasks are prepared, but do not start yet.
    pub fn is_awaiting_dependencies(&self) -> bool {
        self.is_blocked() && !self.has_pending_update()
    }

    /// Returns `true` if the first start or an update waits for dependencies.
    pub fn is_blocked(&self) -> bool {
        self.revisions.wait.is_some()
    }

    /// Returns `true` if the spec was written during an unfinished update, and no update has completed since.
    pub fn follows_unfinished_update(&self) -> bool {
        self.revisions.last_good.is_some()
    }

    /// Returns the spec that clients read and edit: the pending one, or else the running one.
    pub fn requested_spec(&self) -> &ServiceSpec {
        self.revisions.pending().map_or(&self.spec, |pending| &pending.spec)
    }

    /// Returns the version of the [requested spec](Self::requested_spec).
    pub fn requested_version(&self) -> SpecVersion {
        self.revisions.pending().map_or(self.spec_version, |pending| pending.version)
    }

    /// Returns the key of the template of the [requested spec](Self::requested_spec).
    pub fn requested_template_id(&self) -> TaskTemplateId {
        TaskTemplateId { service: self.id, version: self.requested_version() }
    }

    /// Returns the running and the pending spec. The service holds the ports, routes, networks and secrets of both.
    pub fn active_specs(&self) -> impl Iterator<Item = &ServiceSpec> {
        std::iter::once(&self.spec).chain(self.revisions.pending().map(|pending| &*pending.spec))
    }

    /// Returns the active specs, and those to which a rollback may return, the latter without tuning.
    pub fn stored_specs(&self) -> impl Iterator<Item = &ServiceSpec> {
        std::iter::once(&self.spec).chain(self.revisions.inactive().map(|revision| &*revision.spec))
    }

    /// Returns the versions of the [stored specs](Self::stored_specs), in the same order.
    pub fn stored_versions(&self) -> impl Iterator<Item = SpecVersion> {
        std::iter::once(self.spec_version).chain(self.revisions.inactive().map(|revision| revision.version))
    }

    /// Returns an earlier revision with the tuning of the service.
    pub fn tuned(&self, earlier: &RevisionRef) -> RevisionRef {
        RevisionRef { spec: self.tuning.apply(&self.spec, &earlier.spec), ..*earlier }
    }

    /// Returns Docker's `PreviousSpec`: the spec before the requested one, with its version.
    pub fn previous_spec(&self) -> Option<(Arc<ServiceSpec>, SpecVersion)> {
        if self.has_pending_update() {
            return Some((Arc::new(self.spec.clone()), self.spec_version));
        }
        let mut previous = self.revisions.previous.as_ref()?;
        if self.is_version_rejected(previous.version) {
            previous = self.revisions.before_update()?;
        }
        Some((self.tuned(previous).spec, previous.version))
    }

    /// Returns the spec to which a rollback leads. An autoscaled one keeps the present number of replicas.
    pub fn rollback_target(&self) -> Option<(ServiceSpec, SpecVersion)> {
        let (spec, version) = self.previous_spec()?;
        Some((self.with_autoscaled_replicas(spec), version))
    }

    /// Returns the spec to which a failed update returns.
    pub fn automatic_rollback_target(&self) -> Option<(ServiceSpec, SpecVersion)> {
        let target = self.tuned(self.revisions.before_update()?);
        Some((self.with_autoscaled_replicas(target.spec), target.version))
    }

    /// Returns Docker's `UpdateStatus`: the status of the update to the requested spec.
    pub fn reported_update_status(&self) -> Option<UpdateStatus> {
        self.pending_update().map(Wait::status).or_else(|| self.update_status.clone())
    }

    fn with_autoscaled_replicas(&self, spec: Arc<ServiceSpec>) -> ServiceSpec {
        let mut spec = Arc::unwrap_or_clone(spec);
        spec.keep_autoscaled_replicas(self.spec.replicas());
        spec
    }
}
