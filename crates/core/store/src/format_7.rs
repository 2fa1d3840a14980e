//! The migration from format 6, in which a cluster could run without the protection of volumes.
//!
//! Copies of a named volume on several nodes need no record, since their bindings keep each replica with its copy.
//! Neither do two services on the files of one database: see `TaskTemplate::excludes_other_servers`.

use std::collections::BTreeSet;

use model::{Cluster, FormatVersion, NodeId, Service};

use crate::{Change, View};

impl View {
    /// Returns `true` if the replicas of a service have used the host directories of several nodes since format 6.
    /// Binding them would end their failover, or take all but one node's files from them.
    pub fn has_split_directories(&self, name: &str) -> bool {
        let Some(service) = self.service_by_name(name) else { return false };
        if self.format() >= FormatVersion::V7 {
            service.has_split_directories
        } else {
            self.runs_on_unbound_directories(service)
        }
    }

    /// Returns the changes that raise the active format from 6 to 7. They change no spec and no task.
    pub fn migration_to_format_7(&self, cluster: &Cluster) -> Vec<Change> {
        let mut cluster = Cluster { format: FormatVersion::V7, ..cluster.clone() };
        cluster.spec.labels.edit(|labels| labels.retain(|name, _| !label::is_removed_setting(name)));
        let mut changes = vec![Change::Put(cluster.into())];
        for service in self.services().filter(|service| self.runs_on_unbound_directories(service)) {
            changes
                .push(Change::Put(Service { has_split_directories: true, ..Service::clone(service) }.into()));
        }
        changes
    }

    fn runs_on_unbound_directories(&self, service: &Service) -> bool {
        let spec = &service.spec;
        let paths = spec.labels.extensions().host_directories.mounted_by(&spec.task.container.mounts);
        if paths.is_empty() || !spec.keeps_one_copy() || spec.replicas() < Some(2) {
            return false;
        }
        let tasks = self.tasks_of_service(service.id).filter(|task| task.is_live());
        let nodes: BTreeSet<NodeId> = tasks.filter_map(|task| task.node).collect();
        let is_bound = |path: &String, node: &NodeId| {
            let copy = self.volume_binding(path).and_then(|binding| binding.copies.get(node));
            copy.is_some_and(|copy| copy.replicas.contains_key(&spec.name))
        };
        nodes.len() > 1 && !paths.iter().all(|path| nodes.iter().all(|node| is_bound(path, node)))
    }
}
