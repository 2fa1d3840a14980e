//! The networks that the role `deploy` may create and join.

use model::{GrantKind, Network, NetworkAttachment, NetworkSpec, PredefinedNetwork};
use store::View;

use crate::scope::{Scope, stack_of};
use crate::{Denied, grants, refuse};

/// Checks a new network.
pub(crate) fn check_new(scope: Scope<'_>, spec: &NetworkSpec) -> Result<(), Denied> {
    let NetworkSpec {
        name,
        labels,
        driver: _,
        driver_opts,
        // Only administrators attach standalone containers.
        attachable: _,
        internal: _,
        // It is checked with the owner.
        ingress: _,
        // The addresses exist only in the namespaces of the network's containers.
        ipam: _,
        // Overlays cannot have it.
        config_from: _,
    } = spec;
    if !spec.is_overlay() {
        return refuse("creates a network of the host: use the driver overlay");
    }
    let allowed = [NetworkSpec::MTU_OPTION, NetworkSpec::VNI_OPTION, NetworkSpec::ENCRYPTED_OPTION];
    match driver_opts.keys().find(|option| !allowed.contains(&option.as_str())) {
        Some(option) => refuse(format!("has the unknown network option {option}")),
        None => scope.check_name("network", name, labels),
    }
}

/// Refuses the networks that lead to a node or its LAN, unless an administrator has created one for a stack.
pub(crate) fn check_not_host(scope: Scope<'_>, attachment: &NetworkAttachment) -> Result<(), Denied> {
    if let Some(network) = find(scope.view, &attachment.target)
        && !network.spec.is_overlay()
        && stack_of(&network.spec.labels).is_none()
    {
        let name = &network.spec.name;
        return grants::apply(
            scope,
            GrantKind::Network,
            name,
            refuse(format!("uses the network {name}, which is no overlay")),
        );
    }
    match PredefinedNetwork::find(&attachment.target) {
        Some(PredefinedNetwork::Host) => refuse("uses the network of the host"),
        Some(PredefinedNetwork::Bridge) | None => Ok(()),
    }
}

/// Refuses the networks of other stacks.
pub(crate) fn check_attachment(scope: Scope<'_>, attachment: &NetworkAttachment) -> Result<(), Denied> {
    // Options concern the container's own interface, and aliases are checked with the service's name.
    let NetworkAttachment { target, aliases: _, driver_opts: _ } = attachment;
    match (PredefinedNetwork::find(target), find(scope.view, target)) {
        (Some(_), _) => check_not_host(scope, attachment),
        (None, Some(network)) => grants::apply(
            scope,
            GrantKind::Network,
            &network.spec.name,
            scope.check_shared(&network.spec.labels),
        ),
        (None, None) => refuse(format!("uses the unknown network {target}")),
    }
}

/// Returns the network of a stored attachment, which has its id.
pub(crate) fn find<'a>(view: &'a View, target: &str) -> Option<&'a Network> {
    view.network(target.parse().ok()?).map(|network| &**network)
}
