//! The rules for volumes that replace Swarm's defaults in a cluster that refuses risks.

use model::{FormatVersion, Mode, Mount, Risk, ServiceSpec, Task};

use crate::View;

impl View {
    /// Returns `true` if a name is one copy, anonymous volumes pass to the next task, and nodes run one server on each
    /// exclusive directory. The production preset has this.
    pub fn protects_volumes(&self) -> bool {
        self.format() >= FormatVersion::V6
            && self.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().refuses_risks)
    }

    /// Returns `true` if all replicas of a service share the first copy of a new volume, instead of creating one per node.
    pub fn keeps_one_copy(&self, spec: &ServiceSpec) -> bool {
        let extensions = spec.labels.extensions();
        self.protects_volumes()
            && matches!(spec.mode, Mode::Replicated { .. })
            && !extensions.has_volumes_per_node
            && !extensions.accepts(Risk::SeparateCopies)
            && spec.task.placement.as_ref().is_none_or(|placement| placement.max_replicas == 0)
    }

    /// Returns the host directories that bind the tasks of a service that have these mounts.
    pub fn bound_directories(&self, spec: &ServiceSpec, mounts: &[Mount]) -> Vec<String> {
        let extensions = spec.labels.extensions();
        if self.keeps_one_copy(spec) && !extensions.accepts(Risk::SplitDirectory) {
            return extensions.host_directories.mounted_by(mounts);
        }
        spec.bound_directories_of(mounts)
    }

    /// Like [`ServiceSpec::binds_volumes`], but includes several replicas that share a host directory.
    pub fn binds_replicas(&self, spec: &ServiceSpec) -> bool {
        spec.binds_volumes()
            || self.keeps_one_copy(spec)
                && !self.bound_directories(spec, &spec.task.container.mounts).is_empty()
    }

    /// Returns `true` if this host directory binds the replicas of a service to its node.
    pub fn is_bound_to_directory(&self, spec: &ServiceSpec, path: &str) -> bool {
        let directories = self.bound_directories(spec, &spec.task.container.mounts);
        self.binds_replicas(spec) && directories.iter().any(|bound| bound == path)
    }

    /// Returns `true` if no other task of its slot may run beside this one.
    pub fn is_exclusive_server(&self, task: &Task) -> bool {
        task.has_exclusive_mount()
            && (task.protects_volumes || self.protects_volumes())
            && self
                .service(task.service)
                .is_some_and(|it| !it.spec.labels.extensions().accepts(Risk::TwoWriters))
    }
}
