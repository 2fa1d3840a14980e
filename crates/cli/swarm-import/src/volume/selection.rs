//! The copies of volumes that a group moves, and those that stay in Docker.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::import::Location;

use super::anonymous::is_anonymous;
use crate::finding::Findings;
use crate::json::import_id;
use crate::view::View;
use crate::{Cluster, Finding, Level, Node, Plan, Service, Volume};

/// Returns the copies that a group moves, each once.
pub(crate) fn select(services: &[Service], plan: &Plan, reported: &mut Vec<Finding>) -> Vec<Volume> {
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
                reported.extend(findings.list.into_iter().find(|finding| !reported.contains(finding)));
            }
        }
    }
    reported.extend(copies.iter().flat_map(|copy| check_copy(copy, plan)));
    let recorded: Vec<&Volume> = services.iter().flat_map(|service| &service.storage.recorded).collect();
    if let Some(mut finding) = find_stray_copy(&copies, &recorded, &plan.nodes) {
        // Services in Drover keep the copies to which they are bound.
        if services.iter().any(|service| service.id.is_some()) {
            finding.level = Level::Warning;
        }
        reported.push(finding);
    }
    copies
}

/// The names of services, by the sources of their mounts.
pub(crate) type UsersBySource<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Indexes the services of Drover that were not imported.
pub(crate) fn other_users(cluster: &Cluster) -> UsersBySource<'_> {
    let mut users = UsersBySource::new();
    for spec in cluster
        .services
        .iter()
        .map(|it| it.object_view().spec().json())
        .filter(|spec| import_id(spec).is_none())
    {
        for mount in spec.spec_view().task_template().container_spec().mounts() {
            users.entry(mount.mount_view().source()).or_default().insert(spec.spec_view().name());
        }
    }
    users
}

/// Refuses a service whose volume an unrelated service of Drover would get, since it mounts that name.
pub(crate) fn check_other_users(users: &UsersBySource<'_>, service: &mut Service) {
    if service.id.is_some() || service.is_stopped || service.is_skipped {
        return;
    }
    let volumes = service.storage.copies.iter().chain(&service.storage.unlocated);
    for name in volumes.map(|volume| volume.name.as_str()).collect::<BTreeSet<_>>() {
        for other in users.get(name).into_iter().flatten() {
            let message =
                format!("the service {other} of Drover would get its volume {name}: remove that mount first");
            service.findings.add(Level::Refused, &message);
        }
    }
}

/// Finds a copy that Swarm has used after the original moved to Drover, as after a deployment.
pub fn find_stray_copy(volumes: &[Volume], recorded: &[&Volume], nodes: &[Node]) -> Option<Finding> {
    for Volume { name, node, replicas } in volumes {
        let is_moved = |node: &&Node| {
            node.volume(name).is_some_and(|it| matches!(it.location, Location::Drover | Location::Moving))
        };
        let Some(own) = nodes.iter().find(|it| it.swarm_id == *node) else { continue };
        if recorded.iter().any(|it| it.name == *name && it.node == *node) {
            continue;
        }
        // Jobs have no record, and global services may have new nodes.
        let is_stray = !is_moved(&own) && replicas.iter().any(|replica| replica.slot > 0);
        let is_unused = |node: &Node| !volumes.iter().any(|it| it.name == *name && it.node == node.swarm_id);
        if let Some(original) = nodes.iter().filter(is_moved).find(|node| is_stray || is_unused(node)) {
            let message = format!(
                "the original was moved to Drover on {}, but Swarm has used a copy on {} since: if its services are in \
                 Drover, switch again; otherwise scale them to 0 in Swarm, and remove the copy that you do not need",
                original.hostname, own.hostname
            );
            return Some(Finding { level: Level::Refused, object: format!("volume {name}"), message });
        }
    }
    None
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
            let remedy = match holders.iter().find(|node| node.dockerd.is_none()) {
                Some(node) if node.id.is_none() => {
                    format!("run 'drover swarm join' on {} first", node.hostname)
                }
                Some(node) => format!("start both daemons on {} first", node.hostname),
                None => "run that service on the right node first, or remove the outdated copies".into(),
            };
            let message = format!(
                "no task shows which copy counts for {}, of those that may be on {}: {remedy}",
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
pub(crate) fn report_unused(plan: &Plan) -> Vec<Finding> {
    let mut reported = Vec::new();
    for node in &plan.nodes {
        let moved =
            plan.groups.iter().flat_map(|group| &group.volumes).filter(|copy| copy.node == node.swarm_id);
        let moved: BTreeSet<&str> = moved.map(|copy| copy.name.as_str()).collect();
        let volumes = node.dockerd.iter().flat_map(|dockerd| &dockerd.volumes);
        let names =
            volumes.filter(|volume| volume.location == Location::Docker).map(|volume| volume.name.as_str());
        let names: Vec<&str> = names.filter(|name| !is_anonymous(name) && !moved.contains(name)).collect();
        if !names.is_empty() {
            let message = format!("volumes that no replica uses there stay in Docker: {}", names.join(", "));
            reported.push(Finding {
                level: Level::Ignored,
                object: format!("node {}", node.hostname),
                message,
            });
        }
    }
    reported
}
