//! What would make a revert fail after it has removed services, or leave data behind; pure.

use anyhow::Result;
use engine_json::import::Location;
use serde_json::Value;
use swarm_import::view::View;
use swarm_import::{Group, Level, Node, Volume, is_system_path};

use super::placement::{obstacle, unconstrained_volume};
use super::risk::{self, Risk};
use super::storage;
use crate::record::{self, Record};
use crate::response::{ClusterNode, VolumeCopy};
use crate::transfer::observation::Observation;

/// The objects of both clusters, as their APIs return them.
pub struct Clusters<'a> {
    pub nodes: &'a [Node],
    pub swarm_nodes: &'a [ClusterNode],
    pub drover_nodes: &'a [ClusterNode],
    pub drover_services: &'a [Value],
    /// The volumes of all nodes of Drover.
    pub copies: &'a [VolumeCopy],
}

#[derive(Debug, Default, PartialEq)]
pub struct Findings {
    pub refusals: Vec<String>,
    pub risks: Vec<(Risk, String)>,
    pub warnings: Vec<String>,
}

struct Check<'a> {
    clusters: Clusters<'a>,
    group: &'a Group,
    services: &'a [Observation<'a>],
    findings: Findings,
}

pub fn run(clusters: Clusters<'_>, group: &Group, services: &[Observation<'_>]) -> Result<Findings> {
    let Clusters { nodes, swarm_nodes, .. } = clusters;
    let mut check = Check { clusters, group, services, findings: Findings::default() };
    check.down_nodes();
    check.other_services();
    check.remaining_copies();
    for volume in &group.volumes {
        check.volume_users(volume);
    }
    let is_in_drover = services.iter().any(|service| !service.drover.service.is_null());
    for service in services {
        let mut spec = service.swarm.spec().clone();
        record::undo(&mut spec)?;
        storage::check(&check.clusters, group, service, &spec, &mut check.findings);
        if let Some(record) = &service.record {
            check.findings.warnings.extend(unconstrained_volume(&spec, &record.volumes, swarm_nodes));
        }
        // Once the services are removed, the other checks would only keep the group from starting.
        if !is_in_drover {
            continue;
        }
        check.changed_image(service);
        check.changed_replicas(service, &spec);
        check.findings.risks.extend(risk::anonymous_volumes(&service.drover.service, nodes));
        let Some(record) = &service.record else { continue };
        check.placement(&spec, record);
        check.paused_nodes(service.swarm.spec(), record)?;
        check.findings.risks.extend(risk::missing_image(&spec, record, nodes, swarm_nodes));
        check.completed_tasks(service, &spec);
    }
    Ok(check.findings)
}

impl Check<'_> {
    fn is_member(&self, service: &str) -> bool {
        self.services.iter().any(|member| member.planned.name == service)
    }

    fn node(&self, swarm_id: &str) -> Option<&Node> {
        self.clusters.nodes.iter().find(|node| node.swarm_id == swarm_id)
    }

    fn down_nodes(&mut self) {
        let used: Vec<String> = self.services.iter().flat_map(|service| service.drover.nodes()).collect();
        for node in self.clusters.drover_nodes.iter().filter(|node| node.status.state == "down") {
            if self.group.has_storage && used.contains(&node.id) {
                self.findings.refusals.push(format!(
                    "node {} is down, and may still run tasks of the group: start its daemon",
                    node.description.hostname
                ));
            }
        }
    }

    /// Finds the services that stay in Drover, and share something with the group.
    fn other_services(&mut self) {
        let members = || self.services.iter().map(|service| service.drover.spec());
        for spec in self.clusters.drover_services.iter().map(|service| service.object_view().spec().json()) {
            let name = spec.spec_view().name();
            if self.is_member(name) {
                continue;
            }
            for source in mounts(spec).iter().map(|mount| mount.mount_view().source()) {
                if self.group.volumes.iter().any(|volume| volume.name == source) {
                    self.findings.refusals.push(format!(
                        "service {name} uses volume {source}, and is not in the group: remove it from Drover first"
                    ));
                } else if members().flat_map(writable_mounts).any(|own| own.mount_view().source() == source) {
                    self.findings
                        .warnings
                        .push(format!("service {name} stays in Drover, and also mounts {source}"));
                }
            }
            if networks(spec).any(|network| members().flat_map(networks).any(|own| own == network)) {
                self.findings.warnings.push(format!(
                    "service {name} stays in Drover, and will no longer share an overlay network with the group"
                ));
            }
        }
    }

    /// Finds the copies that the group has got since the switch.
    fn remaining_copies(&mut self) {
        for copy in self.clusters.copies.iter().filter(|it| matches!(it.status.as_str(), "bound" | "unbound"))
        {
            let name = copy.name.as_str();
            let namesakes = || self.group.volumes.iter().filter(|volume| volume.name == name);
            let is_moved =
                namesakes().filter_map(|volume| self.node(&volume.node)).any(|node| node.id == copy.node_id);
            let mut users = copy.replicas.iter().filter_map(|replica| replica.split('.').next());
            if !is_moved && (namesakes().next().is_some() || users.any(|service| self.is_member(service))) {
                let host = copy.node.as_str();
                let problem = format!("volume {name} on {host} stays in Drover, with its data");
                // If the plan has not found the original, it may be this copy.
                let object = format!("volume {name}");
                if self.group.findings.iter().any(|it| it.level == Level::Refused && it.object == object) {
                    self.findings.risks.push((Risk::ChangedStorage, problem));
                } else {
                    self.findings.warnings.push(problem);
                }
            }
        }
    }

    /// Finds the containers that mount a volume, and that the revert does not end.
    fn volume_users(&mut self, Volume { name, node, .. }: &Volume) {
        let node = self.clusters.nodes.iter().find(|found| found.swarm_id == *node);
        let Some(Node { hostname, dockerd: Some(dockerd), .. }) = node else { return };
        if dockerd.volumes.iter().any(|found| found.name == *name && found.location == Location::Docker) {
            return;
        }
        for mount in dockerd.drover_mounts.iter().filter(|mount| mount.volume == *name) {
            let service = self
                .clusters
                .drover_services
                .iter()
                .find(|service| service.object_view().id() == mount.service_id);
            if mount.service_id.is_empty()
                || service.is_some_and(|it| !self.is_member(it.object_view().spec().name()))
            {
                self.findings.refusals.push(format!(
                    "container {0} mounts volume {name}: run `drover rm {0}` on {hostname}",
                    mount.container
                ));
            }
        }
        for container in dockerd.containers.iter().filter(|it| it.started && it.volumes.contains(name)) {
            self.findings.refusals.push(format!(
                "Docker's container {} on {hostname} mounts volume {name}: stop it, or its service",
                container.name
            ));
        }
    }

    fn changed_replicas(&mut self, service: &Observation<'_>, spec: &Value) {
        if let [Some(old), Some(new)] = [spec, service.drover.spec()].map(record::replicas)
            && old != new
        {
            self.findings
                .warnings
                .push(format!("{} returns from {new} to {old} replicas", service.planned.name));
        }
    }

    /// An earlier version of a program may not read the data of a later one.
    fn changed_image(&mut self, service: &Observation<'_>) {
        let [old, new] = [service.swarm.spec(), service.drover.spec()].map(risk::image);
        if !new.is_empty() && risk::tag(old) != risk::tag(new) {
            self.findings
                .warnings
                .push(format!("{} returns from the image {new} to {old}", service.planned.name));
        } else if !new.is_empty() && risk::has_other_image_id(service, self.clusters.nodes) {
            let (name, tag) = (&service.planned.name, risk::tag(old));
            self.findings
                .warnings
                .push(format!("{name} may return to another image: {tag} differs between Drover and Swarm"));
        }
    }

    fn placement(&mut self, spec: &Value, record: &Record) {
        let (name, nodes) = (spec.spec_view().name(), self.clusters.swarm_nodes);
        let refusals = &mut self.findings.refusals;
        for volume in &record.volumes {
            let is_needed = volume.replicas.iter().any(|replica| Some(replica.slot) <= record.replicas);
            let node = nodes.iter().find(|node| is_needed && node.id == volume.node);
            if let Some(obstacle) = node.and_then(|node| obstacle(spec, node)) {
                return refusals
                    .push(format!("Swarm cannot start {name} with volume {}: {obstacle}", volume.name));
            }
        }
        let obstacles: Vec<String> = nodes.iter().filter_map(|node| obstacle(spec, node)).collect();
        let eligible = (nodes.len() - obstacles.len()) as u64;
        let limit = spec.spec_view().task_template().placement().max_replicas().filter(|limit| *limit > 0);
        if eligible.saturating_mul(limit.unwrap_or(u64::MAX)) < record.running {
            refusals.push(format!("Swarm has too few nodes for {name}: {}", obstacles.join("; ")));
        }
    }

    fn paused_nodes(&mut self, stopped: &Value, record: &Record) -> Result<()> {
        let active = self.clusters.swarm_nodes.iter().filter(|node| node.spec.availability == "active");
        let active: Vec<&str> = active.map(|node| node.id.as_str()).collect();
        if record::needs_paused_nodes(stopped, record, &active)? {
            let name = stopped.spec_view().name();
            self.findings
                .warnings
                .push(format!("to start {name}, this command will ask you to pause nodes in Swarm"));
        }
        Ok(())
    }

    fn completed_tasks(&mut self, service: &Observation<'_>, spec: &Value) {
        let runs_once =
            matches!(spec.spec_view().task_template().restart_policy().condition(), "none" | "on-failure");
        let has_ended = match service.drover.service {
            Value::Null => service.expected() == 0,
            _ => service.drover.running() == 0 || service.drover.completed() > 0,
        };
        if runs_once && has_ended && record::replicas(spec) != Some(0) {
            let name = &service.planned.name;
            self.findings
                .risks
                .push((Risk::Rerun, format!("tasks of {name} have ended, and run again in Swarm")));
        }
    }
}

pub fn mounts(spec: &Value) -> &[Value] {
    spec.spec_view().task_template().container_spec().mounts()
}

/// Returns the mounts to which a service can write data that outlives its tasks.
fn writable_mounts(spec: &Value) -> impl Iterator<Item = &Value> {
    mounts(spec).iter().filter(|mount| {
        let source = mount.mount_view().source();
        !mount.mount_view().read_only() && !source.is_empty() && !is_system_path(source)
    })
}

fn networks(spec: &Value) -> impl Iterator<Item = &str> {
    let targets =
        spec.spec_view().task_template().networks().iter().map(|network| network.attachment_view().target());
    targets.filter(|target| !matches!(*target, "host" | "bridge"))
}

#[cfg(test)]
mod tests;
