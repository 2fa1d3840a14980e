//! The rules that keep replicas with their data: which mounts bind them, and how many copies and servers these have.

use std::sync::Arc;

use model::{
    AnonymousVolumes, BoundCopy, Mount, Risk, Service, ServiceSpec, Task, TaskTemplateId, slot_volume_name,
};

use crate::View;

impl View {
    /// Returns the host directories that bind the tasks of a service that have these mounts.
    pub fn bound_directories(&self, spec: &ServiceSpec, mounts: &[Mount]) -> Vec<String> {
        let mut paths = self.saved_directories(spec, mounts);
        for path in mounts.iter().filter_map(Mount::host_directory) {
            if self.shares_written_directory(spec, path) && !paths.iter().any(|saved| saved == path) {
                paths.push(path.to_owned());
            }
        }
        paths
    }

    /// Returns `true` if a service needs the files that a replica has written to a host directory: it is that service, one of
    /// its stack, or the successor of a removed one. Other services use the path for files of their own, and so do several
    /// replicas that have mounted it on other nodes already.
    fn shares_written_directory(&self, spec: &ServiceSpec, path: &str) -> bool {
        let binding =
            self.volume_binding(path).filter(|it| it.is_written && self.may_bind_written_directory(spec));
        let Some(binding) = binding else { return false };
        let names = || binding.copies.values().flat_map(|copy| copy.replicas.keys());
        if names().any(|name| *name == spec.name) {
            return true;
        }
        let has_mounted = |task: &Task| {
            let template = self.template(task.template_id());
            template.is_some_and(|it| it.mounts().any(|mount| mount.host_directory() == Some(path)))
        };
        let is_spread = |service: &Arc<Service>| {
            let mut nodes =
                self.tasks_of_service(service.id).filter(|it| has_mounted(it)).filter_map(|task| task.node);
            spec.replicas() > Some(1) && nodes.any(|node| !binding.copies.contains_key(&node))
        };
        let is_of_stack = |user: &Arc<Service>| spec.stack().is_some() && user.spec.stack() == spec.stack();
        let mut users = names().filter_map(|name| self.service_by_name(name)).peekable();
        (users.peek().is_none() || users.any(is_of_stack))
            && !self.service_by_name(&spec.name).is_some_and(is_spread)
    }

    /// Returns those of the bound directories that the service lists or that have a database. Backups save them, and risks
    /// protect them. Any other may hold terabytes or a cache.
    pub fn saved_directories(&self, spec: &ServiceSpec, mounts: &[Mount]) -> Vec<String> {
        let extensions = spec.labels.extensions();
        let binds_several_replicas = spec.keeps_one_copy() && !extensions.accepts(Risk::SplitDirectory);
        let mut paths = if binds_several_replicas {
            extensions.host_directories.mounted_by(mounts)
        } else {
            spec.bound_directories_of(mounts)
        };
        if self.may_bind_host_path(spec) {
            for path in mounts.iter().filter_map(Mount::host_path) {
                let has_database = self.volume_binding(path).is_some_and(|it| !it.databases.is_empty());
                if has_database && !paths.iter().any(|listed| listed == path) {
                    paths.push(path.to_owned());
                }
            }
        }
        paths
    }

    /// Returns `true` if a service is bound to a host path once a node finds a database or written files there, also without a label.
    pub fn may_bind_host_path(&self, spec: &ServiceSpec) -> bool {
        let extensions = spec.labels.extensions();
        spec.mounts().any(|mount| mount.host_directory().is_some())
            && spec.mode.has_slots()
            && !extensions.has_volumes_per_node
            && !extensions.accepts(Risk::SplitDirectory)
    }

    /// Returns `true` if written files suffice for that. With fencing, a service says that its nodes share the storage.
    pub fn may_bind_written_directory(&self, spec: &ServiceSpec) -> bool {
        self.may_bind_host_path(spec) && spec.labels.extensions().task.fencing_timeout.is_none()
    }

    /// Returns `true` if a service gets a slot volume once a node finds a database in its anonymous volumes.
    pub fn may_add_slot_volume(&self, spec: &ServiceSpec) -> bool {
        spec.may_lose_anonymous_data()
            && spec.mode.has_slots()
            && !spec.labels.extensions().has_volumes_per_node
    }

    /// Returns `true` if the tasks of a spec use a slot volume although it does not ask for one. The service finds that
    /// volume again after it was removed, unless it accepts the loss.
    pub fn has_implicit_slot_volume(&self, spec: &ServiceSpec) -> bool {
        if self.may_add_slot_volume(spec)
            && !spec.labels.extensions().accepts(Risk::AnonymousVolume)
            && self.volume_binding(&slot_volume_name(&spec.name, 1)).is_some()
        {
            return true;
        }
        let Some(service) = self.service_by_name(&spec.name) else { return false };
        let has_slot_volume = |version| {
            self.template(TaskTemplateId { service: service.id, version })
                .is_some_and(|it| it.has_slot_volume())
        };
        let mut stored = service.stored_specs().zip(service.stored_versions());
        spec.may_lose_anonymous_data()
            && stored.any(|(stored, version)| stored.may_lose_anonymous_data() && has_slot_volume(version))
    }

    /// Like [`ServiceSpec::mounts`], with an implicit slot volume.
    pub fn mounts_of<'a>(&self, spec: &'a ServiceSpec) -> impl Iterator<Item = &'a Mount> + Clone + use<'a> {
        spec.mounts()
            .chain(AnonymousVolumes::Slot.implied_mount().filter(|_| self.has_implicit_slot_volume(spec)))
    }

    /// Returns `true` if the replicas are bound to the nodes that have their volumes or host directories.
    pub fn binds_replicas(&self, spec: &ServiceSpec) -> bool {
        spec.mode.has_slots()
            && !spec.labels.extensions().has_volumes_per_node
            && (self.mounts_of(spec).any(Mount::is_local_volume)
                || !self.bound_directories(spec, &spec.task.container.mounts).is_empty())
    }

    /// Returns `true` if this host directory binds the replicas of a service to its node.
    pub fn is_bound_to_directory(&self, spec: &ServiceSpec, path: &str) -> bool {
        let directories = self.bound_directories(spec, &spec.task.container.mounts);
        self.binds_replicas(spec) && directories.iter().any(|bound| bound == path)
    }

    /// Returns `true` for a copy of a host directory that is in use, and is a saved directory of one of its services.
    pub fn is_directory_saved(&self, path: &str, copy: &BoundCopy) -> bool {
        let is_saved = |spec: &ServiceSpec| {
            self.saved_directories(spec, &spec.task.container.mounts).iter().any(|saved| saved == path)
        };
        let mut services = copy.replicas.keys().filter_map(|name| self.service_by_name(name));
        self.is_directory_in_use(path, copy) && services.any(|service| is_saved(&service.spec))
    }

    /// Returns `true` if no other task of its slot may run beside this one.
    pub fn is_exclusive_server(&self, task: &Task) -> bool {
        task.has_exclusive_mount()
            && self
                .service(task.service)
                .is_some_and(|it| !it.spec.labels.extensions().accepts(Risk::TwoWriters))
    }
}
