//! Tags that do not identify the image of a service.
//!
//! Without a registry, Swarm uses the tag of each node. Drover resolves a tag among all nodes.

use crate::service::{RunningContainer, push_new};
use crate::{Level, Plan, Risk, Service};

/// Reports a risk if the tasks of a service without a digest, and the tags of the nodes, do not all have one image.
pub(crate) fn check(plan: &Plan, containers: &[RunningContainer<'_>], service: &mut Service) {
    if service.image.contains('@') {
        return;
    }
    let tag = familiar_tag(&service.image);
    let (mut ids, mut uses, mut architectures) = (Vec::new(), Vec::new(), Vec::new());
    for node in &plan.nodes {
        let Some(dockerd) = &node.dockerd else { continue };
        let tasks = containers.iter().filter(|(host, _)| host.swarm_id == node.swarm_id);
        let tagged = dockerd.tags.get(&tag).map(|id| (id, "is tagged"));
        for (id, verb) in tasks.map(|(_, task)| (&task.image_id, "runs")).chain(tagged) {
            // A multi-platform image has an id for each architecture.
            if !id.is_empty() && !ids.contains(&(id, &node.architecture)) {
                ids.push((id, &node.architecture));
                push_new(&mut architectures, &node.architecture);
                let id = format::short_id(id.trim_start_matches("sha256:"));
                uses.push(format!("{id} {verb} on {}", node.hostname));
            }
        }
    }
    if ids.len() > architectures.len() {
        let message = format!(
            "TaskTemplate.ContainerSpec.Image: {tag} stands for several images ({}), so tasks may start with another \
             one: give the right image a tag of its own, and update the service to it",
            uses.join(", ")
        );
        service.findings.add(Level::Risk(Risk::AmbiguousImage), &message);
    }
}

/// Returns a name as dockerd lists it.
fn familiar_tag(image: &str) -> String {
    let name = image.strip_prefix("docker.io/").or(image.strip_prefix("index.docker.io/")).unwrap_or(image);
    let name = name.strip_prefix("library/").filter(|rest| !rest.contains('/')).unwrap_or(name);
    let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag { name.into() } else { format!("{name}:latest") }
}
