//! The data that no backup has.

use std::collections::BTreeSet;
use std::fmt;

use model::{MountKind, NodeId, ServiceSpec, VolumeContent};

use crate::View;

/// A volume or a writable mount that is not saved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Uncovered {
    /// The name of a volume, a host path, or the target of an anonymous volume.
    pub name: String,
    pub service: Option<String>,
    pub node: Option<NodeId>,
    pub stack: Option<String>,
    pub reason: UncoveredReason,
}

/// The reason why data is not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UncoveredReason {
    Disabled,
    NotCreated,
    BindMount,
    Anonymous,
    /// A volume with mount options, such as NFS.
    Mounted,
    /// A volume of a global service, or of one with a volume per node.
    PerNode,
    /// A copy to which no replica is bound, as that of a standalone container.
    Unbound,
}

impl UncoveredReason {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::NotCreated => "not-created",
            Self::BindMount => "bind-mount",
            Self::Anonymous => "anonymous",
            Self::Mounted => "mounted",
            Self::PerNode => "per-node",
            Self::Unbound => "unbound",
        }
    }
}

impl fmt::Display for UncoveredReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disabled => "its backup is disabled",
            Self::NotCreated => "its node has not reported it yet",
            Self::BindMount => "a bind mount of a host path",
            Self::Anonymous => "an anonymous volume, to which no replica is bound",
            Self::Mounted => "a volume on another file system, such as NFS",
            Self::PerNode => "a volume per node, to which no replica is bound",
            Self::Unbound => "no replica of a service is bound to this copy",
        })
    }
}

/// Returns the mounts of services, and then the volumes of nodes, that have no bound copy.
pub(super) fn unbound(view: &View) -> Vec<Uncovered> {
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
                let (name, stack) = (volume.name.clone(), volume.stack().map(str::to_owned));
                found.push(Uncovered { name, service: None, node: Some(node.id), stack, reason });
            }
        }
    }
    found
}

fn unbound_mounts(view: &View, spec: &ServiceSpec) -> BTreeSet<(String, UncoveredReason)> {
    let mut found = BTreeSet::new();
    for mount in spec.mounts().filter(|mount| !mount.read_only && !mount.source.is_empty()) {
        let reason = match mount.kind {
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
