//! The copies that backups save, in the groups that are saved at one instant.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{
    BackupMode, BackupPolicy, BackupRecordId, BackupSubject, BoundCopy, NodeId, Replicas, Retention,
    VolumeId, is_host_directory,
};

use super::policy::Users;
use super::uncovered;
use crate::{Uncovered, UncoveredReason, View};

/// What backups save, and what they do not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coverage {
    pub groups: Vec<BackupGroup>,
    pub uncovered: Vec<Uncovered>,
}

/// The copies on one node that share a service, transitively. It is due whenever one of them is.
///
/// Host directories form groups of their own, so that none can fail the backup of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupGroup {
    pub node: NodeId,
    /// At least one, sorted by name.
    pub copies: Vec<CoveredCopy>,
}

/// A bound copy of a volume or a host directory, with its policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoveredCopy {
    pub name: String,
    pub node: NodeId,
    pub id: VolumeId,
    /// See [`View::stacks_of_copy`].
    pub stacks: BTreeSet<String>,
    pub replicas: Replicas,
    pub policy: BackupPolicy,
    /// Set if its node no longer has it, so that a run fails.
    pub is_lost: bool,
}

/// The groups of a node while they are formed, each with the names of its services.
type Partition<'a> = Vec<(BTreeSet<&'a String>, Vec<CoveredCopy>)>;

impl Coverage {
    /// Returns the coverage; without a target, that which one with the default policy would have.
    pub fn of(view: &View) -> Self {
        let (groups, mut uncovered) = bound_copies(view);
        uncovered.extend(uncovered::unbound(view));
        Self { groups, uncovered }
    }

    /// Returns the data of services that is not saved, although no policy excludes it.
    pub fn unsaved(view: &View) -> Vec<Uncovered> {
        let mut unsaved = uncovered::of_services(view);
        unsaved.retain(|mount| mount.needs_backup(view));
        unsaved
    }
}

impl BackupGroup {
    /// Returns the groups of [`Coverage::of`], without the cost of finding what is not covered.
    pub fn all(view: &View) -> Vec<Self> {
        bound_copies(view).0
    }

    /// Returns the retention that satisfies all copies.
    pub fn keep(&self) -> Retention {
        self.copies.iter().map(|copy| copy.policy.keep).reduce(Retention::union).unwrap_or_default()
    }

    /// Returns the shortest limit of the copies that need a freeze.
    pub fn max_pause(&self) -> Duration {
        let frozen = self.copies.iter().filter(|copy| copy.policy.mode == BackupMode::Freeze);
        frozen.map(|copy| copy.policy.max_pause).min().unwrap_or(BackupPolicy::MAX_PAUSE_DEFAULT)
    }

    pub fn has_stack(&self, stack: &str) -> bool {
        self.copies.iter().any(|copy| copy.stacks.contains(stack))
    }
}

impl CoveredCopy {
    pub fn subject(&self) -> BackupSubject {
        BackupSubject::Volume { name: self.name.clone(), node: self.node }
    }
}

impl View {
    /// Returns the id of a copy that can be saved. A host directory has none of its own.
    pub fn id_for_backups(&self, name: &str, node: NodeId, copy: &BoundCopy) -> Option<VolumeId> {
        if !is_host_directory(name) {
            return copy.state.id();
        }
        let subject = BackupSubject::Volume { name: name.to_owned(), node };
        self.is_directory_saved(name, copy)
            .then(|| VolumeId::from_bits(BackupRecordId::of_subject(&subject).bits()))
    }
}

fn bound_copies(view: &View) -> (Vec<BackupGroup>, Vec<Uncovered>) {
    let (schedule, keep) = view.backup_target().map(|it| (it.schedule.clone(), it.keep)).unwrap_or_default();
    let mut by_node: BTreeMap<(NodeId, bool), Partition<'_>> = BTreeMap::new();
    let mut uncovered = Vec::new();
    for binding in view.volume_bindings() {
        let is_directory = is_host_directory(&binding.name);
        for (&node, copy) in &binding.copies {
            let id = view.id_for_backups(&binding.name, node, copy);
            if is_directory && id.is_none() {
                continue;
            }
            let users = Users::of(view, &binding.name, node, copy);
            // No backup could succeed, and no service waits for one to be restored.
            if view.node(node).is_none() && !copy.replicas.keys().any(|service| users.contains(service)) {
                continue;
            }
            let (name, options) = (binding.name.clone(), users.options());
            let stacks = BTreeSet::from_iter(
                view.stacks_of_copy(&name, &copy.replicas).into_iter().map(str::to_owned),
            );
            let is_enabled = options.is_enabled != Some(false);
            let Some(id) = id.filter(|_| is_enabled) else {
                let reason = if is_enabled { UncoveredReason::NotCreated } else { UncoveredReason::Disabled };
                let (service, stack) = (copy.replicas.keys().next().cloned(), stacks.first().cloned());
                uncovered.push(Uncovered { name, service, node: Some(node), stack, reason });
                continue;
            };
            let of_files = if options.is_live == Some(true) { BackupMode::Live } else { BackupMode::Freeze };
            let policy = BackupPolicy {
                schedule: options.schedule.unwrap_or_else(|| schedule.clone()),
                keep: options.keep.unwrap_or(keep),
                max_pause: options.max_pause.unwrap_or(BackupPolicy::MAX_PAUSE_DEFAULT),
                mode: users.command().filter(|_| !is_directory).unwrap_or(of_files),
            };
            let is_lost = view.node(node).is_none_or(|node| copy.is_lost(&name, node));
            // A binding also names the services that have stopped mounting the volume.
            let services =
                copy.replicas.keys().filter(|it| users.contains(it) || view.service_by_name(it).is_none());
            let covered =
                CoveredCopy { name, node, id, stacks, replicas: copy.replicas.clone(), policy, is_lost };
            insert(by_node.entry((node, is_directory)).or_default(), services.collect(), covered);
        }
    }
    let mut groups = Vec::new();
    for ((node, _), partition) in by_node {
        for (_, mut copies) in partition {
            copies.sort_by(|a, b| a.name.cmp(&b.name));
            groups.push(BackupGroup { node, copies });
        }
    }
    groups.sort_by_cached_key(|group| group.copies.first().map(CoveredCopy::subject));
    uncovered.sort_by(|a, b| a.name.cmp(&b.name));
    (groups, uncovered)
}

/// Adds a copy, and joins the groups that have one of its services.
fn insert<'a>(partition: &mut Partition<'a>, mut services: BTreeSet<&'a String>, copy: CoveredCopy) {
    let mut copies = vec![copy];
    partition.retain_mut(|(other_services, other_copies)| {
        let is_separate = services.is_disjoint(other_services);
        if !is_separate {
            services.append(other_services);
            copies.append(other_copies);
        }
        is_separate
    });
    partition.push((services, copies));
}
