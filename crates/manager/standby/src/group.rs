//! The groups of volumes that want a standby.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{BoundCopy, NodeId, NodeState, Standby, TaskTemplate, TaskTemplateId, VolumeBinding, VolumeId};
use store::{BackupGroup, View};

use crate::absence::NoStandbyReason;

/// The ids of bound copies, by the names of their volumes.
pub(crate) type Members = BTreeMap<String, VolumeId>;

/// The bound volumes of a node that share replicas.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    pub source: NodeId,
    pub members: Members,
    /// The template of each replica, with its slot.
    pub replicas: Vec<(Arc<TaskTemplate>, u32)>,
}

impl Group {
    /// Returns `true` if a standby follows exactly these copies.
    pub(crate) fn is_followed_by(&self, standby: &Standby) -> bool {
        let followed = standby.volumes.iter().map(|(name, copy)| (name, &copy.source_id));
        !standby.is_diverged && standby.source == self.source && followed.eq(&self.members)
    }

    /// Returns `true` if its node is ready, and has all copies.
    pub(crate) fn is_available(&self, view: &View) -> bool {
        self.members.keys().all(|name| {
            let copy = view.volume_binding(name).and_then(|binding| binding.copies.get(&self.source));
            copy.is_some_and(|copy| is_copy_available(view, name, self.source, copy))
        })
    }
}

/// The volumes for which standbys are turned on.
#[derive(Debug, Default)]
pub(crate) struct Eligibility {
    /// The groups that can have a standby, whatever their size.
    pub groups: Vec<Group>,
    /// The other volumes, by name.
    pub refused: BTreeMap<String, NoStandbyReason>,
}

impl Eligibility {
    pub(crate) fn of(view: &View) -> Self {
        let mut eligibility = Self::default();
        if !view.services().any(|service| view.wants_standby(&service.spec)) {
            return eligibility;
        }
        let backup_groups = BackupGroup::all(view);
        let copies = backup_groups.iter().flat_map(|group| &group.copies);
        let saved: BTreeSet<&String> = copies.map(|copy| &copy.name).collect();
        for binding in view.volume_bindings().filter(|binding| !saved.contains(&binding.name)) {
            if !has_data_that_wants_standby(view, binding) {
                continue;
            }
            let is_directory = model::is_host_directory(&binding.name);
            let reason = if is_directory {
                NoStandbyReason::HostDirectory
            } else {
                NoStandbyReason::ExcludedFromBackups
            };
            eligibility.refused.insert(binding.name.clone(), reason);
        }
        for backup_group in &backup_groups {
            let Some((group, mount_reason)) = wanting_group(view, backup_group) else { continue };
            let of_copies = group.members.keys().find_map(|name| copy_reason(view, name, group.source));
            let has_other_node = view.nodes().any(|node| node.id != group.source);
            match of_copies.or(mount_reason).or((!has_other_node).then_some(NoStandbyReason::NoNode)) {
                Some(reason) => {
                    eligibility.refused.extend(group.members.into_keys().map(|name| (name, reason)))
                }
                None => eligibility.groups.push(group),
            }
        }
        eligibility
    }
}

/// Returns the groups that want a standby and can have one, whatever their size.
pub(crate) fn wanted(view: &View) -> Vec<Group> {
    Eligibility::of(view).groups
}

/// Returns a group if standbys are on for all of its replicas, with what their mounts have against one.
fn wanting_group(view: &View, group: &BackupGroup) -> Option<(Group, Option<NoStandbyReason>)> {
    let members: Members = group.copies.iter().map(|copy| (copy.name.clone(), copy.id)).collect();
    let slots: BTreeSet<(&String, u32)> = (group.copies.iter().flat_map(|copy| &copy.replicas))
        .flat_map(|(service, slots)| slots.iter().map(move |slot| (service, *slot)))
        .collect();
    let (mut replicas, mut reason) = (Vec::new(), None);
    for (service, slot) in slots {
        let Some(service) = view.service_by_name(service) else { continue };
        let id = TaskTemplateId { service: service.id, version: service.spec_version };
        let Some(template) = view.template(id) else { continue };
        let names = scheduler::binding_names(view, &service.spec, template, slot);
        // A binding also names the services that have stopped mounting the volume.
        if !names.iter().any(|name| members.contains_key(name)) {
            continue;
        }
        if !view.wants_standby(&service.spec) {
            return None;
        }
        if names != scheduler::binding_names(view, &service.spec, template, slot + 1) {
            reason = Some(NoStandbyReason::PerSlot);
        } else if names.iter().any(|name| !members.contains_key(name) && has_data(view, name, group.node)) {
            reason = Some(NoStandbyReason::OtherData);
        }
        replicas.push((template.clone(), slot));
    }
    (!replicas.is_empty()).then_some((Group { source: group.node, members, replicas }, reason))
}

fn has_data_that_wants_standby(view: &View, binding: &VolumeBinding) -> bool {
    binding.copies.iter().any(|(node, copy)| {
        let mut services = copy.replicas.keys().filter_map(|name| view.service_by_name(name));
        view.node(*node).is_some()
            && has_data(view, &binding.name, *node)
            && services.any(|service| view.wants_standby(&service.spec))
    })
}

fn copy_reason(view: &View, name: &str, node: NodeId) -> Option<NoStandbyReason> {
    if model::is_host_directory(name) {
        Some(NoStandbyReason::HostDirectory)
    } else if view.volume_binding(name)?.is_spread() {
        Some(NoStandbyReason::Spread)
    } else if view.node(node)?.volume(name)?.is_local() {
        None
    } else {
        Some(NoStandbyReason::MountOptions)
    }
}

/// Returns `true` for a bound host directory, and for a bound volume that is no longer being created.
fn has_data(view: &View, name: &str, node: NodeId) -> bool {
    let copy = view.volume_binding(name).and_then(|binding| binding.copies.get(&node));
    copy.is_some_and(|copy| model::is_host_directory(name) || copy.state.id().is_some())
}

/// Returns `true` if the node of a bound copy is ready, and has reported it.
pub(crate) fn is_copy_available(view: &View, name: &str, node: NodeId, copy: &BoundCopy) -> bool {
    copy.state.id().is_some()
        && view
            .node(node)
            .is_some_and(|node| node.status.state == NodeState::Ready && !copy.is_lost(name, node))
}

pub(crate) fn has_cutover(view: &View, name: &str) -> bool {
    view.volume_binding(name).is_some_and(|binding| binding.cutover.is_some())
}

/// Returns `true` if a cutover or an unfinished operation concerns a volume.
pub(crate) fn is_busy(view: &View, name: &str) -> bool {
    let mut unfinished = view.volume_operations().filter(|operation| operation.outcome.is_none());
    has_cutover(view, name) || unfinished.any(|operation| operation.action.volume_names().contains(&name))
}

/// Returns the volumes of a standby's node that a takeover has replaced while that node was down. Their names would
/// block the next move there.
pub(crate) fn replaced_copies(view: &View, standby: &Standby) -> Members {
    let replaced = |name: &String| {
        let (binding, id) = (view.volume_binding(name)?, view.node(standby.node)?.volume(name)?.id?);
        let former_copy = model::inactive_name(name, id);
        let is_replaced = binding.restores.iter().any(|restore| restore.former_copy == former_copy);
        (is_replaced && !binding.copies.contains_key(&standby.node) && !is_busy(view, name))
            .then(|| (name.clone(), id))
    };
    standby.volumes.keys().filter_map(replaced).collect()
}

#[cfg(test)]
mod tests {
    use model::{PastRestore, VolumeBinding};
    use store::Change;
    use testkit::notation::{NOW, parse};

    use super::*;
    use crate::samples::{DB, cluster, standby};

    #[test]
    fn group_wants_a_standby_if_all_of_its_data_can_follow() {
        for (text, expected) in [
            ("DB | bound data a:x=db.1", "data"),
            ("db volume=data | bound data a:x=db.1", ""),
            ("bound data a:x=db.1", ""),
            ("DB | bound data a:x=db.1+removed.1", "data"),
            ("DB | web volume=data | bound data a:x=db.1+web.1", ""),
            ("DB | web | bound data a:x=db.1+web.1", "data"),
            ("DB | bound data a:x=db.1 b:y=db.2", ""),
            ("DB volume=log | bound data a:x=db.1 | bound log a:y=db.1", "data+log"),
            ("DB volume=log | bound data a:x=db.1 | bound log a=db.1", "data"),
            ("DB volume=log-{{.Task.Slot}} | bound data a:x=db.1 | bound log-1 a:y=db.1", ""),
        ] {
            let view = parse(&format!("node a | node b | {}", text.replace("DB", DB)));

            let names = |group: Group| Vec::from_iter(group.members.into_keys()).join("+");
            assert_eq!(Vec::from_iter(wanted(&view).into_iter().map(names)).join(" "), expected, "{text}");
        }
    }

    #[test]
    fn only_a_copy_that_a_restore_has_replaced_is_deactivated() {
        for (volume, expected) in [("data:old", 1), ("data:new", 0)] {
            let mut view = cluster(&format!("node b volume={volume}"), "");
            let id = VolumeId::from_bits(testkit::notation::id_bits("old"));
            let mut binding = VolumeBinding::clone(view.volume_binding("data").unwrap());
            let former_copy = model::inactive_name("data", id);
            binding.restores.push(PastRestore { at: NOW, saved_at: NOW, former_copy });
            view.apply_unchecked(&Change::Put(binding.into()));

            assert_eq!(replaced_copies(&view, &standby("s b")).len(), expected, "{volume}");
        }
    }
}
