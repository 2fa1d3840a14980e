//! What stops a revert unless the user accepts it; pure.

use engine_json::import::Dockerd;
use serde_json::Value;
use swarm_import::Node;
pub use swarm_import::Risk;
use swarm_import::view::View;

use super::placement::obstacle;
use crate::record::Record;
use crate::response::ClusterNode;
use crate::transfer::observation::Observation;

const REMEDIES: [(Risk, &str); 5] = [
    (Risk::AnonymousVolume, "save the files that you need, and add --accept-risk anonymous-volume"),
    (
        Risk::HostPath,
        "constrain it to that node in Swarm, or add --accept-risk host-path if the data is shared",
    ),
    (Risk::ChangedStorage, "copy the data that you need, and add --accept-risk changed-storage"),
    (Risk::Rerun, "remove it from both clusters, or add --accept-risk rerun"),
    (Risk::MissingImage, "pull or load it there, or add --accept-risk missing-image if Swarm can pull it"),
];

pub fn remedy(risk: Risk) -> String {
    let known = REMEDIES.iter().find(|(it, _)| *it == risk);
    known.map_or_else(|| format!("add {}", Risk::flag(&[risk])), |(_, text)| (*text).to_owned())
}

/// Finds the files that are deleted with the tasks of a service in Drover.
pub fn anonymous_volumes(service: &Value, nodes: &[Node]) -> Vec<(Risk, String)> {
    let (name, mut risks) = (service.object_view().spec().name(), Vec::new());
    for node in nodes {
        let mounts = node.dockerd.iter().flat_map(|dockerd| &dockerd.anonymous_mounts);
        for mount in mounts.filter(|mount| service.object_view().id() == mount.service_id) {
            let problem = format!("{name} loses its anonymous volume {} on {}", mount.volume, node.hostname);
            risks.push((Risk::AnonymousVolume, problem));
        }
    }
    risks
}

/// Finds the nodes that need the image of a spec in Swarm, and lack it.
///
/// These are the eligible nodes that ran the service. If none is left, any eligible node with the image will do.
pub fn missing_image(
    spec: &Value,
    record: &Record,
    nodes: &[Node],
    swarm_nodes: &[ClusterNode],
) -> Option<(Risk, String)> {
    let image = image(spec);
    let is_eligible =
        |node: &&Node| swarm_nodes.iter().any(|it| it.id == node.swarm_id && obstacle(spec, it).is_none());
    let lacks_image = |node: &&Node| node.dockerd.as_ref().is_some_and(|dockerd| !has_image(dockerd, image));
    let (former, others): (Vec<&Node>, Vec<&Node>) =
        nodes.iter().filter(is_eligible).partition(|node| record.nodes.contains(&node.swarm_id));
    let needed = if former.is_empty() && others.iter().all(lacks_image) { others } else { former };
    let hosts: Vec<&str> =
        needed.into_iter().filter(lacks_image).map(|node| node.hostname.as_str()).collect();
    let problem =
        format!("Docker lacks the image {image} of {} on {}", spec.spec_view().name(), hosts.join(", "));
    (record.running > 0 && !hosts.is_empty()).then_some((Risk::MissingImage, problem))
}

pub fn image(spec: &Value) -> &str {
    spec.spec_view().task_template().container_spec().image()
}

/// Returns the name of an image as dockerd lists it, without a digest.
pub fn tag(image: &str) -> String {
    image_reference::familiar(image.split_once('@').map_or(image, |(name, _)| name))
}

/// Returns `true` if the specs of a service resolve to different images on a node, by their digests or else their tags.
pub fn has_other_image_id(service: &Observation<'_>, nodes: &[Node]) -> bool {
    let dockerds = || nodes.iter().flat_map(|node| &node.dockerd);
    dockerds().any(|dockerd| {
        let ids = [(&service.swarm, &dockerd.tags), (&service.drover, &dockerd.drover_tags)].map(
            |(state, tags)| {
                let image = image(state.spec());
                let id = match image.split_once('@') {
                    Some((_, digest)) => digest,
                    None => tags.get(&tag(image))?,
                };
                let copy = [dockerd].into_iter().chain(dockerds()).find_map(|it| it.copied_images.get(id));
                Some(copy.map_or(id, String::as_str))
            },
        );
        matches!(ids, [Some(old), Some(new)] if old != new)
    })
}

fn has_image(dockerd: &Dockerd, image: &str) -> bool {
    let digest = image.split_once('@').map_or(image, |(_, digest)| digest);
    dockerd.digests.iter().any(|known| known == digest)
        || digest == image && dockerd.tags.contains_key(&tag(image))
}
