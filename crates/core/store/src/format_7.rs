//! The migration from format 6, in which a cluster could run without the protection of volumes.
//!
//! Copies of a named volume on several nodes need no record, since their bindings keep each replica with its copy.
//! Neither do two services on the files of one database: see `TaskTemplate::excludes_other_servers`.

use std::collections::BTreeSet;

use model::{Cluster, FormatVersion, NodeId, Service};

use crate::{Change, View};

impl View {
    /// Returns `true` if host directories do not bind several replicas of this service, as in an unprotected cluster of
    /// format 6. Binding them would end their failover, or take all but one node's files from them.
    pub fn has_split_directories(&self, name: &str) -> bool {
        self.is_unprotected_format_6()
            || self.service_by_name(name).is_some_and(|service| service.has_split_directories)
    }

    /// Returns the changes that raise the active format from 6 to 7. They change no spec and no task.
    pub fn migration_to_format_7(&self, cluster: &Cluster) -> Vec<Change> {
        let mut cluster = Cluster { format: FormatVersion::V7, ..cluster.clone() };
        cluster.spec.labels.edit(|labels| labels.retain(|name, _| !label::is_removed_setting(name)));
        let mut changes = vec![Change::Put(cluster.into())];
        if self.is_unprotected_format_6() {
            for service in self.services().filter(|service| self.has_directories_on_several_nodes(service)) {
                let recorded = Service { has_split_directories: true, ..Service::clone(service) };
                changes.push(Change::Put(recorded.into()));
            }
        }
        changes
    }

    fn is_unprotected_format_6(&self) -> bool {
        self.format() < FormatVersion::V7
            && self.cluster().is_some_and(|cluster| !cluster.spec.labels.extensions().has_format_6_protection)
    }

    /// Ended tasks count too, so that a drain or an update at the time of the migration does not hide a node.
    fn has_directories_on_several_nodes(&self, service: &Service) -> bool {
        let (spec, mounts) = (&service.spec, &service.spec.task.container.mounts);
        let has_unbound_directory = !spec.labels.extensions().host_directories.mounted_by(mounts).is_empty()
            && spec.bound_directories_of(mounts).is_empty();
        let nodes: BTreeSet<NodeId> =
            self.tasks_of_service(service.id).filter_map(|task| task.node).collect();
        has_unbound_directory && spec.keeps_one_copy() && nodes.len() > 1
    }
}
