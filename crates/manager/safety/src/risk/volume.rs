//! The risks for the data in named volumes.

use std::path::Path;

use model::{
    Constraint, CopyState, Mount, Node, Risk, RiskFinding, STACK_LABEL, ServiceSpec, Task, TaskState,
    VolumeContent, describe_binding,
};
use store::View;

use super::RiskFacts;
use super::writers::{is_exclusive, leaves_to_others};
use crate::volume_name::{VolumeName, describe_copies, short_list};
use crate::volume_options::has_options;

pub(super) fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<RiskFinding> {
    let current = view.service_by_name(&spec.name).map(|service| &service.spec);
    let change = SpecChange { view, spec, current };
    let mut found = Vec::from_iter(excluded_nodes(view, spec));
    // Only a compose file declares a volume as external. An edit of a service adds an ordinary one.
    if current.is_none() || facts.deployment.is_some() || facts.is_docker_deployment {
        for volume in VolumeName::all(view, spec) {
            found.extend(change.missing_external(volume));
        }
    }
    if current != Some(spec) {
        found.extend(
            change
                .abandoned_copies()
                .map(|text| RiskFinding::new(Risk::AbandonedData, text, "remove that label")),
        );
        let is_slot_changed = current.is_some_and(|it| {
            it.labels.extensions().task.anonymous_volumes != spec.labels.extensions().task.anonymous_volumes
        });
        let remedy = if is_slot_changed {
            "restore the former mounts and the setting for anonymous volumes"
        } else {
            "restore the former mounts, or copy the data with a dump or `volume export`, and accept the risk"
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

/// Reports bound data whose nodes the constraints exclude. Its replica would stop, and find no node.
fn excluded_nodes(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    spec.task.placement.as_ref().filter(|it| !it.constraints.is_empty() && view.binds_replicas(spec))?;
    let directories = view.saved_directories(spec, &spec.task.container.mounts);
    let listed = spec.labels.extensions().host_directories.paths();
    let (mut places, mut risk) = (Vec::new(), Risk::SplitDirectory);
    for binding in view.volume_bindings() {
        // A pending copy has no data, and is released if its task cannot start there.
        for (node, copy) in binding.copies.iter().filter(|(_, copy)| copy.state != CopyState::Pending) {
            let is_own = copy.replicas.contains_key(&spec.name);
            let Some(node) = view.node(*node).filter(|_| is_own || binding.copies.len() == 1) else {
                continue;
            };
            // Databases on several nodes may have the same path, as the members of an etcd cluster do.
            let is_mounted = directories.contains(&binding.name)
                && (is_own || listed.contains(&binding.name))
                || VolumeName::all(view, spec).any(|it| it.can_be_bound() && it.matches(node, &binding.name));
            if is_mounted && !matches_constraints(spec, node) {
                places.push(format!("{} stays on node {}", describe_binding(&binding.name), node.name()));
                if is_own {
                    risk = Risk::AbandonedData;
                }
            }
        }
    }
    let text = format!("{}, which the constraints exclude", short_list(places)?);
    Some(RiskFinding::new(
        risk,
        text,
        "allow both nodes, use `volume move` or `volume bind`, and then exclude that one",
    ))
}

struct SpecChange<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    current: Option<&'a ServiceSpec>,
}

impl SpecChange<'_> {
    /// Describes bound copies that an update unmounts or mounts elsewhere.
    fn unreachable_copies(&self) -> Option<String> {
        let current = self.current.filter(|it| {
            self.view.binds_replicas(it) && !self.spec.labels.extensions().has_volumes_per_node
        })?;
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
                if is_empty(self.view, name) {
                    continue;
                }
                let target = &before.mount.target;
                let is_at_target =
                    |volume: VolumeName<'_>| covers(volume.mount, before.mount) && volume.matches(node, name);
                // Only a database is known to start empty if its files appear at another path.
                let is_harmless =
                    || is_moved(before.mount, self.spec) && !is_exclusive(self.view, current, before.mount);
                if find(self.spec).is_none() {
                    if !leaves_to_others(self.view, self.spec, before.mount) {
                        problems
                            .push(format!("the data of volume {name} on node {node_name} is left behind"));
                    }
                } else if !VolumeName::all(self.view, self.spec).any(is_at_target) && !is_harmless() {
                    let keeps_part = VolumeName::all(self.view, self.spec)
                        .any(|volume| covers(before.mount, volume.mount) && volume.matches(node, name));
                    problems.push(match keeps_part {
                        true => format!("only the mounted parts of volume {name} remain in {target}"),
                        false => format!("the data of volume {name} is no longer at {target}"),
                    });
                }
            }
        }
        short_list(problems)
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
                    "create it, use a name of `drover volume ls --all-nodes`, or remove `external`",
                )
            })
    }

    /// Describes the project volumes and slot volumes with files that a service without bindings no longer mounts.
    fn unmounted_copies(&self) -> Option<String> {
        let is_per_node = self.spec.labels.extensions().has_volumes_per_node;
        let current = self.current.filter(|it| is_per_node || !self.view.binds_replicas(it))?;
        let unmounted = VolumeName::all(self.view, current).filter(|volume| {
            let is_slot_volume = !current.task.container.mounts.contains(volume.mount);
            (is_slot_volume || volume.mount.project_source().is_some())
                && self.view.mounts_of(self.spec).all(|mount| mount.source != volume.mount.source)
                && !leaves_to_others(self.view, self.spec, volume.mount)
                && !has_only_project_files(self.view, &volume.mount.source)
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
}

/// Returns `true` if a spec has the directory of an earlier mount elsewhere, and nothing at its target.
pub(super) fn is_moved(earlier: &Mount, spec: &ServiceSpec) -> bool {
    spec.mounts().any(|mount| mount.is_same_directory(earlier))
        && spec.mounts().all(|mount| mount.target != earlier.target)
}

/// Returns `true` if a mount shows all files of another mount of the same volume, at the same paths.
fn covers(outer: &Mount, inner: &Mount) -> bool {
    let subpath =
        |mount: &Mount| Path::new("/").join(mount.named_volume().map_or("", |it| it.subpath.as_str()));
    let rest = Path::new(&inner.target).strip_prefix(&outer.target);
    rest.is_ok_and(|rest| subpath(outer).join(rest) == subpath(inner))
}

/// Returns `true` if no node has the volume, and no replica is bound to it.
fn is_new(volume: VolumeName<'_>) -> bool {
    let contents = [VolumeContent::Empty, VolumeContent::Files, VolumeContent::Mounted];
    volume.binding().is_none() && contents.iter().all(|content| volume.copies(*content).is_empty())
}

/// Returns `true` for a project volume that only failed updates have mounted. Its files are those of the project.
fn has_only_project_files(view: &View, name: &str) -> bool {
    let is_volume = |mount: &Mount| mount.source == name && mount.project_source().is_some();
    let mut users =
        view.revisions().filter(|it| !it.action.is_removal() && it.spec.mounts().any(is_volume)).peekable();
    // The first deployment of a stack may find the volume of a removed one.
    users.peek().is_some() && users.all(|it| it.stack_number > 1 && it.state.is_failure())
}

/// Returns `true` if a volume has no data, as when nodes have it and all of them report it as empty.
pub(super) fn is_empty(view: &View, name: &str) -> bool {
    let finds_no_files = |task: &Task| {
        let mut targets = task.status.mounts.iter().flat_map(|report| &report.empty);
        let template = view.template(task.template_id()).filter(|_| task.status.state == TaskState::Running);
        template
            .is_some_and(|it| targets.any(|target| it.mount_at(target).is_some_and(|it| it.source == name)))
    };
    let mut copies = view.nodes().filter_map(|node| Some((node.id, node.volume(name)?))).peekable();
    let is_reported_empty = copies.peek().is_some()
        && copies.all(|(node, copy)| {
            copy.content == VolumeContent::Empty || view.tasks_on_node(node).any(|task| finds_no_files(task))
        });
    is_reported_empty || has_only_project_files(view, name)
}

pub(super) fn allows_several_nodes(view: &View, spec: &ServiceSpec) -> bool {
    view.nodes().filter(|node| matches_constraints(spec, node)).nth(1).is_some()
}

pub(super) fn matches_constraints(spec: &ServiceSpec, node: &Node) -> bool {
    let mut texts = spec.task.placement.iter().flat_map(|placement| &placement.constraints);
    texts.all(|text| text.parse::<Constraint>().is_ok_and(|constraint| constraint.matches(node)))
}
