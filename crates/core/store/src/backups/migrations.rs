//! The migrations whose results a restore has undone.
//!
//! Any job of a stack without a schedule may be a migration, since only the job knows what it writes. It can reach
//! the databases of its stack, and what it mounts.

use std::sync::Arc;

use model::{Mode, RevisionState, Service, ServiceSpec, Timestamp, VolumeAccess, VolumeBinding};

use super::policy::is_mount_of;
use crate::View;

impl View {
    /// Returns the jobs of the stacks of a binding whose last success its data lacks.
    pub fn undone_migrations(&self, binding: &VolumeBinding) -> Vec<&Arc<Service>> {
        if binding.restores.is_empty() {
            return Vec::new();
        }
        let stacks = self.stacks_of_binding(binding);
        let services = stacks.into_iter().flat_map(|stack| self.services_of_stack(stack));
        let has_database = self.has_database(binding);
        let can_write = |job: &Service| {
            let mut mounts = self.mounts_of(&job.spec);
            has_database || mounts.any(|mount| !mount.read_only && is_mount_of(job, mount, &binding.name))
        };
        services
            .filter(|job| can_write(job))
            .filter(|job| self.migrated_at(job).is_some_and(|time| binding.lacks_writes_at(time)))
            .collect()
    }

    /// Returns `true` if restored data lacks the last success of a job.
    pub fn is_migration_undone(&self, job: &Service) -> bool {
        self.volume_bindings().any(|binding| self.undone_migrations(binding).iter().any(|it| it.id == job.id))
    }

    /// Returns `true` if a binding has a database, also one of SQLite, by its record, a spec or the report of a task.
    fn has_database(&self, binding: &VolumeBinding) -> bool {
        let copies = binding.copies.values();
        let mut mounts = copies.flat_map(|copy| self.mounts_of_copy(&binding.name, &copy.replicas));
        !binding.databases.is_empty()
            || mounts.any(|(spec, mount)| {
                let tasks =
                    self.service_by_name(&spec.name).into_iter().flat_map(|it| self.tasks_of_service(it.id));
                let reports = tasks.filter_map(|task| task.status.mounts.as_ref());
                spec.task.container.access_of(mount) == VolumeAccess::Exclusive
                    || reports.flat_map(|report| &report.sqlite).any(|target| mount.has_target(target))
            })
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
