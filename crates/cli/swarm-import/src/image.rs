//! The images of services that have no digest.
//!
//! Without a registry, Swarm uses the tag of each node. Drover resolves a tag among all nodes, and its deployments pin
//! it. The import therefore pins the image that Swarm uses, or reports why tasks may get another one.

use std::collections::BTreeSet;

use crate::edit;
use crate::service::{RunningContainer, push_new};
use crate::view::View;
use crate::{Cluster, Level, Plan, Risk, Service};

const FIELD: &str = "TaskTemplate.ContainerSpec.Image";
const REMEDY: &str = "give the right image a tag of its own, and update the service to it";

/// Pins the tag of a service if it stands for one image, and reports the other images with that tag.
pub(crate) fn convert(
    plan: &Plan,
    cluster: &Cluster,
    containers: &[RunningContainer<'_>],
    service: &mut Service,
) {
    service.is_pinned = service.image.contains('@');
    if service.is_pinned || service.is_skipped || service.id.is_some() {
        return;
    }
    let tag = image_reference::familiar(&service.image);
    let ids = find_in_swarm(plan, containers, &tag, service);
    let copy_of = |id: &str| {
        let mut copies = cluster.dockerds.values().flat_map(|dockerd| &dockerd.copied_images);
        let exact = cluster.dockerds.values().find_map(|dockerd| dockerd.copied_images.get(id));
        let wanted = content(plan, id);
        exact.or_else(|| copies.find(|(other, _)| content(plan, other) == wanted).map(|(_, copy)| copy))
    };
    if let [id] = ids[..]
        && can_pin(plan, cluster, &tag, service)
    {
        service.is_pinned = true;
        service
            .findings
            .add(Level::Changed, &format!("{FIELD}: {tag} is pinned to Docker's image {}", short_id(id)));
        if let Some(copy) = copy_of(id) {
            edit::Spec(&mut service.spec).set_image(format!("{tag}@{copy}"));
        }
    }
    let other = cluster.nodes.iter().find_map(|node| {
        let own = cluster.dockerds.get(node.object_view().id())?.drover_tags.get(&tag)?;
        let differs = !ids.is_empty() && ids.iter().all(|id| id != own && copy_of(id) != Some(own));
        differs.then(|| format!("{} on {}", short_id(own), node.object_view().description().hostname()))
    });
    let Some(other) = other else { return };
    let problem = format!("{FIELD}: Drover has another image as {tag} ({other})");
    if service.is_pinned {
        service.findings.add(Level::Warning, &format!("{problem}, which a deployment of that tag may start"));
    } else {
        service
            .findings
            .add(Level::Risk(Risk::AmbiguousImage), &format!("{problem}, which tasks may get: {REMEDY}"));
    }
}

/// Returns `true` if the only known image of a tag can be copied, suits all nodes, and no task may have another one.
fn can_pin(plan: &Plan, cluster: &Cluster, tag: &str, service: &Service) -> bool {
    let architecture = |node| serde_json::Value::object_view(node).description().platform_architecture();
    plan.nodes.iter().flat_map(|node| &node.dockerd).any(|dockerd| dockerd.tags.contains_key(tag))
        && plan.nodes.windows(2).all(|pair| pair[0].architecture == pair[1].architecture)
        && cluster.nodes.windows(2).all(|pair| architecture(&pair[0]) == architecture(&pair[1]))
        && service.nodes.iter().filter_map(|id| plan.node(id)).all(|node| node.dockerd.is_some())
}

/// Returns the ids of the images that tasks run or nodes have tagged. Several for one architecture are a risk.
fn find_in_swarm<'a>(
    plan: &'a Plan,
    containers: &[RunningContainer<'a>],
    tag: &str,
    service: &mut Service,
) -> Vec<&'a str> {
    let (mut ids, mut uses, mut architectures) = (Vec::new(), Vec::new(), Vec::new());
    let mut contents = BTreeSet::new();
    for node in &plan.nodes {
        let Some(dockerd) = &node.dockerd else { continue };
        let tasks = containers.iter().filter(|(host, _)| host.swarm_id == node.swarm_id);
        let tagged = dockerd.tags.get(tag).map(|id| (id, "is tagged"));
        for (id, verb) in tasks.map(|(_, task)| (&task.image_id, "runs")).chain(tagged) {
            // A multi-platform image has an id for each architecture.
            if !id.is_empty() && contents.insert((content(plan, id), &node.architecture)) {
                ids.push(id.as_str());
                push_new(&mut architectures, &node.architecture);
                uses.push(format!("{} {verb} on {}", short_id(id), node.hostname));
            }
        }
    }
    if ids.len() > architectures.len() {
        let message = format!(
            "{FIELD}: {tag} stands for several images ({}), so tasks may start with another one: {REMEDY}",
            uses.join(", ")
        );
        service.findings.add(Level::Risk(Risk::AmbiguousImage), &message);
    }
    ids
}

/// Returns what identifies the content of an image. In containerd's image store, each build has another id.
fn content<'a>(plan: &'a Plan, id: &'a str) -> &'a str {
    let mut dockerds = plan.nodes.iter().flat_map(|node| &node.dockerd);
    dockerds.find_map(|dockerd| dockerd.image_contents.get(id)).map_or(id, String::as_str)
}

fn short_id(id: &str) -> &str {
    format::short_id(id.trim_start_matches("sha256:"))
}
