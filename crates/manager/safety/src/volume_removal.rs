//! The removal of volumes: which ones services use, which nodes have a name, and which ones belong to a stack.

use std::collections::{BTreeMap, BTreeSet};

use model::{Labels, Mount, NodeId, NodeState, STACK_LABEL, ServiceId, ServiceSpec, TaskId, VolumeContent};
use placeholder::VolumePattern;
use store::{Change, View};

use crate::volume_binding::nodes_with_files;
use crate::{Error, volume_release};

/// Returns those of these volumes of a node that existing services use or would use, with the names of the services.
pub fn volume_users<'a>(view: &'a View, node: NodeId, names: impl Iterator<Item = &'a str>) -> Labels {
    let mut users: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for name in names {
        let copy = view.volume_binding(name).and_then(|binding| binding.copies.get(&node));
        let services = copy.into_iter().flat_map(|copy| copy.replicas.keys().map(String::as_str));
        let exists = |service: &&str| {
            view.service_by_name(service).is_some_and(|service| view.binds_replicas(&service.spec))
        };
        users.insert(name, services.filter(exists).collect());
    }
    if users.is_empty() {
        return Labels::new();
    }
    // A binding has a service only after its first task, and never a global or `per-node` one.
    for service in view.services() {
        let (spec, own_node) = (&service.spec, view.node(node).map(|node| &**node));
        let mounts = view.mounts_of(spec).filter(|mount| mount.is_local_volume());
        for pattern in VolumePattern::all(service.id, spec, mounts, own_node, TaskId::from_bits(0)) {
            let matching: Vec<&str> = match pattern.as_name() {
                Some(name) => users.get_key_value(name).map(|(name, _)| *name).into_iter().collect(),
                None => users.keys().copied().filter(|name| pattern.matches(name)).collect(),
            };
            for name in matching {
                if !view.binds_replicas(spec) || !is_data_elsewhere(view, name, node) {
                    users.entry(name).or_default().insert(&spec.name);
                }
            }
        }
    }
    let used = users.into_iter().filter(|(_, services)| !services.is_empty());
    used.map(|(volume, services)| (volume.to_owned(), Vec::from_iter(services).join(", "))).collect()
}

/// Returns `true` if replicas are bound to the copy of another node, or would prefer it to the empty one of this node.
fn is_data_elsewhere(view: &View, name: &str, node: NodeId) -> bool {
    if let Some(binding) = view.volume_binding(name) {
        return !binding.copies.contains_key(&node);
    }
    let own = view.node(node).and_then(|node| node.volume(name));
    own.is_some_and(|own| own.content == VolumeContent::Empty)
        && nodes_with_files(view, name).next().is_some()
}

/// Returns the names of the services that use the volume of a node, if there are any.
pub fn users_of(view: &View, name: &str, node: NodeId) -> Option<String> {
    volume_users(view, node, std::iter::once(name)).get(name).cloned()
}

/// Returns the services for which the removal of a stack keeps a volume. An inactive copy stays with its volume, on
/// whichever node that is used.
pub fn users_of_copy(view: &View, copy: &str, node: NodeId) -> Option<String> {
    users_of(view, copy, node).or_else(|| {
        let (name, _) = model::parse_inactive_name(copy)?;
        nodes_of(view, name).into_iter().chain([node]).find_map(|node| users_of(view, name, node))
    })
}

/// Returns the nodes that report a volume or are bound to it, also removed ones.
pub fn nodes_of(view: &View, name: &str) -> BTreeSet<NodeId> {
    let owners = || view.nodes().filter(|node| node.volume(name).is_some());
    let current = owners().filter(|node| !owners().any(|other| node.has_rejoined_as(other)));
    let bound = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.keys());
    current.map(|node| node.id).chain(bound.copied()).collect()
}

/// Returns the changes after which no replica waits for the copy of a node that cannot delete it.
pub fn forget(view: &View, name: &str, node: NodeId) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::from_iter(volume_release::release(view, name, |other| other == node)?);
    // The last report would attract the next replica. The node reports the volume again if it returns.
    if let Some(stored) = view.node(node)
        && stored.status.state == NodeState::Down
        && stored.volume(name).is_some()
    {
        let mut node = (**stored).clone();
        if let Some(description) = &mut node.description {
            description.volumes.volumes.retain(|volume| volume.name != name);
        }
        changes.push(Change::Put(node.into()));
    }
    Ok(changes)
}

/// Returns the volumes that the removed services of a stack have created, with their former copies.
pub fn stack_volumes(view: &View, stack: &str) -> BTreeSet<(String, NodeId)> {
    let mut copies = BTreeSet::new();
    for node in view.nodes() {
        let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
        copies.extend(volumes.map(|volume| (volume.name.clone(), node.id)));
    }
    for binding in view.volume_bindings().filter(|binding| !model::is_host_directory(&binding.name)) {
        copies.extend(binding.copies.keys().map(|node| (binding.name.clone(), *node)));
    }
    // Only the last removal of a service counts.
    let removals = view.removals_of_stack(stack).map(|removal| &removal.spec);
    let recorded = view.stack_record(stack).into_iter().flat_map(|record| &record.removed_services);
    let specs = BTreeMap::from_iter(recorded.chain(removals).map(|spec| (&spec.name, spec)));
    let specs = Vec::from_iter(specs.into_values());
    copies.retain(|(name, node)| belongs_to(view, stack, &specs, name, *node));
    copies
}

/// Neither the name nor the label suffices: a copy that `volume restore --as` has made can have both.
fn belongs_to(view: &View, stack: &str, specs: &[&ServiceSpec], copy: &str, node: NodeId) -> bool {
    let creator = view.node(node).and_then(|node| node.volume(copy)?.stack());
    if creator.is_some_and(|creator| creator != stack) {
        return false;
    }
    let name = model::parse_inactive_name(copy).map_or(copy, |(name, _)| name);
    let mut is_declared = false;
    for spec in specs {
        let Some(mount) = find_mount(view, spec, name, node) else { continue };
        let is_slot_volume = !spec.task.container.mounts.contains(mount);
        let owner = mount.named_volume().and_then(|volume| volume.labels.get(STACK_LABEL));
        let is_external = !is_slot_volume && owner.is_none_or(|owner| owner != stack);
        if is_external {
            return false;
        }
        is_declared = true;
    }
    let is_mounted_by_another_stack = || {
        let mut removed = view.stack_records().flat_map(|record| &record.removed_services);
        removed.any(|spec| spec.stack() != Some(stack) && find_mount(view, spec, name, node).is_some())
    };
    match (creator.is_some(), is_declared) {
        (true, true) => true,
        (false, false) => false,
        // Several stacks can declare a volume with `name`.
        (false, true) => !is_mounted_by_another_stack(),
        // An earlier version of the stack has declared it, or its specs are no longer known.
        (true, false) => was_used(view, stack, name) && !is_mounted_by_another_stack(),
    }
}

/// Returns `true` if replicas are bound to a volume, and all have names that the stack could have given them.
fn was_used(view: &View, stack: &str, name: &str) -> bool {
    let copies = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.values());
    let services = Vec::from_iter(copies.flat_map(|copy| copy.replicas.keys()));
    let prefix = format!("{stack}_");
    !services.is_empty() && services.iter().all(|service| service.starts_with(&prefix))
}

fn find_mount<'a>(view: &View, spec: &'a ServiceSpec, name: &str, node: NodeId) -> Option<&'a Mount> {
    let node = view.node(node).map(|node| &**node);
    view.mounts_of(spec).filter(|mount| mount.named_volume().is_some()).find(|mount| {
        VolumePattern::new(ServiceId::from_bits(0), spec, mount, node, TaskId::from_bits(0))
            .is_some_and(|pattern| pattern.matches(name))
    })
}

#[cfg(test)]
mod tests {
    use model::{MountKind, StackRecord, VolumeId};
    use testkit::notation::{id_bits, parse};

    use super::*;

    fn id(node: &str) -> NodeId {
        NodeId::from_bits(id_bits(node))
    }

    #[test]
    fn volume_is_used_by_services_that_would_mount_this_copy() {
        for (cluster, name, expected) in [
            ("node a volume=data", "data", None),
            ("node a volume=data | db x0 volume=data", "data", Some("db")),
            ("node a empty=data | node b volume=data | db x0 volume=data", "data", None),
            ("node a mounted=data | db x0 volume=data", "data", Some("db")),
            ("node a volume=data-2 | db x0 volume=data-{{.Task.Slot}}", "data-2", Some("db")),
            ("node a volume=data | logs global volume=data", "data", Some("logs")),
            ("node a volume=data | cache x0 per-node volume=data", "data", Some("cache")),
            ("node a volume=data | bound data a:x=db.1", "data", None),
            ("node a volume=data | node b | bound data b:x=db.1 | db volume=data", "data", None),
            (
                "node a volume=data | node b | bound data b:x=db.1 | db volume=data | logs global volume=data",
                "data",
                Some("logs"),
            ),
            ("node b | bound data a:x=db.1 | db volume=data", "data", Some("db")),
        ] {
            assert_eq!(users_of(&parse(cluster), name, id("a")).as_deref(), expected, "{cluster}");
        }
    }

    #[test]
    fn inactive_copy_is_kept_while_its_volume_is_used_on_any_node() {
        let former = model::inactive_name("data", VolumeId::from_bits(id_bits("f")));
        for (cluster, expected) in [
            ("node a volume=data", None),
            ("node a volume=data | db x0 volume=data", Some("db")),
            ("node a | node b | bound data b:x=db.1 | db volume=data", Some("db")),
        ] {
            assert_eq!(users_of_copy(&parse(cluster), &former, id("a")).as_deref(), expected, "{cluster}");
        }
    }

    #[test]
    fn forgotten_copy_of_a_node_that_is_away_is_on_no_node() {
        for node in ["node a down volume=data:x | node b", "node b"] {
            let mut view = parse(&format!("{node} | bound data a:x=db.1 | db volume=data"));
            assert_eq!(nodes_of(&view, "data"), BTreeSet::from([id("a")]));

            for change in forget(&view, "data", id("a")).unwrap() {
                view.apply_unchecked(&change);
            }

            assert!(nodes_of(&view, "data").is_empty(), "{node}");
        }
    }

    /// Records a removed service, which has declared the volumes that it can write.
    fn add_removed(view: &mut View, stack: &str, words: &str) {
        let source = parse(&format!("{stack}_db stack={stack} {words}"));
        let mut spec = source.services().next().unwrap().spec.clone();
        for mount in spec.task.container.mounts.iter_mut().filter(|mount| !mount.read_only) {
            if let MountKind::Volume(options) = &mut mount.kind {
                options.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
            }
        }
        let mut record = StackRecord::new(stack);
        record.add_removed(&spec);
        view.apply_unchecked(&Change::Put(record.into()));
    }

    #[test]
    fn stack_has_only_the_volumes_that_it_has_created() {
        let former = model::inactive_name("shop_data", VolumeId::from_bits(id_bits("f")));
        // The name of the volume, the stack in its label, and whether it belongs to `shop`.
        let volumes = [
            ("shop_data", "shop", true),
            (former.as_str(), "shop", true),
            ("shop_earlier", "shop", true),
            ("named", "", true),
            ("shared", "", false),
            ("shop_external", "shop", false),
            ("shop_restored", "shop", false),
            ("shop_borrowed", "shop", false),
            ("shop_x_data", "shop_x", false),
        ];
        let words: String = volumes.iter().map(|(name, ..)| format!(" volume={name}")).collect();
        let mut view = parse(&format!(
            "node a{words} | bound shop_earlier a:x=shop_db.1 | bound shop_external a:y=shop_db.1 \
             | bound shop_borrowed a:z=shop_x_db.1 | bound shop_lost b:l=shop_db.1 | bound /srv a:d=shop_db.1"
        ));
        let mut node = (**view.node(id("a")).unwrap()).clone();
        for volume in &mut node.description.as_mut().unwrap().volumes.volumes {
            let (_, stack, _) = volumes.iter().find(|(name, ..)| *name == volume.name).unwrap();
            volume.stack_length = stack.len().try_into().unwrap();
        }
        view.apply_unchecked(&Change::Put(node.into()));
        let mounts =
            "volume=shop_data volume=named volume=shared volume=shop_lost volume-ro=shop_external bind=/srv";
        add_removed(&mut view, "shop", mounts);
        add_removed(&mut view, "shop_x", "volume=shop_x_data volume=shared volume-ro=shop_borrowed");

        let found = stack_volumes(&view, "shop");

        let own =
            volumes.iter().filter(|(.., is_own)| *is_own).map(|(name, ..)| ((*name).to_owned(), id("a")));
        assert_eq!(found, BTreeSet::from_iter(own.chain([("shop_lost".to_owned(), id("b"))])));
    }
}
