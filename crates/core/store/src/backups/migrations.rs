//! The migrations whose results a restore has undone.
//!
//! Any job of a stack without a schedule may be a migration, since only the job knows what it writes.

use std::sync::Arc;

use model::{Mode, RevisionState, Service, ServiceSpec, Timestamp, VolumeBinding};

use crate::View;

impl View {
    /// Returns the jobs of the stacks of a binding whose last success its data lacks.
    pub fn undone_migrations(&self, binding: &VolumeBinding) -> Vec<&Arc<Service>> {
        if binding.restores.is_empty() {
            return Vec::new();
        }
        let stacks = self.stacks_of_binding(binding);
        let services = stacks.into_iter().flat_map(|stack| self.services_of_stack(stack));
        services
            .filter(|job| self.migrated_at(job).is_some_and(|time| binding.lacks_writes_at(time)))
            .collect()
    }

    /// Returns `true` if restored data lacks the last success of a job.
    pub fn is_migration_undone(&self, job: &Service) -> bool {
        self.volume_bindings().any(|binding| self.undone_migrations(binding).iter().any(|it| it.id == job.id))
    }

    /// Returns the time at which the managers have recorded the last success of a migration.
    fn migrated_at(&self, job: &Service) -> Option<Timestamp> {
        if !may_migrate(&job.spec) {
            return None;
        }
        let mut revisions = self.revisions_of_service(job.id);
        let last = revisions.rfind(|it| it.state == RevisionState::Succeeded && may_migrate(&it.spec))?;
        Some(last.meta.updated_at)
    }
}

fn may_migrate(spec: &ServiceSpec) -> bool {
    let is_stopped = matches!(spec.mode, Mode::ReplicatedJob { total_completions: 0, .. });
    spec.mode.is_job() && spec.schedule().is_none() && !is_stopped
}
