//! Warnings about what a change of a service means for the data in its volumes.

use model::{
    Availability, Constraint, FailureAction, Mode, Node, NodeState, STACK_LABEL, ServiceSpec, UpdateOrder,
    VolumeContent,
};
use store::View;

use crate::service::has_same_tasks;
use crate::volume_name::{VolumeName, describe_copies, short_list};
use crate::volume_options::has_options;

/// Returns the warnings for a spec that creates a service, or replaces that of the service with its name. The view is
/// the state before that change.
pub fn volume_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let current = view.service_by_name(&spec.name).map(|service| &service.spec);
    let change = SpecChange { view, spec, current };
    let mut warnings: Vec<String> = [
        change.two_writers(),
        change.separate_copies(),
        change.shared_copy(),
        change.unbound_directories(),
        change.abandoned_copies(),
        change.unreachable_copies(),
    ]
    .into_iter()
    .flatten()
    .collect();
    for volume in VolumeName::all(view, spec) {
        warnings.extend(change.ineffective_options(volume));
        let is_new = current.is_none_or(|current| has_options(current, &volume.mount.source).is_none());
        if is_new && volume.mount.is_local_volume() {
            warnings.extend(change.same_program(volume).or_else(|| change.missing_external(volume)));
        }
    }
    warnings.dedup();
    warnings.into_iter().map(|warning| format!("service {}: {warning}", spec.name)).collect()
}

struct SpecChange<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    current: Option<&'a ServiceSpec>,
}

impl SpecChange<'_> {
    /// Warns when `start-first` is set, and with each update that replaces tasks.
    fn two_writers(&self) -> Option<String> {
        let is_repeated = |current| has_start_first(current) && has_same_tasks(current, self.spec);
        if !has_start_first(self.spec) || self.current.is_some_and(is_repeated) {
            return None;
        }
        let volumes = VolumeName::all(self.view, self.spec);
        let writable = volumes.filter(|volume| !volume.mount.read_only && !volume.is_per_task());
        let names = short_list(writable.map(|volume| format!("volume {}", volume.mount.source)).collect())?;
        Some(format!(
            "with start-first, the old and the new container write to {names} at the same time, which corrupts a \
             database: use stop-first for updates and rollbacks, or mount it read-only"
        ))
    }

    /// Warns about a new volume only: replicas join one that exists.
    fn separate_copies(&self) -> Option<String> {
        if !has_bound_replicas(self.spec) || self.view.node_count() < 2 {
            return None;
        }
        let is_repeated = |source: &str| {
            self.current
                .is_some_and(|current| has_bound_replicas(current) && has_options(current, source).is_some())
        };
        let is_new = |volume: &VolumeName<'_>| {
            !is_repeated(&volume.mount.source) && is_new(*volume) && !self.is_added_by_update(*volume)
        };
        let volumes = VolumeName::all(self.view, self.spec);
        let volumes =
            volumes.filter(|volume| volume.mount.is_local_volume() && volume.is_fixed()).filter(is_new);
        let names = short_list(volumes.map(|volume| format!("volume {}", volume.mount.source)).collect())?;
        Some(format!(
            "each node on which replicas first start gets its own copy of {names}, and each replica stays with its copy"
        ))
    }

    /// Warns when further replicas, or replicas with a further volume, will write to one copy.
    fn shared_copy(&self) -> Option<String> {
        let replicas = replica_count(self.spec);
        let is_one_per_node =
            self.spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas == 1);
        if !has_bound_replicas(self.spec) || is_one_per_node {
            return None;
        }
        let lacks_nodes =
            || replicas > self.view.nodes().filter(|node| is_eligible(self.spec, node)).count() as u64;
        let is_shared = |volume: &VolumeName<'_>| {
            let has_grown = self.current.is_none_or(|current| replica_count(current) < replicas);
            match volume.binding() {
                Some(binding) => {
                    let displaced = binding.displaced.get(&self.spec.name);
                    let has_new_slot = (1..=replicas as u32).rev().any(|slot| {
                        binding.node_of(&self.spec.name, slot).is_none()
                            && displaced.is_none_or(|slots| !slots.contains(&slot))
                    });
                    (has_grown || self.is_added_by_update(*volume))
                        && has_new_slot
                        && (binding.copies.len() == 1 || lacks_nodes())
                }
                None => {
                    self.is_added_by_update(*volume)
                        || has_grown && self.view.node_count() > 1 && lacks_nodes()
                }
            }
        };
        let volumes = VolumeName::all(self.view, self.spec);
        let writable = volumes
            .filter(|volume| volume.mount.is_local_volume() && !volume.mount.read_only && volume.is_fixed());
        let names = short_list(
            writable.filter(is_shared).map(|volume| format!("volume {}", volume.mount.source)).collect(),
        )?;
        Some(format!(
            "several replicas will write to one copy of {names}, which corrupts a database: for a new volume each, \
             use --replicas-max-per-node 1, or a name with {{{{.Task.Slot}}}}"
        ))
    }

    /// Returns `true` if running replicas get the volume. They are replaced one by one, and join the copy of the first.
    fn is_added_by_update(&self, volume: VolumeName<'_>) -> bool {
        self.current.is_some_and(|current| {
            replica_count(current) > 0 && has_options(current, &volume.mount.source).is_none()
        })
    }

    /// Warns about bound copies that an update unmounts or mounts elsewhere, or whose nodes it excludes.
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
                    |volume: VolumeName<'_>| volume.mount.target == *target && volume.matches(node, name);
                if find(self.spec).is_none() {
                    problems.push(format!("the data of volume {name} on node {node_name} is left behind"));
                } else if !VolumeName::all(self.view, self.spec).any(is_at_target) {
                    problems.push(format!("the data of volume {name} is no longer at {target}"));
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

    /// Warns if another service runs the same program on the volume, as after a service of a stack was renamed.
    fn same_program(&self, volume: VolumeName<'_>) -> Option<String> {
        let (own, mount) = (&self.spec.task.container, volume.mount);
        let is_same = |other: &&ServiceSpec| {
            let container = &other.task.container;
            let mut mounts = container.mounts.iter().filter(|other| !other.read_only);
            other.name != self.spec.name
                && other.mode != Mode::Replicated { replicas: 0 }
                && !other.mode.is_job()
                && repository(&container.image) == repository(&own.image)
                && (&container.command, &container.args) == (&own.command, &own.args)
                && mounts.any(|other| (&other.source, &other.target) == (&mount.source, &mount.target))
        };
        let may_collide = self.spec.binds_volumes() && !mount.read_only && !mount.source.contains(".Service");
        let others =
            self.view.services().map(|service| &service.spec).filter(|_| may_collide).filter(is_same);
        Some(format!(
            "the same program writes to volume {} in service {}, which corrupts a database: remove that service \
             first if this one replaces it",
            mount.source,
            short_list(others.map(|other| other.name.clone()).collect())?
        ))
    }

    /// Warns about an external volume of a stack that no node has. Other volumes of a stack have its label.
    fn missing_external(&self, volume: VolumeName<'_>) -> Option<String> {
        let is_external = self.spec.labels.contains_key(STACK_LABEL)
            && !volume.mount.named_volume()?.labels.contains_key(STACK_LABEL);
        (is_external && volume.is_fixed() && is_new(volume)).then(|| {
            format!(
                "no node has volume {}, which is external to the stack, so an empty one is created",
                volume.mount.source
            )
        })
    }

    /// Warns about new volumes that stand for a directory of the host, unless constraints allow only one node.
    fn unbound_directories(&self) -> Option<String> {
        let may_move = self.spec.mode.has_slots() && !self.spec.labels.extensions().has_volumes_per_node;
        let is_directory = |volume: &VolumeName<'_>| {
            let driver = volume.mount.named_volume().and_then(|options| options.driver.as_ref());
            let flags = driver.and_then(|(_, options)| options.get("o"));
            flags.is_some_and(|flags| flags.split(',').any(|flag| matches!(flag, "bind" | "rbind")))
                && !volume.mount.read_only
                && self.current.is_none_or(|current| has_options(current, &volume.mount.source) != Some(true))
        };
        let volumes = VolumeName::all(self.view, self.spec).filter(is_directory);
        let names = short_list(volumes.map(|volume| format!("volume {}", volume.mount.source)).collect())?;
        let allowed_nodes = self.view.nodes().filter(|node| matches_constraints(self.spec, node));
        (may_move && allowed_nodes.count() > 1).then(|| {
            format!(
                "replicas are not bound to {names}, a directory of whichever node runs them: unless all nodes share \
                 that directory, add a constraint for the node with the data"
            )
        })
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

    /// Warns about the changes of options that [`crate::volume_options::check`] cannot refuse.
    fn ineffective_options(&self, volume: VolumeName<'_>) -> Option<String> {
        let name = &volume.mount.source;
        match (self.current.and_then(|current| has_options(current, name)), has_options(self.spec, name)?) {
            (None, false) => Some(format!(
                "the mount options of {} stay in effect, although the service sets none: for a local volume, use \
                 another volume name",
                describe_copies(&volume.copies(VolumeContent::Mounted))?
            )),
            (None, true) => Some(format!(
                "the mount options cannot be applied to {}, which has local files: use another volume name",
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

fn has_start_first(spec: &ServiceSpec) -> bool {
    [&spec.update, &spec.rollback].into_iter().flatten().any(|config| config.order == UpdateOrder::StartFirst)
}

/// Returns `true` for a service with several replicas, each of which stays with its volumes.
fn has_bound_replicas(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Mode::Replicated { replicas: 2.. }) && !spec.labels.extensions().has_volumes_per_node
}

fn replica_count(spec: &ServiceSpec) -> u64 {
    if let Mode::Replicated { replicas } = spec.mode { replicas } else { 0 }
}

fn is_eligible(spec: &ServiceSpec, node: &Node) -> bool {
    node.status.state == NodeState::Ready
        && node.spec.availability == Availability::Active
        && matches_constraints(spec, node)
}

fn matches_constraints(spec: &ServiceSpec, node: &Node) -> bool {
    let mut texts = spec.task.placement.iter().flat_map(|placement| &placement.constraints);
    texts.all(|text| text.parse::<Constraint>().is_ok_and(|constraint| constraint.matches(node)))
}
