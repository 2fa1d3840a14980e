//! The names that a mount of a service stands for, which may depend on the slot and the node.

use model::{Mount, Node, NodeVolume, ServiceId, ServiceSpec, TaskId, VolumeBinding, VolumeContent};
use placeholder::VolumePattern;
use store::View;

/// The maximum number of items that a message lists.
const ITEMS_NAMED_MAX: usize = 3;

/// A mount of a named volume in a service.
#[derive(Clone, Copy)]
pub(crate) struct VolumeName<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    pub mount: &'a Mount,
}

impl<'a> VolumeName<'a> {
    /// Returns the named volumes of a spec.
    pub fn all(view: &'a View, spec: &'a ServiceSpec) -> impl Iterator<Item = Self> {
        let mounts = view.mounts_of(spec).filter(|mount| mount.named_volume().is_some());
        mounts.map(move |mount| Self { view, spec, mount })
    }

    /// Returns `true` if the name has no placeholders but those of the service.
    pub fn is_fixed(self) -> bool {
        !self.is_per_task() && !self.mount.source.contains(".Task") && !self.mount.source.contains(".Node")
    }

    /// Returns `true` for a local volume whose name depends on neither the task nor the node.
    pub fn can_be_bound(self) -> bool {
        self.mount.is_local_volume() && !self.is_per_task() && !self.mount.source.contains(".Node")
    }

    /// Returns `true` if each task has a volume of its own.
    pub fn is_per_task(self) -> bool {
        self.expand(None, TaskId::from_bits(0)) != self.expand(None, TaskId::from_bits(1))
    }

    /// Returns `true` if a replica on the node would use the volume with this name.
    pub fn matches(self, node: &Node, name: &str) -> bool {
        self.expand(Some(node), TaskId::from_bits(0)).is_some_and(|pattern| pattern.matches(name))
    }

    /// Returns the copies that nodes report with this content.
    pub fn copies(self, content: VolumeContent) -> Vec<(&'a Node, &'a NodeVolume)> {
        let mut copies = Vec::new();
        for node in self.view.nodes() {
            let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
            let mut volumes = volumes.filter(|volume| volume.content == content).peekable();
            if volumes.peek().is_some()
                && let Some(pattern) = self.expand(Some(node), TaskId::from_bits(0))
            {
                let found = volumes.filter(|volume| pattern.matches(&volume.name));
                copies.extend(found.map(|volume| (&**node, volume)));
            }
        }
        copies
    }

    /// Returns the binding of the volume with the fixed name.
    pub fn binding(self) -> Option<&'a VolumeBinding> {
        self.view
            .volume_binding(self.expand(None, TaskId::from_bits(0))?.as_name()?)
            .map(|binding| &**binding)
    }

    fn expand(self, node: Option<&Node>, task: TaskId) -> Option<VolumePattern> {
        let service = self.view.service_by_name(&self.spec.name);
        let service = service.map_or(ServiceId::from_bits(0), |service| service.id);
        VolumePattern::new(service, self.spec, self.mount, node, task)
    }
}

/// Returns a list such as `volume data on node w1`, or `None` without copies.
pub(crate) fn describe_copies(copies: &[(&Node, &NodeVolume)]) -> Option<String> {
    let describe =
        |(node, volume): &(&Node, &NodeVolume)| format!("volume {} on node {}", volume.name, node.name());
    short_list(copies.iter().map(describe).collect())
}

/// Joins the first items in alphabetical order and counts the others, or returns `None` without items.
pub(crate) fn short_list(mut items: Vec<String>) -> Option<String> {
    items.sort();
    items.dedup();
    if items.len() > ITEMS_NAMED_MAX {
        let others = items.split_off(ITEMS_NAMED_MAX).len();
        items.push(format!("and {others} more"));
    }
    (!items.is_empty()).then(|| items.join(", "))
}
