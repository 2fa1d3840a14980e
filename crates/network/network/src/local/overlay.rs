//! Overlays that containers join and leave while running.
//!
//! Such a container is attached to an overlay like to a local network. The list of overlays in its
//! `ContainerResources` is the same as for containers created with their overlays, and determines the virtual
//! IPs in its namespace.

use std::net::Ipv4Addr;
use std::sync::Arc;

use crate::controller::{ContainerEntry, NetworkController};
use crate::local::link::{ContainerNamespace, LinkNamespace};
use crate::overlay::{BRIDGE, OverlayNamespace};
use crate::{Error, LocalAttachmentStatus, LocalDriver, LocalEndpoint, LocalInterface, LocalNetwork, mac_of};

/// Returns the desired interface of a container on an overlay.
pub(crate) fn overlay_interface(
    overlay: &OverlayNamespace,
    endpoint: &LocalEndpoint,
    name: String,
) -> Result<LocalInterface, Error> {
    let LocalEndpoint { network, address, ipv6: _, mac, name: _, options } = endpoint;
    let subnets = overlay.attach_settings()?.subnets();
    let subnet = subnets.into_iter().find(|subnet| address.is_some_and(|address| subnet.contains(address)));
    let (address, subnet) = address.zip(subnet).ok_or_else(|| Error::BadOverlay {
        network: network.clone(),
        reason: "a container needs an address of its subnet".to_owned(),
    })?;
    Ok(LocalInterface {
        network: network.clone(),
        name,
        address,
        prefix: subnet.prefix(),
        gateway: Ipv4Addr::UNSPECIFIED,
        ipv6: None,
        mac: mac.unwrap_or(mac_of(address)),
        options: options.clone(),
    })
}

impl NetworkController {
    /// Creates a container's interface on an overlay, and waits until it passes frames.
    pub(crate) fn add_overlay_interface(
        &self,
        container: &ContainerNamespace<'_>,
        overlay: &OverlayNamespace,
        interface: &LocalInterface,
    ) -> Result<(), Error> {
        let settings = overlay.attach_settings()?;
        let outside = LinkNamespace {
            socket: overlay.socket(),
            mtu: settings.mtu,
            is_bridge_netfilter_on: false,
            names: &self.interface_names,
        };
        // Inside its namespace, an overlay is a bridge like that of a local network.
        let driver = LocalDriver::Bridge {
            link: BRIDGE.to_owned(),
            is_isolated: settings.is_isolated,
            is_masqueraded: false,
        };
        let network = LocalNetwork {
            id: interface.network.clone(),
            driver,
            subnet: settings.subnet,
            gateway: interface.gateway,
            range: settings.subnet,
            reserved: Vec::new(),
            ipv6: None,
            mtu: None,
            is_internal: true,
        };
        container.add_interface(&outside, &network, interface)?;
        container.add_routes(&interface.name, &settings.routes_of(interface.address))
    }

    /// Updates the virtual IPs in a container after it joined or left overlays, and removes overlays that are
    /// no longer used.
    pub(crate) fn update_joined_overlays(&self, id: &str, attachment: &LocalAttachmentStatus) {
        let previous = self.set_overlays(id, attachment);
        let is_on_any = attachment.interfaces.iter().any(|one| self.find_overlay(&one.network).is_some());
        if previous.is_empty() && !is_on_any {
            return;
        }
        let mut result = self.update_virtual_ips(id);
        let is_left_over = previous.iter().any(|overlay| overlay.is_unused());
        drop(previous);
        if is_left_over {
            result = result.and(self.remove_unused_overlays());
        }
        if let Err(error) = result {
            // The next check finds and repairs it.
            tracing::warn!(container = id, %error, "cannot update a container's virtual IPs; the next check retries");
        }
    }

    /// Records the overlays of a container and returns the former ones.
    pub(crate) fn set_overlays(
        &self,
        id: &str,
        attachment: &LocalAttachmentStatus,
    ) -> Vec<Arc<OverlayNamespace>> {
        let mut state = self.state();
        let networks = attachment.interfaces.iter().map(|interface| &interface.network);
        let overlays: Vec<_> = networks.filter_map(|network| state.overlays.get(network).cloned()).collect();
        let Some(ContainerEntry::Attached(resources)) = state.containers.get_mut(id) else {
            return Vec::new();
        };
        overlays.iter().for_each(|overlay| overlay.add_container());
        let previous = std::mem::replace(&mut resources.overlays, overlays);
        previous.iter().for_each(|overlay| overlay.remove_container());
        previous
    }
}
