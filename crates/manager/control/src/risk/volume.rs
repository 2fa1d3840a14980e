//! The risks for the data in named volumes.

use std::path::Path;

use model::{
    Availability, Constraint, FailureAction, Mode, Mount, Node, NodeState, Risk, RiskFinding, STACK_LABEL,
    ServiceSpec, UpdateOrder, VolumeContent,
};
use store::View;

use crate::volume_binding::nodes_with_files;
use crate::volume_name::{VolumeName, describe_copies, short_list};
use crate::volume_options::has_options;

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let current = view.service_by_name(&spec.name).map(|service| &service.spec);
    let change = SpecChange { view, spec, current };
    let mut found = Vec::new();
    for volume in VolumeName::all(view, spec) {
        if !volume.mount.read_only {
            found.extend(change.overlapping_tasks(volume));
            found.extend(change.shared_copy(volume));
            found.extend(change.same_program(volume));
            found.extend(change.unbound_directory(volume));
            found.extend(change.unfenced(volume));
            found.extend(change.older_copy(volume));
        }
        found.extend(change.separate_copies(volume));
        found.extend(change.global_copies(volume));
        found.extend(change.missing_external(volume));
        let options = change.ineffective_options(volume);
        found.extend(
            options.map(|text| RiskFinding::new(Risk::MountOptions, text, "use another volume name")),
        );
    }
    if current != Some(spec) {
        found.extend(
            change
                .abandoned_copies()
                .map(|text| RiskFinding::new(Risk::AbandonedData, text, "remove that label")),
        );
        let anonymous = &spec.labels.extensions().task.anonymous_volumes;
        let remedy = if current.is_some_and(|it| it.labels.extensions().task.anonymous_volumes != *anonymous)
        {
            "restore the former mounts, constraints and --anonymous-volumes"
        } else {
            "restore the former mounts and constraints"
        };
        found.extend(
            change
                .unreachable_copies()
                .or_else(|| change.unmounted_copies())
                .map(|text| RiskFinding::new(Risk::AbandonedData, text, remedy)),
        );
    }
    found
}

struct SpecChange<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    current: Option<&'a ServiceSpec>,
}

impl SpecChange<'_> {
    fn overlapping_tasks(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        (has_start_first(self.spec) && !volume.is_per_task()).then(|| {
            let text = format!(
                "with start-first, the old and the new container write to volume {name} at the same time, which \
                 corrupts a database"
            );
            RiskFinding::new(Risk::TwoWriters, text, "use stop-first for updates and rollbacks, or mount it read-only")
        })
    }

    /// Reports a new volume only: replicas join one that exists.
    fn separate_copies(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        let is_split = has_bound_replicas(self.spec)
            && self.view.node_count() > 1
            && !self.current.is_some_and(has_bound_replicas)
            && !self.is_added_by_update(volume)
            && volume.mount.is_local_volume()
            && volume.is_fixed()
            && is_new(volume)
            && allows_several_nodes(self.view, self.spec);
        is_split.then(|| {
            let text = format!(
                "each node on which replicas first start gets its own copy of volume {name}, and each replica stays \
                 with its copy"
            );
            RiskFinding::new(Risk::SeparateCopies, text, format!("keep one replica, or use {}", slot_advice(volume)))
        })
    }

    /// Reports a project volume of a global service, whose tasks do not follow the copy of other services.
    fn global_copies(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        let is_split = !self.spec.mode.has_slots()
            && volume.mount.project_source().is_some()
            && !self.spec.labels.extensions().has_volumes_per_node
            && allows_several_nodes(self.view, self.spec);
        is_split.then(|| {
            let text =
                format!("each node has its own copy of volume {name}, without the writes on other nodes");
            let remedy = "use one replica instead of the global mode, or a volume on a network file system";
            RiskFinding::new(Risk::SeparateCopies, text, remedy)
        })
    }

    /// Reports replicas that are bound to one copy, or are going to be. A limit per node does not separate bound ones.
    fn shared_copy(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let (replicas, name) = (replica_count(self.spec), &volume.mount.source);
        let is_one_per_node =
            self.spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas == 1);
        if !has_bound_replicas(self.spec) || !volume.mount.is_local_volume() || !volume.is_fixed() {
            return None;
        }
        let lacks_nodes =
            || replicas > self.view.nodes().filter(|node| is_eligible(self.spec, node)).count() as u64;
        let has_grown = self.current.is_none_or(|current| replica_count(current) < replicas);
        let is_shared = match volume.binding() {
            Some(binding) => {
                let displaced = binding.displaced.get(&self.spec.name);
                let is_new_slot = |slot: u32| {
                    binding.node_of(&self.spec.name, slot).is_none()
                        && displaced.is_none_or(|slots| !slots.contains(&slot))
                };
                let mut bound = binding.copies.values().filter_map(|copy| copy.replicas.get(&self.spec.name));
                bound.any(|slots| slots.iter().filter(|slot| u64::from(**slot) <= replicas).count() > 1)
                    || !is_one_per_node
                        && (has_grown || self.is_added_by_update(volume))
                        && (1..=replicas as u32).rev().any(is_new_slot)
                        && (binding.copies.len() == 1 || lacks_nodes())
            }
            None => !is_one_per_node && (self.is_added_by_update(volume) || has_grown && lacks_nodes()),
        };
        is_shared.then(|| {
            let text =
                format!("several replicas write to one copy of volume {name}, which corrupts a database");
            let remedy = format!("keep one replica, or use {}", slot_advice(volume));
            RiskFinding::new(Risk::TwoWriters, text, remedy)
        })
    }

    /// Returns `true` if running replicas get the volume. They are replaced one by one, and join the copy of the first.
    fn is_added_by_update(&self, volume: VolumeName<'_>) -> bool {
        self.current.is_some_and(|current| {
            replica_count(current) > 0 && has_options(current, &volume.mount.source).is_none()
        })
    }

    /// Describes bound copies that an update unmounts or mounts elsewhere, or whose nodes it excludes.
    fn unreachable_copies(&self) -> Option<String> {
        let current = self
            .current
            .filter(|it| it.binds_volumes() && !self.spec.labels.extensions().has_volumes_per_node)?;
        let mut problems = Vec::new();
        for binding in self.view.volume_bindings() {
            let own = binding.copies.iter().filter(|(_, copy)| copy.replicas.contains_key(&current.name));
            for node in own.filter_map(|(node, _)| self.view.node(*node)) {
                let find = |spec| {
                    VolumeName::all(self.view, spec).find(|volume| volume.matches(node, &binding.name))
                };
                let (Some(before), name, node_name) = (find(current), &binding.name, node.name()) else {
                    continue;
                };
                let target = &before.mount.target;
                let is_at_target =
                    |volume: VolumeName<'_>| covers(volume.mount, before.mount) && volume.matches(node, name);
                if find(self.spec).is_none() {
                    problems.push(format!("the data of volume {name} on node {node_name} is left behind"));
                } else if !VolumeName::all(self.view, self.spec).any(is_at_target) {
                    let keeps_part = VolumeName::all(self.view, self.spec)
                        .any(|volume| covers(before.mount, volume.mount) && volume.matches(node, name));
                    problems.push(match keeps_part {
                        true => format!("only the mounted parts of volume {name} remain in {target}"),
                        false => format!("the data of volume {name} is no longer at {target}"),
                    });
                } else if matches_constraints(current, node) && !matches_constraints(self.spec, node) {
                    problems.push(format!(
                        "volume {name} stays on node {node_name}, which the constraints exclude, so that its replicas \
                         wait for `drover volume move`"
                    ));
                }
            }
        }
        short_list(problems)
    }

    /// Reports another service that runs the same program on the volume, as after a service of a stack was renamed.
    fn same_program(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let (own, mount) = (&self.spec.task.container, volume.mount);
        let is_same = |other: &&ServiceSpec| {
            let container = &other.task.container;
            let mut mounts = container.mounts.iter().filter(|other| !other.read_only);
            mounts.any(|other| (&other.source, &other.target) == (&mount.source, &mount.target))
                && other.name != self.spec.name
                && other.mode != Mode::Replicated { replicas: 0 }
                && !other.mode.is_job()
                && repository(&container.image) == repository(&own.image)
                && (&container.command, &container.args) == (&own.command, &own.args)
        };
        let may_collide = self.spec.binds_volumes()
            && self.spec.mode != Mode::Replicated { replicas: 0 }
            && volume.can_be_bound()
            && !mount.source.contains(".Service");
        if !may_collide {
            return None;
        }
        let others = self.view.services().map(|service| &service.spec).filter(is_same);
        let text = format!(
            "the same program writes to volume {} in service {}, which corrupts a database",
            mount.source,
            short_list(others.map(|other| other.name.clone()).collect())?
        );
        Some(RiskFinding::new(
            Risk::TwoWriters,
            text,
            "if one replaces the other, remove the former one, as with --prune",
        ))
    }

    /// Reports an external volume of a stack that no node has. Other volumes of a stack have its label.
    fn missing_external(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        let is_external = self.spec.labels.contains_key(STACK_LABEL)
            && !volume.mount.named_volume()?.labels.contains_key(STACK_LABEL);
        let is_added = self.current.is_none_or(|current| has_options(current, name).is_none());
        (is_external && is_added && volume.mount.is_local_volume() && volume.is_fixed() && is_new(volume))
            .then(|| {
                let text = format!(
                    "no node has volume {name}, which is external to the stack, so an empty one is created"
                );
                RiskFinding::new(
                    Risk::MissingVolume,
                    text,
                    "use a name of `drover volume ls --all-nodes`, or remove `external`",
                )
            })
    }

    /// Reports a volume that stands for a directory of the host.
    fn unbound_directory(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        let may_move = self.spec.mode.has_slots() && !self.spec.labels.extensions().has_volumes_per_node;
        let is_directory = mount_option(volume, "o")?.split(',').any(|flag| matches!(flag, "bind" | "rbind"));
        (may_move && is_directory && allows_several_nodes(self.view, self.spec)).then(|| {
            let text =
                format!("replicas are not bound to volume {name}, a directory of whichever node runs them");
            let remedy = "unless all nodes share that directory, add a constraint for the node with the data";
            RiskFinding::new(Risk::HostPath, text, remedy)
        })
    }

    /// Reports a single replica on a network file system. Several replicas expect other writers.
    fn unfenced(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let name = &volume.mount.source;
        let is_unfenced = volume.mount.is_network_volume()
            && matches!(self.spec.mode, Mode::Replicated { replicas: 0 | 1 })
            && self.spec.autoscale_bounds().is_none_or(|bounds| bounds.max == 1)
            && self.spec.labels.extensions().task.fencing_timeout.is_none();
        // Scaling down adds no writer.
        let had_several = self.current.is_some_and(|current| replica_count(current) > 1);
        (is_unfenced && !had_several && allows_several_nodes(self.view, self.spec)).then(|| {
            let text =
                format!("if its node is cut off, the task and its replacement both write to volume {name}");
            RiskFinding::new(
                Risk::UnfencedVolume,
                text,
                format!("add the label {}=30s", label::FENCING_TIMEOUT.name),
            )
        })
    }

    /// Reports files on which a replica would start without its only bound copy.
    fn older_copy(&self, volume: VolumeName<'_>) -> Option<RiskFinding> {
        let binding = volume.binding().filter(|it| it.copies.len() == 1 && self.spec.binds_volumes())?;
        let name = &binding.name;
        let others = nodes_with_files(self.view, name).filter(|node| {
            !binding.copies.contains_key(&node.id)
                && !binding.obsolete.contains_key(&node.id)
                && matches_constraints(self.spec, node)
                && !has_unbound_user(self.view, node, name)
        });
        let nodes = short_list(others.map(|node| node.name()).collect())?;
        let text = format!(
            "after `node rm --force` of its node, a replica may start on the other files that volume {name} has on {nodes}"
        );
        Some(RiskFinding::new(
            Risk::OlderCopy,
            text,
            format!("if nothing needs them, run `drover volume rm {name}` there"),
        ))
    }

    /// Describes the project volumes and slot volumes with files that a service without bindings no longer mounts.
    fn unmounted_copies(&self) -> Option<String> {
        let is_per_node = self.spec.labels.extensions().has_volumes_per_node;
        let current = self.current.filter(|it| is_per_node || !it.binds_volumes())?;
        let unmounted = VolumeName::all(self.view, current).filter(|volume| {
            let is_slot_volume = !current.task.container.mounts.contains(volume.mount);
            (is_slot_volume || volume.mount.project_source().is_some())
                && self.spec.mounts().all(|mount| mount.source != volume.mount.source)
        });
        let copies: Vec<_> = unmounted.flat_map(|volume| volume.copies(VolumeContent::Files)).collect();
        Some(format!("the data of {} is left behind", describe_copies(&copies)?))
    }

    fn abandoned_copies(&self) -> Option<String> {
        let is_per_node = |spec: &ServiceSpec| spec.labels.extensions().has_volumes_per_node;
        if !is_per_node(self.spec) || self.current.is_some_and(is_per_node) {
            return None;
        }
        let mut copies = Vec::new();
        for binding in self.view.volume_bindings() {
            let used = binding.copies.iter().filter(|(_, copy)| copy.replicas.contains_key(&self.spec.name));
            for node in used.filter_map(|(node, _)| self.view.node(*node)) {
                if VolumeName::all(self.view, self.spec).any(|volume| volume.matches(node, &binding.name)) {
                    copies.push(format!("volume {} on node {}", binding.name, node.name()));
                }
            }
        }
        Some(format!(
            "with {}=per-node, replicas may start on other nodes with empty volumes, and leave behind the \
             data of {}",
            label::VOLUMES.name,
            short_list(copies)?
        ))
    }

    /// Describes the changes of options that [`crate::volume_options::check`] cannot refuse.
    fn ineffective_options(&self, volume: VolumeName<'_>) -> Option<String> {
        let name = &volume.mount.source;
        match (self.current.and_then(|current| has_options(current, name)), has_options(self.spec, name)?) {
            (None, false) => Some(format!(
                "the mount options of {} stay in effect, although the service sets none",
                describe_copies(&volume.copies(VolumeContent::Mounted))?
            )),
            (None, true) => Some(format!(
                "the mount options cannot be applied to {}, which has local files",
                describe_copies(&volume.copies(VolumeContent::Files))?
            )),
            (Some(false), true) => {
                let update = self.spec.update.as_ref()?;
                (update.failure_action == FailureAction::Rollback).then(|| {
                    format!("an automatic rollback does not remove the new mount options of volume {name}")
                })
            }
            (Some(_), _) => None,
        }
    }
}

/// Returns `true` if a mount shows all files of another mount of the same volume, at the same paths.
fn covers(outer: &Mount, inner: &Mount) -> bool {
    let subpath =
        |mount: &Mount| Path::new("/").join(mount.named_volume().map_or("", |it| it.subpath.as_str()));
    let rest = Path::new(&inner.target).strip_prefix(&outer.target);
    rest.is_ok_and(|rest| subpath(outer).join(rest) == subpath(inner))
}

/// Names what gives each replica its own volume. The name of a project volume is generated.
fn slot_advice(volume: VolumeName<'_>) -> &'static str {
    match volume.mount.project_source() {
        Some(_) => "a named volume with {{.Task.Slot}} instead of the relative path",
        None => "a name with {{.Task.Slot}}",
    }
}

/// Returns `true` if a service without bindings, such as a global one, uses the copy of a volume on this node.
fn has_unbound_user(view: &View, node: &Node, name: &str) -> bool {
    view.services().map(|service| &service.spec).any(|spec| {
        !spec.binds_volumes()
            && VolumeName::all(view, spec).any(|volume| volume.matches(node, name))
            && matches_constraints(spec, node)
    })
}

/// Returns `true` if no node has the volume, and no replica is bound to it.
fn is_new(volume: VolumeName<'_>) -> bool {
    let contents = [VolumeContent::Empty, VolumeContent::Files, VolumeContent::Mounted];
    volume.binding().is_none() && contents.iter().all(|content| volume.copies(*content).is_empty())
}

/// Returns the name of an image without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(repository, _)| repository)
}

pub(super) fn allows_several_nodes(view: &View, spec: &ServiceSpec) -> bool {
    view.nodes().filter(|node| matches_constraints(spec, node)).nth(1).is_some()
}

pub(super) fn has_start_first(spec: &ServiceSpec) -> bool {
    [&spec.update, &spec.rollback].into_iter().flatten().any(|config| config.order == UpdateOrder::StartFirst)
}

/// Returns `true` for a service with several replicas, each of which stays with its volumes.
fn has_bound_replicas(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Mode::Replicated { replicas: 2.. }) && !spec.labels.extensions().has_volumes_per_node
}

pub(super) fn replica_count(spec: &ServiceSpec) -> u64 {
    if let Mode::Replicated { replicas } = spec.mode { replicas } else { 0 }
}

fn is_eligible(spec: &ServiceSpec, node: &Node) -> bool {
    node.status.state == NodeState::Ready
        && node.spec.availability == Availability::Active
        && matches_constraints(spec, node)
}

pub(super) fn matches_constraints(spec: &ServiceSpec, node: &Node) -> bool {
    let mut texts = spec.task.placement.iter().flat_map(|placement| &placement.constraints);
    texts.all(|text| text.parse::<Constraint>().is_ok_and(|constraint| constraint.matches(node)))
}

fn mount_option<'a>(volume: VolumeName<'a>, name: &str) -> Option<&'a str> {
    let (_, options) = volume.mount.named_volume()?.driver.as_ref()?;
    options.get(name).map(String::as_str)
}
