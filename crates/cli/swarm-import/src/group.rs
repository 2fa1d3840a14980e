//! Groups: the services that are connected by stacks, overlay networks and volumes.

use std::collections::BTreeMap;

use crate::swarm_state::State;
use crate::view::View;
use engine_json::import::Location;

use crate::service::{has_ended, push_new};
use crate::task::Task;
use crate::{Finding, Kind, Level, Plan, Risk, Service, Volume, volume};
use serde::Deserialize;

/// Services that are switched together, since the overlays of two clusters cannot be joined.
#[derive(Clone, Default)]
pub struct Group {
    /// The name of its first stack, or else of its first service.
    pub name: String,
    pub stacks: Vec<String>,
    pub services: Vec<Service>,
    /// The copies to move.
    pub volumes: Vec<Volume>,
    /// The volumes with mount options, which are created again.
    pub external_volumes: Vec<Volume>,
    /// The ids in Swarm of the nodes with its tasks or volumes.
    pub nodes: Vec<String>,
    /// The indexes in [`Plan::objects`] of what its services refer to.
    pub objects: Vec<usize>,
    /// Whether a service has a named volume or a writable bind mount, and so must not run in both clusters.
    pub has_storage: bool,
    /// The findings about other objects than its services.
    pub findings: Vec<Finding>,
}

impl Group {
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().chain(self.services.iter().flat_map(|service| &service.findings.list))
    }

    /// Returns the reasons for which it cannot be switched.
    pub fn refusals(&self) -> Vec<String> {
        self.findings().filter(|finding| finding.level == Level::Refused).map(Finding::to_string).collect()
    }

    /// Returns the risks that a switch has to accept, each once.
    pub fn risks(&self) -> Vec<Risk> {
        Risk::ALL.into_iter().filter(|risk| self.findings().any(|it| it.risk() == Some(*risk))).collect()
    }

    /// Returns `true` if Drover has all its services.
    pub fn is_switched(&self) -> bool {
        self.services.iter().any(|service| service.id.is_some())
            && self.services.iter().all(|service| service.id.is_some() || service.is_skipped)
    }
}

fn stack(service: &Service) -> Option<&str> {
    service.spec.spec_view().labels()[model::STACK_LABEL].as_str()
}

pub(crate) fn partition(state: &State, plan: &Plan, services: Vec<Service>) -> Vec<Group> {
    let mut groups = vec![Group::default(); services.len()];
    for (first, service) in first_members(&services, plan).into_iter().zip(services) {
        groups[first].services.push(service);
    }
    groups.retain(|group| !group.services.is_empty());
    for group in &mut groups {
        derive_fields(group, plan);
    }
    report_attachments(state, plan, &mut groups);
    report_volume_readers(&mut groups);
    groups
}

/// Reports the services in Swarm that reach the volumes of all groups by a path, such as backups.
fn report_volume_readers(groups: &mut [Group]) {
    let mut findings = Vec::new();
    for service in groups.iter().flat_map(|group| &group.services).filter(|it| it.storage.mounts_all_volumes)
    {
        let message = "it mounts the directory of Docker's volumes, which those of this group leave".into();
        findings.push(Finding {
            level: Level::Warning,
            object: format!("service {}", service.name),
            message,
        });
    }
    for group in groups.iter_mut().filter(|group| !group.volumes.is_empty()) {
        group.findings.extend_from_slice(&findings);
    }
}

/// Returns for each service the index of the first one of its group, by union-find.
fn first_members(services: &[Service], plan: &Plan) -> Vec<usize> {
    fn root(parents: &mut [usize], mut index: usize) -> usize {
        while parents[index] != index {
            parents[index] = parents[parents[index]];
            index = parents[index];
        }
        index
    }
    let mut parents: Vec<usize> = (0..services.len()).collect();
    let [mut stacks, mut networks, mut volumes]: [BTreeMap<&str, usize>; 3] = Default::default();
    for (index, service) in services.iter().enumerate() {
        let mut join = |other: usize| {
            let (a, b) = (root(&mut parents, index), root(&mut parents, other));
            parents[a.max(b)] = a.min(b);
        };
        // Stacks and single services name groups, so that equal names must mean one group.
        join(*stacks.entry(stack(service).unwrap_or(&service.name)).or_insert(index));
        for object in service.objects.iter().map(|object| &plan.objects[*object]) {
            if object.kind == Kind::Network && !object.body.network_view().ingress() {
                join(*networks.entry(&object.name).or_insert(index));
            }
        }
        for name in &service.storage.names {
            join(*volumes.entry(name).or_insert(index));
        }
    }
    (0..services.len()).map(|index| root(&mut parents, index)).collect()
}

/// Derives the other fields of a group from its services.
fn derive_fields(group: &mut Group, plan: &Plan) {
    let mut volume_names = Vec::new();
    for service in &group.services {
        stack(service).into_iter().for_each(|stack| push_new(&mut group.stacks, stack));
        service.nodes.iter().for_each(|node| push_new(&mut group.nodes, node));
        service.storage.names.iter().for_each(|name| push_new(&mut volume_names, name));
        group.has_storage |= service.storage.is_used;
        for index in service.objects.iter().filter(|_| !service.is_skipped) {
            if !group.objects.contains(index) {
                group.objects.push(*index);
                let findings = plan.objects[*index].findings().iter();
                group.findings.extend(findings.filter(|finding| finding.level == Level::Refused).cloned());
            }
        }
    }
    group.name = group.stacks.first().unwrap_or(&group.services[0].name).clone();
    group.volumes = volume::selection::select(&group.services, plan, &mut group.findings);
    group.volumes.iter().for_each(|volume| push_new(&mut group.nodes, &volume.node));
    for node in &plan.nodes {
        for volume in volume_names.iter().filter_map(|name| node.volume(name)) {
            if volume.location == Location::External && group.volumes.iter().all(|it| it.name != volume.name)
            {
                let (name, node) = (volume.name.clone(), node.swarm_id.clone());
                group.external_volumes.push(Volume { name, node, replicas: Vec::new() });
            }
        }
        if node.id.is_none() && group.nodes.contains(&node.swarm_id) {
            let message =
                "it has tasks or volumes of the group, and is not in Drover: run 'drover swarm join' there"
                    .into();
            group.findings.push(Finding {
                level: Level::Refused,
                object: format!("node {}", node.hostname),
                message,
            });
        }
    }
}

/// Reports the standalone containers on the networks of each group.
fn report_attachments(state: &State, plan: &Plan, groups: &mut [Group]) {
    for task in state.tasks.iter().map(|task| &task.json) {
        let container = task.object_view().spec().network_attachment_spec_container_id();
        if container.is_empty() || Task::deserialize(task).is_ok_and(|task| has_ended(&task)) {
            continue;
        }
        let object = format!(
            "container {} on {}",
            format::short_id(container),
            plan.hostname(task.object_view().node_id())
        );
        for attachment in task.object_view().spec().networks() {
            let Some(index) =
                plan.objects.iter().position(|it| attachment.attachment_view().target() == it.swarm_id)
            else {
                continue;
            };
            if let Some(group) = groups.iter_mut().find(|group| group.objects.contains(&index)) {
                let message =
                    format!("it stays in Docker, and loses the services on {}", plan.objects[index].name);
                group.findings.push(Finding { level: Level::Warning, object: object.clone(), message });
            }
        }
    }
}
