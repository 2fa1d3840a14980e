//! The data that no backup has.

use std::collections::BTreeSet;
use std::path::Path;

use model::{Mount, MountKind, NodeId, ServiceSpec, VolumeContent};

use crate::View;

/// A volume or a mount that is not saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Uncovered {
    /// The name of a volume, a host path, or the target of an anonymous volume.
    pub name: String,
    pub service: Option<String>,
    pub node: Option<NodeId>,
    pub stack: Option<String>,
    pub reason: UncoveredReason,
}

impl Uncovered {
    /// Returns `true` if it may have data of a service whose policy does not exclude it. Anonymous volumes without a
    /// database are disposable.
    pub(super) fn needs_backup(&self, view: &View) -> bool {
        let Some(service) = self.service.as_ref().and_then(|name| view.service_by_name(name)) else {
            return false;
        };
        let policy = &service.spec.labels.extensions().backup;
        let own = policy.by_volume.get(&self.name).and_then(|it| it.options.is_enabled);
        self.reason != UncoveredReason::Anonymous
            && !model::is_system_path(&self.name)
            && own.or(policy.all.options.is_enabled) != Some(false)
    }
}

/// The reason why data is not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum UncoveredReason {
    #[display("its backup is disabled")]
    Disabled,
    #[display("its node has not reported it yet")]
    NotCreated,
    #[display("a host path that has no database, and is not listed in `drover.host_directories`")]
    BindMount,
    #[display("an anonymous volume, to which no replica is bound")]
    Anonymous,
    /// A volume with mount options, such as NFS.
    #[display("a volume with mount options, such as NFS or `o=bind`")]
    Mounted,
    /// A volume of a global service, or of one with a volume per node.
    #[display("a volume per node, to which no replica is bound")]
    PerNode,
    /// A copy to which no replica is bound, as that of a standalone container.
    #[display("no replica of a service is bound to this copy")]
    Unbound,
}

impl UncoveredReason {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Returns the mounts of services that have no bound copy.
pub(super) fn of_services(view: &View) -> Vec<Uncovered> {
    let mut found = Vec::new();
    for spec in view.services().map(|service| &service.spec) {
        found.extend(unbound_mounts(view, spec).into_iter().map(|(name, reason)| Uncovered {
            name,
            service: Some(spec.name.clone()),
            node: None,
            stack: spec.labels.get(model::STACK_LABEL).cloned(),
            reason,
        }));
    }
    found
}

/// Returns these mounts, and then the volumes of nodes that have no bound copy.
pub(super) fn unbound(view: &View) -> Vec<Uncovered> {
    let mut found = of_services(view);
    let named: BTreeSet<String> = found.iter().map(|it| it.name.clone()).collect();
    for node in view.nodes() {
        for volume in node.description.iter().flat_map(|it| &it.volumes.volumes) {
            let reason = match volume.content {
                VolumeContent::Empty => continue,
                VolumeContent::Files => UncoveredReason::Unbound,
                VolumeContent::Mounted => UncoveredReason::Mounted,
            };
            let is_bound =
                view.volume_binding(&volume.name).is_some_and(|it| it.copies.contains_key(&node.id));
            if !is_bound && !named.contains(&volume.name) {
                let name = volume.name.clone();
                found.push(Uncovered { name, service: None, node: Some(node.id), stack: None, reason });
            }
        }
    }
    found
}

fn unbound_mounts(view: &View, spec: &ServiceSpec) -> BTreeSet<(String, UncoveredReason)> {
    let mut found = BTreeSet::new();
    let extensions = spec.labels.extensions();
    for mount in spec.mounts().filter(|mount| !mount.source.is_empty()) {
        let is_only_on_host =
            mount.host_path().is_some() && extensions.project_paths.0.contains_key(&mount.target);
        if mount.read_only && !is_only_on_host {
            continue;
        }
        let reason = match mount.kind {
            MountKind::Bind(_) if is_in_saved_directory(view, spec, mount) => continue,
            MountKind::Bind(_) => UncoveredReason::BindMount,
            MountKind::Volume(_) if !mount.is_local_volume() => UncoveredReason::Mounted,
            MountKind::Volume(_) if !view.binds_replicas(spec) => UncoveredReason::PerNode,
            MountKind::Volume(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => continue,
        };
        found.insert((mount.source.clone(), reason));
    }
    if spec.may_lose_anonymous_data() && !view.has_implicit_slot_volume(spec) {
        found.extend(spec.anonymous_targets(&[]).into_iter().map(|it| (it, UncoveredReason::Anonymous)));
    }
    found
}

/// Returns `true` if a mount is in a host directory that backups save, or will once a task has used it.
fn is_in_saved_directory(view: &View, spec: &ServiceSpec, mount: &Mount) -> bool {
    let directories = view.saved_directories(spec, std::slice::from_ref(mount));
    let is_own = view.binds_replicas(spec)
        && directories.iter().any(|directory| Path::new(&mount.source).starts_with(directory));
    // Another service may list the directory.
    let is_saved = |binding: &std::sync::Arc<model::VolumeBinding>| {
        view.is_bound_to_directory(spec, &binding.name)
            && binding.copies.values().all(|copy| view.is_directory_saved(&binding.name, copy))
    };
    is_own || mount.host_path().and_then(|path| view.volume_binding(path)).is_some_and(is_saved)
}
