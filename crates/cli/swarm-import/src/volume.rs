//! Which copy of a volume belongs to which replica.
//!
//! Swarm records no such binding, and leaves a namesake wherever a task has ever run. The copy that counts is on the
//! node on which the replica has last run.

use std::collections::BTreeMap;

use import_json::Location;
use model::{Mode, Mount, MountKind, NodeId, Platform, ServiceId, ServiceSpec, TaskId};
use placeholder::{Placeholders, TaskContext};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::finding::Findings;
use crate::json::{import_state, list, number, text};
use crate::placement::{self, Candidate};
use crate::service::{DROVER_SOCKET, has_started, is_running, push_new};
use crate::{Cluster, Finding, Level, Node, Plan, Service};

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
    cluster: &Cluster,
    plan: &Plan,
    findings: &mut Findings,
) -> Storage {
    let mut locator = Locator {
        spec,
        plan,
        last_nodes: last_nodes(spec, tasks, plan),
        candidates: placement::candidates(spec, cluster, plan),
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
    for node in &plan.nodes {
        let containers = node.dockerd.iter().flat_map(|dockerd| &dockerd.containers);
        let own = containers.filter(|container| container.started && source["ID"] == container.service_id);
        for name in own.flat_map(|container| &container.volumes).filter(|name| is_anonymous(name)) {
            let message = format!(
                "the switch deletes the anonymous volume {} on {} (from a VOLUME of the image, or a mount without a \
                 source): copy its data to a named volume first",
                format::short_id(name),
                node.hostname
            );
            findings.add(Level::Warning, &message);
        }
    }
    storage
}

fn is_anonymous(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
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

struct Locator<'a> {
    spec: &'a ServiceSpec,
    plan: &'a Plan,
    last_nodes: Vec<(u64, Option<&'a Node>)>,
    candidates: Vec<Candidate<'a>>,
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
                        self.add_external(mount);
                        // The devices of NFS and CIFS begin with ":" and "//".
                        let is_local = options
                            .get("device")
                            .is_some_and(|it| it.starts_with('/') && !it.starts_with("//"));
                        let is_reported_by_dry_run =
                            options.get("o").is_some_and(|flags| flags.contains("bind"))
                                && self.spec.task.placement.iter().all(|it| it.constraints.is_empty());
                        if is_local && !mount.read_only && !is_reported_by_dry_run {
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
        let mut dockerds = self.plan.nodes.iter().filter_map(|node| node.dockerd.as_ref());
        if dockerds.any(|dockerd| std::path::Path::new(&mount.source).starts_with(&dockerd.data_root)) {
            self.report(
                Level::Warning,
                mount,
                "is in Docker's data root, whose volumes and logs move elsewhere",
            );
        }
        if self.keeps_name(mount) && !mount.read_only {
            self.check_placement(mount, "is a path of the host");
        }
    }

    /// Warns if a replica may start elsewhere than it has run, for data to which it is not bound.
    fn check_placement(&mut self, mount: &Mount, reason: &str) {
        let last = || self.last_nodes.iter().filter_map(|(_, node)| *node);
        let may_move = match &self.candidates[..] {
            [] => false,
            [only] => last().any(|node| only.node.is_none_or(|it| it.swarm_id != node.swarm_id)),
            _ => true,
        };
        if !may_move || !self.spec.mode.has_slots() {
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
        self.report(Level::Warning, mount, &problem);
    }

    /// Docker ignores the options of a mount if the volume exists, and Drover applies them.
    fn add_external(&mut self, mount: &Mount) {
        let name = self.expand(mount, 1, None, Ids::default());
        if let Some(node) =
            self.last_nodes.iter().find_map(|(_, node)| node.filter(|node| node.has_files(&name)))
        {
            let problem =
                format!("has mount options, but on {} it has local files: remove the options", node.hostname);
            self.report(Level::Refused, mount, &problem);
        }
        push_new(&mut self.storage.names, &name);
    }

    /// Returns `true` if the source of a mount is the same in Drover, and reports it otherwise.
    fn keeps_name(&mut self, mount: &Mount) -> bool {
        let name = |ids| self.expand(mount, u64::from(self.spec.mode.has_slots()), None, ids);
        if name(Ids::default()) != name(Ids { service_and_node: 0, task: 1 }) {
            self.report(
                Level::Warning,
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
        push_new(&mut self.storage.names, &name);
        let is_bound = self.spec.binds_volumes() && name == self.expand(mount, slot, None, Ids::default());
        let is_external =
            |node: &Node| node.volume(&name).is_some_and(|it| it.location == Location::External);
        if !is_bound {
            self.check_placement(mount, "is a volume of each node");
        } else if self.plan.nodes.iter().any(is_external)
            && !node.is_some_and(|node| node.has_files(&name))
            && !self.candidates.iter().all(|it| it.node.is_some_and(is_external))
        {
            self.check_placement(mount, "has mount options only on some nodes");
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

/// Returns the copies that a group moves, each once.
pub(crate) fn unite(services: &[Service], plan: &Plan, all: &mut Vec<Finding>) -> Vec<Volume> {
    let mut copies: Vec<Volume> = Vec::new();
    for copy in services.iter().flat_map(|service| &service.storage.copies) {
        insert(&mut copies, copy.clone());
    }
    for service in services {
        for volume in &service.storage.unlocated {
            // Drover gives such a replica a copy of its service. That of another service says nothing about its data.
            let known = if service.is_skipped { &copies } else { &service.storage.copies };
            if known.iter().all(|copy| copy.name != volume.name) {
                let findings = choose_copy(service, volume, plan, &mut copies);
                all.extend(findings.list.into_iter().find(|finding| !all.contains(finding)));
            }
        }
    }
    all.extend(copies.iter().flat_map(|copy| check_copy(copy, plan)));
    copies
}

/// Adds the only copy that a replica without a task can have, or refuses the volume.
fn choose_copy(service: &Service, volume: &Volume, plan: &Plan, copies: &mut Vec<Volume>) -> Findings {
    let mut findings = Findings::about("volume", &volume.name);
    let is_moved = |node: &Node| copies.iter().any(|it| it.name == volume.name && it.node == node.swarm_id);
    let holders: Vec<&Node> =
        plan.nodes.iter().filter(|node| node.dockerd.is_none() || node.has_files(&volume.name)).collect();
    let mut allowed = holders.clone();
    allowed.retain(|node| node.id.is_none() || service.storage.allowed_nodes.contains(&node.swarm_id));
    let node = match (&holders[..], &allowed[..]) {
        ([], _) => return findings,
        ([node], _) | (_, [node]) if is_moved(node) => node,
        ([node], _) if node.dockerd.is_some() => {
            findings.add(Level::Warning, "its only copy is moved, although no task shows that it is current");
            node
        }
        _ => {
            let hosts: Vec<&str> = holders.iter().map(|node| &*node.hostname).collect();
            let message = format!(
                "no task shows which copy counts for {}, of those that may be on {}: run that service on the right node \
                 first, or remove the outdated copies",
                service.name,
                hosts.join(", ")
            );
            findings.add(Level::Refused, &message);
            return findings;
        }
    };
    insert(copies, Volume { node: node.swarm_id.clone(), ..volume.clone() });
    findings
}

/// Adds a copy. A replica keeps the first copy of a name that it gets.
fn insert(copies: &mut Vec<Volume>, mut new: Volume) {
    new.replicas.retain(|replica| {
        !copies.iter().any(|copy| copy.name == new.name && copy.replicas.contains(replica))
    });
    match copies.iter_mut().find(|copy| copy.name == new.name && copy.node == new.node) {
        Some(copy) => copy.replicas.append(&mut new.replicas),
        None => copies.push(new),
    }
}

fn check_copy(copy: &Volume, plan: &Plan) -> Vec<Finding> {
    let Some(node) = plan.node(&copy.node) else { return Vec::new() };
    let mut findings = Findings::about("volume", &format!("{} on {}", copy.name, node.hostname));
    match node.volume(&copy.name) {
        Some(volume) if volume.location == Location::Blocked => findings.add(Level::Refused, &volume.reason),
        Some(volume) if volume.needs_copy => {
            findings.add(
                Level::Warning,
                "it is copied to another file system, which takes space and prolongs the outage",
            );
        }
        Some(_) | None => {}
    }
    let containers = node.dockerd.iter().flat_map(|dockerd| &dockerd.containers);
    for container in
        containers.filter(|it| it.started && it.service_id.is_empty() && it.volumes.contains(&copy.name))
    {
        findings
            .add(Level::Refused, &format!("the container {} uses it: stop that container", container.name));
    }
    findings.list
}

/// Names the volumes that no group moves.
pub(crate) fn remaining(plan: &Plan) -> Vec<Finding> {
    let mut all = Vec::new();
    for node in &plan.nodes {
        let moved =
            plan.groups.iter().flat_map(|group| &group.volumes).filter(|copy| copy.node == node.swarm_id);
        let moved: Vec<&str> = moved.map(|copy| copy.name.as_str()).collect();
        let volumes = node.dockerd.iter().flat_map(|dockerd| &dockerd.volumes);
        let names =
            volumes.filter(|volume| volume.location == Location::Docker).map(|volume| volume.name.as_str());
        let names: Vec<&str> = names.filter(|name| !is_anonymous(name) && !moved.contains(name)).collect();
        if !names.is_empty() {
            let message = format!("volumes that no replica uses there stay in Docker: {}", names.join(", "));
            all.push(Finding { level: Level::Ignored, object: format!("node {}", node.hostname), message });
        }
    }
    all
}
