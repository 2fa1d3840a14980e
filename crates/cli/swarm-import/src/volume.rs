//! Which copy of a volume belongs to which replica.
//!
//! Swarm records no such binding, and leaves a namesake wherever a task has ever run. The copy that counts is on the
//! node on which the replica has last run.

pub(crate) mod anonymous;
pub(crate) mod backing;
mod other_copies;
pub(crate) mod selection;

use std::collections::BTreeMap;
use std::path::Path;

use engine_json::import::Location;
use model::{Mode, Mount, MountKind, ServiceSpec};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::finding::Findings;
use crate::json::switch_record;
use crate::placement::{self, Candidate};
use crate::service::{DOCKER_SOCKETS, DROVER_SOCKET, push_new};
use crate::slot::Slots;
use crate::template::{OTHER_ID, PlaceholderIds, placeholders};
use crate::{Backing, Cluster, Daemon, Level, Node, Plan, Risk, Service};
use other_copies::CopyIndex;

/// The copy of a volume on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Volume {
    pub name: String,
    /// The id of the node in Swarm.
    pub node: String,
    /// The replicas to bind to it. Global services have none.
    pub replicas: Vec<Replica>,
}

/// A replica in Drover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Replica {
    pub service: String,
    /// From 1; 0 for a job.
    pub slot: u64,
}

/// The data of one service.
#[derive(Clone, Default)]
pub(crate) struct Storage {
    /// Whether it has a named volume or a writable bind mount.
    pub is_used: bool,
    /// The names of its volumes.
    pub names: Vec<String>,
    /// The copies on the nodes where its replicas have last run.
    pub copies: Vec<Volume>,
    /// Those of the copies that a switch has recorded.
    pub recorded: Vec<Volume>,
    /// Whether it mounts a directory that contains the volumes of Docker.
    pub mounts_all_volumes: bool,
    /// The volumes of the other replicas, without a node.
    pub unlocated: Vec<Volume>,
    /// The ids in Swarm of the nodes that its constraints allow.
    pub allowed_nodes: Vec<String>,
}

impl Node {
    /// Returns a volume of its dockerd.
    pub(crate) fn volume(&self, name: &str) -> Option<&engine_json::import::Volume> {
        let volumes = &self.dockerd.as_ref()?.volumes;
        volumes.binary_search_by(|volume| volume.name.as_str().cmp(name)).ok().map(|index| &volumes[index])
    }

    /// Returns the options with which its dockerd mounts a volume, whatever a spec says.
    fn mount_options(&self, name: &str) -> Option<&BTreeMap<String, String>> {
        self.volume(name).map(|volume| &volume.options).filter(|options| options.contains_key("device"))
    }

    /// Returns `true` if its dockerd has a volume without mount options.
    fn has_files(&self, name: &str) -> bool {
        self.volume(name).is_some_and(|volume| volume.location != Location::External)
    }
}

/// The nodes of both clusters and their volumes, which are the same for all services.
pub(crate) struct Inventory<'a> {
    plan: &'a Plan,
    pub candidates: Vec<Candidate<'a>>,
    copies: CopyIndex<'a>,
}

impl<'a> Inventory<'a> {
    pub fn new(cluster: &'a Cluster, plan: &'a Plan) -> Self {
        Self { plan, candidates: placement::candidates(cluster, plan), copies: CopyIndex::new(&plan.nodes) }
    }
}

/// Finds the volumes of a service.
pub(crate) fn locate(
    source: &Value,
    spec: &ServiceSpec,
    slots: &Slots<'_>,
    inventory: &Inventory<'_>,
    service: &mut Service,
) -> Storage {
    let Inventory { plan, candidates, copies } = inventory;
    let record = switch_record(source);
    let mut locator = Locator {
        slots,
        is_recorded: record.is_some(),
        is_imported: service.id.is_some(),
        spec,
        plan,
        copy_index: copies,
        candidates: placement::allowed(spec, candidates),
        findings: &mut service.findings,
        storage: Storage::default(),
    };
    for mount in &spec.task.container.mounts {
        locator.add_mount(mount);
        locator.check_slots(mount);
        locator.check_backing(mount);
    }
    if !locator.is_imported {
        locator.check_required_nodes();
    }
    let mut storage = locator.storage;
    if slots.is_ambiguous && storage.is_used {
        let message = "it has tasks in more slots than it has replicas, so its current data is unknown: \
                       let all replicas run in Swarm, or scale it to 0";
        locator.findings.add(Level::Refused, message);
    }
    storage.allowed_nodes.extend(locator.candidates.iter().filter_map(|it| Some(it.node?.swarm_id.clone())));
    // Swarm deletes the tasks of a stopped service, so that `switch` records their volumes.
    // A task that someone has started since then may have an empty namesake.
    storage.recorded = record.unwrap_or_default().volumes;
    storage.copies.retain(|copy| storage.recorded.iter().all(|it| it.name != copy.name));
    storage.copies.extend_from_slice(&storage.recorded);
    storage
}

/// Collects the [`Storage`] of a service, mount by mount.
struct Locator<'a> {
    slots: &'a Slots<'a>,
    /// Whether a switch has recorded the copies.
    is_recorded: bool,
    /// Whether Drover has the service. Tasks in Swarm then say nothing about the nodes and copies that it needs.
    is_imported: bool,
    spec: &'a ServiceSpec,
    plan: &'a Plan,
    copy_index: &'a CopyIndex<'a>,
    candidates: Vec<&'a Candidate<'a>>,
    findings: &'a mut Findings,
    storage: Storage,
}

impl Locator<'_> {
    fn add_mount(&mut self, mount: &Mount) {
        match &mount.kind {
            MountKind::Volume(options) if !mount.source.is_empty() => {
                self.storage.is_used = true;
                match &options.driver {
                    Some((driver, _)) if !matches!(driver.as_str(), "" | "local") => {
                        self.report(
                            Level::Refused,
                            mount,
                            &format!("has the driver {driver}, which is not supported"),
                        );
                    }
                    Some((_, options)) if !options.is_empty() => self.add_external(mount),
                    Some(_) | None if self.keeps_name(mount) => self.add_local(mount),
                    Some(_) | None => {}
                }
            }
            MountKind::Bind(_) if mount.source != DROVER_SOCKET => {
                self.storage.is_used |= !mount.read_only;
                self.keeps_name(mount);
            }
            MountKind::Volume(_) => self.storage.is_used |= self.backing(mount, 1, None).is_some(),
            MountKind::Bind(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => {}
        }
    }

    fn backing(&self, mount: &Mount, slot: u64, node: Option<&Node>) -> Option<Backing> {
        backing::resolve(self.spec, mount, Daemon::Drover, slot, node).map(|(_, storage)| storage.backing)
    }

    /// Refuses a running task that needs its node, as a global one or for a volume, if Drover would not start it there.
    fn check_required_nodes(&mut self) {
        for node in self
            .plan
            .nodes
            .iter()
            .filter(|node| node.id.is_some() && self.slots.running_nodes.contains(&*node.swarm_id))
        {
            let is_bound =
                self.storage.copies.iter().any(|it| it.node == node.swarm_id && !it.replicas.is_empty());
            let candidate = self.candidates.iter().find(|it| it.node.is_some_and(|it| it.id == node.id));
            let problem = match candidate {
                Some(it) if !it.is_active() && (is_bound || !self.spec.mode.has_slots()) => {
                    "is paused or drained"
                }
                None if is_bound => "does not meet its constraints",
                None if !self.spec.mode.has_slots() => {
                    let host = &node.hostname;
                    let message = format!("{host} does not meet its constraints in Drover, and gets no task");
                    self.findings.add(Level::Warning, &message);
                    continue;
                }
                Some(_) | None => continue,
            };
            let message =
                format!("a task needs {}, which {problem} in Drover: update that node", node.hostname);
            self.findings.add(Level::Refused, &message);
        }
    }

    /// Swarm leaves gaps between slots when it scales down, and Drover counts from 1.
    fn check_slots(&mut self, mount: &Mount) {
        if !matches!(self.spec.mode, Mode::Replicated { .. }) {
            return;
        }
        let gap = self.slots.last_nodes.iter().copied().zip(1..).find(|&((old, node), new)| {
            old != new && self.backing(mount, old, node) != self.backing(mount, new, node)
        });
        if let Some(((old, _), new)) = gap {
            let problem =
                format!("is used in slot {old}, but slot {new} is vacant: scale up until no slot is");
            self.report(Level::Refused, mount, &problem);
        }
    }

    /// Checks storage that does not move. Unless it is known to be the same on all candidates, tasks must keep their node.
    fn check_backing(&mut self, mount: &Mount) {
        let mut replicas = self.slots.last_nodes.clone();
        replicas.extend(replicas.is_empty().then_some((1, None)));
        let (plan, mut reason) = (self.plan, None);
        for (slot, last) in replicas {
            // Without a task, any node may have the data.
            for node in last.into_iter().chain(plan.nodes.iter().filter(|_| last.is_none())) {
                let Some(backing @ (Backing::Path(_) | Backing::Device(_))) =
                    self.backing(mount, slot, Some(node))
                else {
                    continue;
                };
                backing.host_paths().iter().for_each(|path| self.check_docker_path(mount, path, node));
                if !backing.is_shared() {
                    reason = Some("is a path or device of the host");
                } else if self
                    .candidates
                    .iter()
                    .any(|it| self.backing(mount, slot, it.node).as_ref() != Some(&backing))
                {
                    reason = Some("has mount options that differ between nodes");
                }
            }
        }
        if let Some(reason) = reason {
            self.check_placement(mount, reason);
        }
    }

    /// Reports a path to the files of Docker. One in a volume connects the service to the others with that volume.
    fn check_docker_path(&mut self, mount: &Mount, path: &Path, node: &Node) {
        if DOCKER_SOCKETS.iter().any(|socket| Path::new(socket).starts_with(path)) {
            let problem = format!(
                "contains the socket of dockerd, which does not show Drover's tasks: use {DROVER_SOCKET}"
            );
            self.report(Level::Warning, mount, &problem);
        }
        let Some(dockerd) = &node.dockerd else { return };
        let volumes = Path::new(&dockerd.data_root).join("volumes");
        if let Some(name) = path.strip_prefix(&volumes).ok().and_then(|path| path.iter().next()?.to_str()) {
            push_new(&mut self.storage.names, name);
            let problem = "is in a volume of Docker, whose files may move: mount the volume by its name";
            self.report(Level::Risk(Risk::HostPath), mount, problem);
        } else if volumes.starts_with(path) && path.parent().is_some() {
            self.storage.mounts_all_volumes = true;
            self.report(
                Level::Risk(Risk::HostPath),
                mount,
                "contains Docker's volumes, which move elsewhere",
            );
        } else if path.starts_with(&dockerd.data_root) {
            self.report(
                Level::Warning,
                mount,
                "is in Docker's data root, whose volumes and logs move elsewhere",
            );
        }
    }

    /// Reports a task that may start elsewhere than it has run, for data to which it is not bound.
    fn check_placement(&mut self, mount: &Mount, reason: &str) {
        let last = || self.slots.last_nodes.iter().filter_map(|(_, node)| *node);
        let is_allowed =
            |id: &str| self.candidates.iter().filter_map(|it| it.node).any(|node| node.swarm_id == id);
        let may_move = match self.candidates.len() {
            0 => false,
            // The constraints of a global service select other nodes if roles or labels differ in Drover.
            _ if !self.spec.mode.has_slots() => !self.slots.running_nodes.iter().all(|id| is_allowed(id)),
            1 => !last().all(|node| is_allowed(&node.swarm_id)),
            _ => true,
        };
        if !may_move || self.is_imported {
            return;
        }
        let mut hosts = Vec::new();
        last().for_each(|node| push_new(&mut hosts, &node.hostname));
        let origin = if hosts.is_empty() { "the node with the data".into() } else { hosts.join(", ") };
        let candidates: Vec<&str> = self.candidates.iter().map(|it| it.hostname).collect();
        let problem = format!(
            "{reason}, and tasks may start on {}: unless the data is shared, constrain the service to {origin}",
            candidates.join(", ")
        );
        let is_idle = self.spec.mode == Mode::Replicated { replicas: 0 };
        self.report(if is_idle { Level::Warning } else { Level::Risk(Risk::HostPath) }, mount, &problem);
    }

    /// Docker ignores the options of a mount if the volume exists, and Drover applies them.
    fn add_external(&mut self, mount: &Mount) {
        let has_run = self.slots.last_nodes.iter().any(|(_, node)| node.is_some());
        for (slot, node) in self.slots.last_nodes.iter().copied().chain([(1, None)]) {
            let name = self.expand(mount, slot, node, PlaceholderIds::default());
            // Without a task, the volume of any node may be the one that was in use.
            for node in node.into_iter().chain(self.plan.nodes.iter().filter(|_| !has_run)) {
                self.compare_options(mount, slot, node);
            }
            if let Some(node) =
                node.filter(|node| node.has_files(&name) && node.mount_options(&name).is_none())
            {
                let problem = format!(
                    "has mount options, but on {} it has local files: remove the options",
                    node.hostname
                );
                self.report(Level::Refused, mount, &problem);
            }
            push_new(&mut self.storage.names, &name);
        }
    }

    /// Reports the options that Docker does not apply on a node. It omits their values, which may have a password.
    fn compare_options(&mut self, mount: &Mount, slot: u64, node: &Node) {
        let expanded = backing::expand_mount(self.spec, mount, slot, Some(node), PlaceholderIds::default());
        let Some(Mount { source: name, kind: MountKind::Volume(volume), .. }) = expanded else { return };
        let Some((_, options)) = &volume.driver else { return };
        let Some(applied) = node.mount_options(&name).filter(|applied| *applied != options) else { return };
        let mut keys = Vec::new();
        for key in options.keys().chain(applied.keys()).filter(|key| options.get(*key) != applied.get(*key)) {
            push_new(&mut keys, key);
        }
        let problem = format!(
            "has other options ({}) than Docker applies on {}, so Drover may mount other data: give the service those \
             of 'docker volume inspect {name}'",
            keys.join(", "),
            node.hostname
        );
        self.report(Level::Risk(Risk::MountOptions), mount, &problem);
    }

    /// Returns `true` if the source of a mount is the same in Drover, and reports it otherwise.
    fn keeps_name(&mut self, mount: &Mount) -> bool {
        let name = |ids| self.expand(mount, u64::from(self.spec.mode.has_slots()), None, ids);
        if name(PlaceholderIds::default()) != name(PlaceholderIds { service_and_node: 0, task: OTHER_ID }) {
            self.report(
                if self.slots.running_nodes.is_empty() {
                    Level::Warning
                } else {
                    Level::Risk(Risk::AnonymousVolume)
                },
                mount,
                "depends on the id of the task, so new tasks start without its data",
            );
        } else if name(PlaceholderIds::default())
            != name(PlaceholderIds { service_and_node: OTHER_ID, task: 0 })
        {
            let problem = "depends on the id of the service or node, which changes: use .Service.Name or .Node.Hostname";
            self.report(Level::Refused, mount, problem);
        } else {
            return true;
        }
        false
    }

    fn add_local(&mut self, mount: &Mount) {
        let nodes = &self.plan.nodes;
        let is_per_slot = self.expand(mount, 1, None, PlaceholderIds::default())
            != self.expand(mount, 2, None, PlaceholderIds::default());
        let is_replicated = matches!(self.spec.mode, Mode::Replicated { .. });
        for ((old, node), new) in self.slots.last_nodes.iter().copied().zip(1..) {
            self.add_copy(mount, if is_replicated { new } else { old }, node);
        }
        if is_replicated && !self.is_recorded && !self.is_imported {
            self.check_other_copies(mount);
        }
        // The volumes of replicas that are scaled down, and of nodes that are drained, are needed later.
        let exists = |this: &Self, slot, node: &Node| {
            node.has_files(&this.expand(mount, slot, Some(node), PlaceholderIds::default()))
        };
        if !self.spec.mode.has_slots() {
            for node in nodes {
                if exists(self, 0, node) {
                    self.add_copy(mount, 0, Some(node));
                }
            }
            return;
        }
        let first = self.slots.last_nodes.len() as u64 + 1;
        let volumes: usize = nodes.iter().flat_map(|node| &node.dockerd).map(|it| it.volumes.len()).sum();
        for slot in first..=first + volumes as u64 {
            if slot > 1 && !(is_per_slot && nodes.iter().any(|node| exists(self, slot, node))) {
                break;
            }
            self.add_copy(mount, slot, None);
        }
    }

    fn add_copy(&mut self, mount: &Mount, slot: u64, node: Option<&Node>) {
        let name = self.expand(mount, slot, node, PlaceholderIds::default());
        if node.is_none() {
            // A name with that of the host needs no task to locate it.
            for node in &self.plan.nodes {
                let own = self.expand(mount, slot, Some(node), PlaceholderIds::default());
                if own != name && node.has_files(&own) {
                    self.add_copy(mount, slot, Some(node));
                }
            }
        }
        push_new(&mut self.storage.names, &name);
        let is_bound = self.spec.mode.has_slots()
            && !self.spec.labels.extensions().has_volumes_per_node
            && name == self.expand(mount, slot, None, PlaceholderIds::default());
        if !is_bound {
            self.check_placement(mount, "is a volume of each node");
        }
        let replica =
            Replica { service: self.spec.name.clone(), slot: if self.spec.mode.is_job() { 0 } else { slot } };
        let mut volume =
            Volume { name, node: String::new(), replicas: Vec::from_iter(is_bound.then_some(replica)) };
        // A switch creates services after all moves, so what Docker has now is from a later deployment.
        let is_stray = self.is_imported
            && !self.spec.mode.has_slots()
            && node
                .and_then(|node| node.volume(&volume.name))
                .is_some_and(|it| it.location == Location::Docker);
        match node {
            Some(node) if is_stray => {
                let problem = format!(
                    "has a copy on {} that the switch did not move: it stays in Docker",
                    node.hostname
                );
                self.report(Level::Warning, mount, &problem);
            }
            Some(node) if node.dockerd.is_none() || node.has_files(&volume.name) => {
                volume.node.clone_from(&node.swarm_id);
                self.storage.copies.push(volume);
            }
            Some(node) if node.volume(&volume.name).is_some() => {}
            Some(_) | None if self.spec.mode.has_slots() => self.storage.unlocated.push(volume),
            Some(_) | None => {}
        }
    }

    fn expand(&self, mount: &Mount, slot: u64, node: Option<&Node>, ids: PlaceholderIds) -> String {
        if !mount.source.contains("{{") {
            return mount.source.clone();
        }
        // The dry run refuses placeholders that cannot be expanded.
        placeholders(self.spec, slot, node, ids).expand_source(mount).unwrap_or_else(|_| mount.source.clone())
    }

    fn report(&mut self, level: Level, mount: &Mount, problem: &str) {
        self.findings.add(level, &format!("TaskTemplate.ContainerSpec.Mounts: {} {problem}", mount.source));
    }
}
