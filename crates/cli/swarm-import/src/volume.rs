//! Which copy of a volume belongs to which replica.
//!
//! Swarm records no such binding, and leaves a namesake wherever a task has ever run. The copy that counts is on the
//! node on which the replica has last run.

pub(crate) mod anonymous;
pub(crate) mod selection;

use std::collections::BTreeMap;
use std::path::Path;

use import_json::Location;
use model::{Mode, Mount, MountKind, NodeId, Platform, ServiceId, ServiceSpec, TaskId};
use placeholder::{Placeholders, TaskContext};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::finding::Findings;
use crate::json::{import_state, list, number, text};
use crate::placement::{self, Candidate};
use crate::service::{DROVER_SOCKET, has_started, is_running, push_new};
use crate::{Level, Node, Plan, Risk};

/// Paths that are often mounted without `readonly`, and have no data of a service.
const SYSTEM_PATHS: [&str; 7] =
    ["/dev/fuse", "/dev/log", "/dev/net", "/etc/localtime", "/etc/timezone", "/proc", "/sys"];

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
    /// The volumes of the other replicas, without a node.
    pub unlocated: Vec<Volume>,
    /// The ids in Swarm of the nodes that its constraints allow.
    pub allowed_nodes: Vec<String>,
}

impl Node {
    /// Returns a volume of its dockerd.
    pub(crate) fn volume(&self, name: &str) -> Option<&import_json::Volume> {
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

/// Finds the volumes of a service.
pub(crate) fn locate(
    source: &Value,
    spec: &ServiceSpec,
    tasks: &[&Value],
    candidates: &[Candidate<'_>],
    plan: &Plan,
    findings: &mut Findings,
) -> Storage {
    let mut locator = Locator {
        spec,
        plan,
        last_nodes: last_nodes(spec, tasks, plan),
        running_nodes: tasks
            .iter()
            .filter(|task| is_running(task))
            .map(|task| text(task, "/NodeID"))
            .collect(),
        candidates: placement::allowed(spec, candidates),
        findings,
        storage: Storage::default(),
    };
    for mount in &spec.task.container.mounts {
        locator.add_mount(mount);
    }
    let mut storage = locator.storage;
    storage.allowed_nodes.extend(locator.candidates.iter().filter_map(|it| Some(it.node?.swarm_id.clone())));
    // Swarm deletes the tasks of a stopped service, so that `switch` records their volumes.
    // A task that someone has started since then may have an empty namesake.
    let record = import_state(&source["Spec"]);
    storage.copies.retain(|copy| list(&record, "/Volumes").iter().all(|it| it["Name"] != copy.name));
    for recorded in list(&record, "/Volumes") {
        let (name, node) = (text(recorded, "/Name").into(), text(recorded, "/Node").into());
        let replica = |it| Replica { service: text(it, "/Service").into(), slot: number(it, "/Slot") };
        storage.copies.push(Volume {
            name,
            node,
            replicas: list(recorded, "/Replicas").iter().map(replica).collect(),
        });
    }
    storage
}

/// Returns `true` unless mount options name a file server, as with NFS and CIFS, or memory.
fn is_local_device(options: &BTreeMap<String, String>) -> bool {
    let option = |name: &str| options.get(name).map_or("", String::as_str);
    let has_flag = |prefix| option("o").split(',').any(|flag| flag.starts_with(prefix));
    let is_remote =
        has_flag("addr=") || option("device").contains(":/") || option("device").starts_with("//");
    has_flag("bind") || has_flag("rbind") || !is_remote && option("type") != "tmpfs"
}

fn is_system_path(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "sock") || SYSTEM_PATHS.iter().any(|it| path.starts_with(it))
}

/// Returns the slots in Swarm in ascending order, each with the node on which it has last run.
fn last_nodes<'a>(spec: &ServiceSpec, tasks: &[&'a Value], plan: &'a Plan) -> Vec<(u64, Option<&'a Node>)> {
    let rank = |task: &'a Value| (is_running(task), has_started(task), text(task, "/CreatedAt"));
    let mut last: BTreeMap<(u64, &str), &Value> = BTreeMap::new();
    for &task in tasks.iter().filter(|task| task["DesiredState"] != "remove") {
        let key =
            if spec.mode.has_slots() { (number(task, "/Slot"), "") } else { (0, text(task, "/NodeID")) };
        let best = last.entry(key).or_insert(task);
        if rank(task) > rank(best) {
            *best = task;
        }
    }
    let node = |task: &Value| plan.node(text(task, "/NodeID")).filter(|_| has_started(task));
    last.into_iter().map(|((slot, _), task)| (slot, node(task))).collect()
}

/// Collects the [`Storage`] of a service, mount by mount.
struct Locator<'a> {
    spec: &'a ServiceSpec,
    plan: &'a Plan,
    last_nodes: Vec<(u64, Option<&'a Node>)>,
    /// The ids in Swarm of the nodes with running tasks.
    running_nodes: Vec<&'a str>,
    candidates: Vec<&'a Candidate<'a>>,
    findings: &'a mut Findings,
    storage: Storage,
}

/// The ids with which a name is expanded. Only whether the name depends on them matters.
#[derive(Clone, Copy, Default)]
struct Ids {
    service_and_node: u128,
    task: u128,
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
                    Some((_, options)) if !options.is_empty() => {
                        self.add_external(mount, options);
                        if is_local_device(options) && !mount.read_only {
                            self.check_placement(mount, "stands for a path of the host");
                        }
                    }
                    Some(_) | None if self.keeps_name(mount) => self.add_local(mount),
                    Some(_) | None => {}
                }
            }
            MountKind::Bind(_) if mount.source != DROVER_SOCKET => self.add_bind(mount),
            MountKind::Bind(_) | MountKind::Volume(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => {}
        }
    }

    fn add_bind(&mut self, mount: &Mount) {
        self.storage.is_used |= !mount.read_only;
        let path = Path::new(&mount.source);
        let mut dockerds = self.plan.nodes.iter().filter_map(|node| node.dockerd.as_ref());
        if let Some(relative) = dockerds.find_map(|dockerd| path.strip_prefix(&dockerd.data_root).ok()) {
            self.add_docker_path(mount, relative);
        }
        if self.keeps_name(mount) && !mount.read_only && !is_system_path(path) {
            self.check_placement(mount, "is a path of the host");
        }
    }

    /// Reports a path below Docker's data root. One in a volume connects the service to the others with that volume.
    fn add_docker_path(&mut self, mount: &Mount, relative: &Path) {
        match relative.strip_prefix("volumes").ok().and_then(|path| path.iter().next()?.to_str()) {
            Some(name) => {
                push_new(&mut self.storage.names, name);
                let problem = "is in a volume of Docker, whose files may move: mount the volume by its name";
                self.report(Level::Risk(Risk::HostPath), mount, problem);
            }
            None => self.report(
                Level::Warning,
                mount,
                "is in Docker's data root, whose volumes and logs move elsewhere",
            ),
        }
    }

    /// Reports a task that may start elsewhere than it has run, for data to which it is not bound.
    fn check_placement(&mut self, mount: &Mount, reason: &str) {
        let last = || self.last_nodes.iter().filter_map(|(_, node)| *node);
        let is_allowed =
            |id: &str| self.candidates.iter().filter_map(|it| it.node).any(|node| node.swarm_id == id);
        let may_move = match self.candidates.len() {
            0 => false,
            // The constraints of a global service select other nodes if roles or labels differ in Drover.
            _ if !self.spec.mode.has_slots() => !self.running_nodes.iter().all(|id| is_allowed(id)),
            1 => !last().all(|node| is_allowed(&node.swarm_id)),
            _ => true,
        };
        if !may_move {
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
    fn add_external(&mut self, mount: &Mount, options: &BTreeMap<String, String>) {
        let has_run = self.last_nodes.iter().any(|(_, node)| node.is_some());
        for (slot, node) in self.last_nodes.clone().into_iter().chain([(1, None)]) {
            let name = self.expand(mount, slot, node, Ids::default());
            // Without a task, the volume of any node may be the one that was in use.
            for node in node.into_iter().chain(self.plan.nodes.iter().filter(|_| !has_run)) {
                self.compare_options(mount, options, slot, node);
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
    fn compare_options(&mut self, mount: &Mount, options: &BTreeMap<String, String>, slot: u64, node: &Node) {
        let name = self.expand(mount, slot, Some(node), Ids::default());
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

    /// Checks a volume that has mount options on all candidates, but none in the spec.
    fn check_precreated(&mut self, mount: &Mount, name: &str, last: Option<&Node>) {
        let nodes = self.candidates.iter().filter_map(|it| it.node).chain(last);
        let options: Vec<_> = nodes.map(|node| node.mount_options(name)).collect();
        if options.windows(2).any(|pair| pair[0] != pair[1]) {
            self.check_placement(mount, "has mount options that differ between nodes");
        } else if !mount.read_only && options.iter().any(|it| it.is_none_or(is_local_device)) {
            self.check_placement(mount, "stands for a path of the host");
        }
    }

    /// Returns `true` if the source of a mount is the same in Drover, and reports it otherwise.
    fn keeps_name(&mut self, mount: &Mount) -> bool {
        let name = |ids| self.expand(mount, u64::from(self.spec.mode.has_slots()), None, ids);
        if name(Ids::default()) != name(Ids { service_and_node: 0, task: 1 }) {
            self.report(
                if self.running_nodes.is_empty() {
                    Level::Warning
                } else {
                    Level::Risk(Risk::AnonymousVolume)
                },
                mount,
                "depends on the id of the task, so new tasks start without its data",
            );
        } else if name(Ids::default()) != name(Ids { service_and_node: 1, task: 0 }) {
            let problem = "depends on the id of the service or node, which changes: use .Service.Name or .Node.Hostname";
            self.report(Level::Refused, mount, problem);
        } else {
            return true;
        }
        false
    }

    fn add_local(&mut self, mount: &Mount) {
        let nodes = &self.plan.nodes;
        let is_per_slot =
            self.expand(mount, 1, None, Ids::default()) != self.expand(mount, 2, None, Ids::default());
        let is_replicated = matches!(self.spec.mode, Mode::Replicated { .. });
        // Swarm leaves gaps between slots when it scales down, and Drover counts from 1.
        for ((old, node), new) in self.last_nodes.clone().into_iter().zip(1..) {
            if is_replicated && is_per_slot && old != new {
                let problem =
                    format!("is used in slot {old}, but slot {new} is vacant: scale up until no slot is");
                return self.report(Level::Refused, mount, &problem);
            }
            self.add_copy(mount, if is_replicated { new } else { old }, node);
        }
        // The volumes of replicas that are scaled down, and of nodes that are drained, are needed later.
        let exists = |this: &Self, slot, node: &Node| {
            node.has_files(&this.expand(mount, slot, Some(node), Ids::default()))
        };
        if !self.spec.mode.has_slots() {
            for node in nodes {
                if exists(self, 0, node) {
                    self.add_copy(mount, 0, Some(node));
                }
            }
            return;
        }
        let first = self.last_nodes.len() as u64 + 1;
        let volumes: usize = nodes.iter().flat_map(|node| &node.dockerd).map(|it| it.volumes.len()).sum();
        for slot in first..=first + volumes as u64 {
            if slot > 1 && !(is_per_slot && nodes.iter().any(|node| exists(self, slot, node))) {
                break;
            }
            self.add_copy(mount, slot, None);
        }
    }

    fn add_copy(&mut self, mount: &Mount, slot: u64, node: Option<&Node>) {
        let name = self.expand(mount, slot, node, Ids::default());
        if node.is_none() {
            // A name with that of the host needs no task to locate it.
            for node in &self.plan.nodes {
                let own = self.expand(mount, slot, Some(node), Ids::default());
                if own != name && node.has_files(&own) {
                    self.add_copy(mount, slot, Some(node));
                }
            }
        }
        push_new(&mut self.storage.names, &name);
        let is_bound = self.spec.binds_volumes() && name == self.expand(mount, slot, None, Ids::default());
        let is_external =
            |node: &Node| node.volume(&name).is_some_and(|it| it.location == Location::External);
        if !is_bound {
            self.check_placement(mount, "is a volume of each node");
        } else if self.plan.nodes.iter().any(is_external) && !node.is_some_and(|node| node.has_files(&name)) {
            if !self.candidates.iter().all(|it| it.node.is_some_and(is_external)) {
                self.check_placement(mount, "has mount options only on some nodes");
            } else {
                self.check_precreated(mount, &name, node);
            }
        }
        let replica =
            Replica { service: self.spec.name.clone(), slot: if self.spec.mode.is_job() { 0 } else { slot } };
        let mut volume =
            Volume { name, node: String::new(), replicas: Vec::from_iter(is_bound.then_some(replica)) };
        match node {
            Some(node) if node.dockerd.is_none() || node.has_files(&volume.name) => {
                volume.node.clone_from(&node.swarm_id);
                self.storage.copies.push(volume);
            }
            Some(node) if node.volume(&volume.name).is_some() => {}
            Some(_) | None if self.spec.mode.has_slots() => self.storage.unlocated.push(volume),
            Some(_) | None => {}
        }
    }

    fn expand(&self, mount: &Mount, slot: u64, node: Option<&Node>, ids: Ids) -> String {
        if !mount.source.contains("{{") {
            return mount.source.clone();
        }
        let architecture = node.map(|node| node.architecture.clone()).unwrap_or_default();
        let placeholders = Placeholders::new(TaskContext {
            service: ServiceId::from_bits(ids.service_and_node),
            service_name: &self.spec.name,
            service_labels: &self.spec.labels,
            task: TaskId::from_bits(ids.task),
            task_name: &TaskId::from_bits(ids.task).to_string(),
            slot: u32::try_from(slot).unwrap_or(u32::MAX),
            node: NodeId::from_bits(ids.service_and_node),
            hostname: node.map_or("", |node| &node.hostname),
            platform: &Platform { architecture, os: "linux".into() },
        });
        // The dry run refuses placeholders that cannot be expanded.
        placeholders.expand_source(mount).unwrap_or_else(|_| mount.source.clone())
    }

    fn report(&mut self, level: Level, mount: &Mount, problem: &str) {
        self.findings.add(level, &format!("TaskTemplate.ContainerSpec.Mounts: {} {problem}", mount.source));
    }
}
