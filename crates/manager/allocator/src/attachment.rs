//! The networks that a service and its tasks are attached to.

use std::sync::Arc;

use model::{EndpointSpec, Network, NetworkId, PredefinedNetwork, TaskSpec};
use store::View;

use crate::error::WaitReason;
use crate::network::UnallocatedNetworks;

/// Returns the overlay networks on which a task of this spec needs an address: the ingress network if it
/// has routes or publishes ports there, and those in its spec. Other drivers, including the predefined networks of each
/// node, allocate addresses on the node.
pub(crate) fn networks(
    view: &View,
    task: &TaskSpec,
    endpoint: &EndpointSpec,
) -> Result<Vec<Arc<Network>>, WaitReason> {
    let mut networks: Vec<Arc<Network>> = Vec::new();
    if endpoint.needs_ingress_network() {
        let ingress = view.ingress_network();
        networks.push(Arc::clone(ingress.ok_or(WaitReason::NoIngressNetwork)?));
    }
    for attachment in
        task.networks.iter().filter(|attachment| PredefinedNetwork::find(&attachment.target).is_none())
    {
        let network = by_id_or_name(view, &attachment.target)
            .ok_or_else(|| WaitReason::NoSuchNetwork(attachment.target.clone()))?;
        if network.spec.is_overlay() && networks.iter().all(|other| other.id != network.id) {
            networks.push(Arc::clone(network));
        }
    }
    Ok(networks)
}

/// Returns an error if one of the networks has no subnet yet.
pub(crate) fn check_ready(
    networks: &[Arc<Network>],
    unallocated: &UnallocatedNetworks,
) -> Result<(), WaitReason> {
    match networks.iter().find_map(|network| Some((network, unallocated.get(&network.id)?))) {
        Some((network, reason)) => {
            Err(WaitReason::UnallocatedNetwork { network: network.spec.name.clone(), reason: reason.clone() })
        }
        None => Ok(()),
    }
}

fn by_id_or_name<'a>(view: &'a View, target: &str) -> Option<&'a Arc<Network>> {
    let by_id = target.parse().ok().and_then(|id: NetworkId| view.network(id));
    by_id.or_else(|| view.network_by_name(target))
}
