//! Warnings about supported keys whose value has no effect.

use super::mount::{SHARED_MEMORY, has_shared_memory};
use crate::location::Diagnostics;
use crate::stack::Service;
use crate::yaml::Node;

/// Records the warnings for a converted service.
pub(super) fn warn(service: &Service, node: &Node, diagnostics: &mut Diagnostics) {
    let mut aliases = service.spec.task_template.networks.iter().flat_map(|network| &network.aliases);
    if let Some(name) = node.get("container_name")
        && !aliases.any(|alias| name.as_text() == Some(alias))
    {
        diagnostics.warn(name.problem(
"`container_name` has no effect: it resolves only on overlay networks, and must be a host name that is not \
             the name of another service"));
    }
    if let Some(entrypoint) = node.get("entrypoint")
        && entrypoint.items().is_empty()
        && node.items_of("command").is_empty()
    {
        diagnostics
            .warn(entrypoint.problem("an empty `entrypoint` has no effect without a `command`: add one"));
    }
    if let Some(size) = node.get("shm_size").filter(|_| has_shared_memory(node)) {
        diagnostics
            .warn(size.problem(format!("`shm_size` has no effect: the service mounts {SHARED_MEMORY}")));
    }
}
