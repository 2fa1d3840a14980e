//! Anonymous volumes, which Swarm deletes with their tasks.

use crate::service::RunningContainer;
use crate::{Level, Plan, Risk, Service};

/// Reports the anonymous volumes of the running tasks. Only dockerd knows those from a `VOLUME` of the image.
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
    let nodes = service.nodes.iter().filter_map(|id| plan.node(id));
    for node in nodes.filter(|node| node.id.is_some() && node.dockerd.is_none()) {
        let message = format!(
            "its tasks on {} may have anonymous volumes, which the switch deletes: start both daemons there",
            node.hostname
        );
        service.findings.add(level, &message);
    }
}

/// Returns `true` if a name looks like those that dockerd generates.
pub(super) fn is_anonymous(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}
