//! The volume bindings during a planning pass.

use std::collections::BTreeMap;
use std::path::Path;

use model::{BoundCopy, CopyState, Mount, NodeId, TaskId, TaskVolume, VolumeBinding};
use store::{Draft, View};

use super::Replica;

/// The bindings of a view, with the changes of the current pass.
#[derive(Debug)]
pub(crate) struct Bindings<'a> {
    view: &'a View,
    changed: BTreeMap<String, VolumeBinding>,
}

/// The bindings that a pass has changed.
#[derive(Debug)]
pub(crate) struct BindingChanges(Vec<VolumeBinding>);

impl<'a> Bindings<'a> {
    pub(crate) fn new(view: &'a View) -> Self {
        Self { view, changed: BTreeMap::new() }
    }

    pub(crate) fn view(&self) -> &'a View {
        self.view
    }

    /// Returns the binding of a volume if it has a copy.
    pub(crate) fn get(&self, name: &str) -> Option<&VolumeBinding> {
        let stored = || self.view.volume_binding(name).map(|binding| &**binding);
        self.changed.get(name).or_else(stored).filter(|binding| !binding.copies.is_empty())
    }

    /// Returns `true` if a volume is not bound, and no node has files under its name.
    pub(crate) fn is_unused(&self, name: &str) -> bool {
        let mut copies = self.view.nodes().filter_map(|node| node.volume(name));
        self.get(name).is_none() && copies.all(|copy| copy.content == model::VolumeContent::Empty)
    }

    /// Records the placement of a task, and returns the copy that it must find on its node.
    pub(crate) fn place(
        &mut self,
        name: &str,
        replica: Replica<'_>,
        node: NodeId,
        task: TaskId,
    ) -> TaskVolume {
        let id = self.bind(name, replica, node).state.id();
        self.edit(name).last_task = Some(task);
        TaskVolume { name: name.to_owned(), id }
    }

    /// Like [`Self::place`], but the slots of a copy stay as they are if the replica is among them.
    pub(crate) fn place_one_off(
        &mut self,
        name: &str,
        replica: Replica<'_>,
        node: NodeId,
        task: TaskId,
    ) -> TaskVolume {
        let binding = self.get(name).filter(|it| it.node_of(replica.name(), replica.slot) == Some(node));
        let Some(id) = binding.and_then(|it| it.copies.get(&node)).map(|copy| copy.state.id()) else {
            return self.place(name, replica, node, task);
        };
        self.edit(name).last_task = Some(task);
        TaskVolume { name: name.to_owned(), id }
    }

    /// Binds a replica to the copy on a node, which need not exist yet.
    pub(crate) fn bind(&mut self, name: &str, replica: Replica<'_>, node: NodeId) -> &BoundCopy {
        let reported = self.view.node(node).and_then(|node| node.volume(name));
        let state = reported.map_or(CopyState::Pending, |volume| CopyState::Created(volume.id));
        let (view, service) = (self.view, replica.name());
        let VolumeBinding { copies, displaced, .. } = self.edit(name);
        if displaced.get_mut(service).is_some_and(|slots| slots.remove(&replica.slot) && slots.is_empty()) {
            displaced.remove(service);
        }
        let copy = copies.entry(node).or_insert_with(|| BoundCopy { state, replicas: BTreeMap::new() });
        // The replica takes over from slots that were scaled down.
        if replica.active_slots(view, copy).next().is_none() {
            copy.replicas.remove(service);
        }
        copy.replicas.entry(service.to_owned()).or_default().insert(replica.slot);
        copy
    }

    /// Ends the binding of a replica that runs on another node with a volume of its own. A copy without replicas is
    /// released.
    pub(crate) fn unbind_unless_on(&mut self, name: &str, replica: Replica<'_>, node: NodeId) {
        let bound = self.get(name).and_then(|binding| binding.node_of(replica.name(), replica.slot));
        let Some(bound) = bound.filter(|bound| *bound != node) else { return };
        let copies = &mut self.edit(name).copies;
        let replicas = &mut copies.entry(bound).or_default().replicas;
        replicas.entry(replica.name().to_owned()).or_default().remove(&replica.slot);
        replicas.retain(|_, slots| !slots.is_empty());
        if replicas.is_empty() {
            copies.remove(&bound);
        }
    }

    /// Binds a replica to the host directory that one of its tasks has used.
    pub(crate) fn adopt_directory(&mut self, path: &str, replica: Replica<'_>, node: NodeId) {
        self.bind(path, replica, node);
        let copy = self.edit(path).copies.entry(node).or_default();
        copy.state = CopyState::Created(copy.state.id());
    }

    /// Ends the bindings to host directories of other nodes, which a replica leaves only if its service no longer asks for
    /// them. They would later send it back to outdated files.
    pub(crate) fn unbind_directories_unless_on(
        &mut self,
        mounts: &[Mount],
        replica: Replica<'_>,
        node: NodeId,
    ) {
        let directories = mounts.iter().filter_map(Mount::host_directory);
        for path in directories.flat_map(|path| Path::new(path).ancestors()).filter_map(Path::to_str) {
            self.unbind_unless_on(path.trim_end_matches('/'), replica, node);
        }
    }

    /// Returns the changes.
    pub(crate) fn into_changes(self) -> BindingChanges {
        let mut changed: Vec<VolumeBinding> = self.changed.into_values().collect();
        // Any replica joins an only copy, so that removed services need not accumulate there.
        for binding in changed.iter_mut().filter(|binding| binding.copies.len() == 1) {
            for copy in binding.copies.values_mut() {
                copy.replicas.retain(|service, _| self.view.service_by_name(service).is_some());
            }
        }
        BindingChanges(changed)
    }

    pub(super) fn edit(&mut self, name: &str) -> &mut VolumeBinding {
        let stored = || self.view.volume_binding(name).map(|binding| (**binding).clone());
        self.changed
            .entry(name.to_owned())
            .or_insert_with(|| stored().unwrap_or_else(|| VolumeBinding::new(name)))
    }
}

impl BindingChanges {
    pub(crate) fn write(self, draft: &mut Draft) {
        self.0.into_iter().for_each(|binding| write(draft, binding));
    }
}

/// Writes a binding, or deletes it if it has no copies.
pub(super) fn write(draft: &mut Draft, binding: VolumeBinding) {
    match binding.copies.is_empty() {
        true => draft.delete(binding.id),
        false => draft.put(binding),
    }
}
