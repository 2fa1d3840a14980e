//! Whether each replica finds the same data at each mount target in Swarm as in Drover; pure.

use std::path::{Path, PathBuf};

use serde_json::Value;
use swarm_import::task::{Task, TaskState};
use swarm_import::{Backing, Daemon, Group, MountedStorage, Mounts, Node, is_job, is_running};

use super::check::{Clusters, Findings, mounts};
use super::placement::obstacle;
use super::risk::Risk;
use crate::record;
use crate::transfer::observation::{Observation, ServiceState, is_desired};

struct MountCheck<'a> {
    nodes: &'a [Node],
    group: &'a Group,
    service: &'a Observation<'a>,
    original: Mounts,
    findings: &'a mut Findings,
}

/// Reports every mount for which the data is not known to be the same. `spec` is the one that Swarm will run.
pub fn check(
    clusters: &Clusters<'_>,
    group: &Group,
    service: &Observation<'_>,
    spec: &Value,
    findings: &mut Findings,
) {
    let is_in_drover = !service.drover.service.is_null();
    let specs =
        [&service.planned.spec, if is_in_drover { service.drover.spec() } else { &service.planned.spec }];
    if !is_in_drover && service.record.is_none() || specs.iter().all(|spec| mounts(spec).is_empty()) {
        return;
    }
    let [Some(original), Some(current)] = specs.map(Mounts::of) else {
        let problem = format!("the mounts of {} cannot be compared", service.planned.name);
        return findings.risks.push((Risk::ChangedStorage, problem));
    };
    let is_eligible = |node: &&Node| {
        clusters.swarm_nodes.iter().any(|it| it.id == node.swarm_id && obstacle(spec, it).is_none())
    };
    let eligible: Vec<&Node> = clusters.nodes.iter().filter(is_eligible).collect();
    let mut check = MountCheck { nodes: clusters.nodes, group, service, original, findings };
    let replicas = record::replicas(spec);
    for slot in 1..=replicas.unwrap_or(0).max(1) {
        check.compare_specs(&current, slot);
    }
    check.check_slots(replicas.unwrap_or(0));
    match replicas {
        Some(replicas) => (1..=replicas).for_each(|slot| check.check_replica(slot, &eligible)),
        // A revert starts no task of a job.
        None if is_job(spec) => {}
        None => check.check_global(&eligible),
    }
}

impl<'a> MountCheck<'a> {
    fn compare_specs(&mut self, current: &Mounts, slot: u64) {
        let name = &self.service.planned.name;
        let node = last_task(&self.service.drover, slot).and_then(|task| self.drover_node(task));
        let [old, new] = [&self.original, current].map(|mounts| mounts.resolve(Daemon::Drover, slot, node));
        for (target, _) in old.iter().chain(&new) {
            let (old, new, target) = (at(&old, target), at(&new, target), target.display());
            if old.is_some() != new.is_some() {
                let cluster = if old.is_some() { "Swarm" } else { "Drover" };
                self.report(
                    Risk::ChangedStorage,
                    format!("{name} has storage at {target} only in {cluster}"),
                );
            } else if old != new {
                let refusal = format!(
                    "{name} has another source, subpath or mount options at {target} in Drover than in Swarm: once the \
                     original location has the data that you need, run `drover service rm {name}`"
                );
                if !self.findings.refusals.contains(&refusal) {
                    self.findings.refusals.push(refusal);
                }
            }
        }
    }

    /// Swarm starts the slots from 1, whose data is outdated if Drover has scaled them down and kept higher ones.
    fn check_slots(&mut self, replicas: u64) {
        let Observation { planned, drover, .. } = self.service;
        let live = || {
            drover.tasks.iter().filter(|task| is_desired(task)).map(|task| task.slot).filter(|slot| *slot > 0)
        };
        if let Some(higher) = live().find(|slot| *slot > replicas && !drover.service.is_null())
            && let Some(vacant) = (1..=replicas).find(|slot| live().all(|it| it != *slot))
            && !self.original.resolve(Daemon::Drover, vacant, None).is_empty()
        {
            let problem = format!(
                "Swarm starts {0}.{vacant} with its data, but Drover runs {0}.{higher}",
                planned.name
            );
            self.report(Risk::ChangedStorage, problem);
        }
    }

    fn check_replica(&mut self, slot: u64, eligible: &[&'a Node]) {
        let Observation { swarm, drover, record, .. } = self.service;
        let mut volumes = record.iter().flat_map(|record| &record.volumes);
        let bound = volumes.rfind(|volume| volume.replicas.iter().any(|replica| replica.slot == slot));
        let bound = bound.and_then(|volume| self.swarm_node(&volume.node));
        let running = last_task(swarm, slot).filter(|task| is_running(task));
        let fixed = running.and_then(|task| self.swarm_node(task.node())).or(bound);
        let destinations = if fixed.is_some() { fixed.as_slice() } else { eligible };
        let task = last_task(drover, slot);
        let mut origins = match task {
            Some(task) => vec![self.drover_node(task)],
            None if bound.is_some() => vec![bound],
            None => self.former_nodes(),
        };
        if origins.is_empty() {
            origins.extend(destinations.iter().copied().map(Some));
        }
        for origin in origins {
            for destination in destinations {
                self.compare_nodes(slot, origin, Some(destination));
            }
        }
    }

    fn check_global(&mut self, eligible: &[&'a Node]) {
        for origin in self.former_nodes() {
            let is_eligible = |node: &&Node| eligible.iter().any(|it| it.swarm_id == node.swarm_id);
            self.compare_nodes(0, origin, origin.filter(is_eligible));
        }
    }

    /// Compares a task in Drover with its successor, if it has one. The origin is `None` if Swarm lacks that node.
    fn compare_nodes(&mut self, slot: u64, origin: Option<&Node>, destination: Option<&Node>) {
        let name = &self.service.planned.name;
        let host = origin.map_or("a node outside of the swarm", |node| &node.hostname);
        let common = origin.filter(|node| destination.is_some_and(|it| it.swarm_id == node.swarm_id));
        let after = self.original.resolve(Daemon::Docker, slot, destination);
        for (target, before) in self.original.resolve(Daemon::Drover, slot, origin) {
            let (is_same, target) = (at(&after, &target) == Some(&before), target.display());
            if common.is_none() && !before.backing.is_shared() {
                let problem = format!(
                    "Swarm may start {name} on another node than {host}, without its files in {target}"
                );
                self.report(Risk::HostPath, problem);
            } else if let (Backing::Volume(volume), Some(node)) = (&before.backing, common) {
                if !self.group.volumes.iter().any(|it| it.name == *volume && it.node == node.swarm_id) {
                    let problem =
                        format!("the volume of {name} at {target} on {host} does not return to Docker");
                    self.report(Risk::ChangedStorage, problem);
                }
            } else if let Some(node) = destination.filter(|_| !is_same) {
                let problem =
                    format!("Docker on {} may mount other data at {target} of {name}", node.hostname);
                self.report(Risk::ChangedStorage, problem);
            }
        }
    }

    /// Returns the nodes on which the service has run in Drover, or else those at the switch.
    fn former_nodes(&self) -> Vec<Option<&'a Node>> {
        let mut nodes: Vec<_> =
            started_tasks(&self.service.drover).map(|task| self.drover_node(task)).collect();
        if nodes.is_empty() {
            nodes.extend(
                self.service.record.iter().flat_map(|record| &record.nodes).map(|id| self.swarm_node(id)),
            );
        }
        nodes
    }

    fn drover_node(&self, task: &Task) -> Option<&'a Node> {
        self.nodes.iter().find(|node| node.id.as_deref() == Some(task.node()))
    }

    fn swarm_node(&self, id: &str) -> Option<&'a Node> {
        self.nodes.iter().find(|node| node.swarm_id == id)
    }

    fn report(&mut self, risk: Risk, problem: String) {
        if self.findings.risks.iter().all(|(_, known)| *known != problem) {
            self.findings.risks.push((risk, problem));
        }
    }
}

fn at<'a>(mounts: &'a [(PathBuf, MountedStorage)], target: &Path) -> Option<&'a MountedStorage> {
    mounts.iter().find(|(own, _)| own == target).map(|(_, storage)| storage)
}

/// Returns the tasks that may have written data. The state of a removed service has those of other services.
fn started_tasks(state: &ServiceState) -> impl Iterator<Item = &Task> {
    state.tasks.iter().filter(|task| {
        let task_state = task.status.state;
        !state.service.is_null()
            && task.node_id.is_some()
            && matches!(
                task_state,
                TaskState::Starting
                    | TaskState::Running
                    | TaskState::Complete
                    | TaskState::Shutdown
                    | TaskState::Failed
                    | TaskState::Orphaned
            )
    })
}

fn last_task(state: &ServiceState, slot: u64) -> Option<&Task> {
    let tasks =
        started_tasks(state).filter(|task| task.slot == slot && task.desired_state != TaskState::Remove);
    tasks.max_by_key(|task| (is_running(task), task.created_at.clone()))
}
