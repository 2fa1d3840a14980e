//! Anonymous volumes, which Swarm deletes with their tasks.

use crate::service::{RunningContainer, is_job};
use crate::{Level, Plan, Risk, Service};

/// Reports the anonymous volumes of a service's tasks. Only dockerd knows those from a `VOLUME` of the image.
pub(crate) fn check(plan: &Plan, containers: &[RunningContainer<'_>], service: &mut Service) {
    let level = Level::Risk(Risk::AnonymousVolume);
    for (node, container) in containers {
        for name in
            container.volumes.iter().filter(|it| is_anonymous(it) && !service.storage.names.contains(it))
        {
            let message = format!(
                "the switch deletes the anonymous volume {} on {} (from a VOLUME of the image, or a mount without a \
                 source): back up its data before any update, and restore it in a named volume",
                format::short_id(name),
                node.hostname
            );
            service.findings.add(level, &message);
        }
    }
    // A switch does not change jobs in Swarm, which therefore keeps their tasks.
    let loses_exited_tasks = !is_job(&service.spec);
    if loses_exited_tasks {
        check_exited(plan, service);
    }
    let former = service.image_nodes.iter().filter(|_| loses_exited_tasks && service.running == 0);
    let nodes = service.nodes.iter().chain(former).filter_map(|id| plan.node(id));
    for node in nodes.filter(|node| node.id.is_some() && node.dockerd.is_none()) {
        let message = format!(
            "its tasks on {} may have anonymous volumes, which the switch deletes: start both daemons there",
            node.hostname
        );
        service.findings.add(level, &message);
    }
}

/// Reports the volumes that exited tasks have left. One may have the only data of a database that has crashed.
fn check_exited(plan: &Plan, service: &mut Service) {
    for node in &plan.nodes {
        let tasks = node.dockerd.iter().flat_map(|dockerd| &dockerd.exited_tasks);
        let names: Vec<&str> = tasks
            .filter(|task| task.service_id == service.swarm_id)
            .filter(|task| {
                task.volumes.iter().any(|it| is_anonymous(it) && !service.storage.names.contains(it))
            })
            .map(|task| task.name.as_str())
            .collect();
        if !names.is_empty() {
            let message = format!(
                "the switch deletes the anonymous volumes of its exited containers on {} ({}): save their files with \
                 'docker cp', and remove these containers",
                node.hostname,
                names.join(", ")
            );
            service.findings.add(Level::Risk(Risk::AnonymousVolume), &message);
        }
    }
}

/// Returns `true` if a name looks like those that dockerd generates.
pub(super) fn is_anonymous(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}
