//! Attaches containers to local networks, and detaches them.

use crate::controller::NetworkController;
use crate::ipv6::pool::Ipv6Pool;
use crate::local::link::{ContainerNamespace, LinkNamespace};
use crate::local::overlay::overlay_interface;
use crate::local::record::LocalRecord;
use crate::namespace::{self, NamespaceHandle};
use crate::{
    Error, LocalAttachment, LocalAttachmentStatus, LocalEndpoint, LocalInterface, LocalNetwork, bridge,
    mac_of,
};

impl NetworkController {
    /// Attaches a container to exactly the desired networks and publishes its ports; after an error, its
    /// attachments are as before.
    pub(crate) fn attach_local(
        &self,
        id: &str,
        desired: &LocalAttachment,
    ) -> Result<LocalAttachmentStatus, Error> {
        let path = namespace::path(&self.paths.namespaces, id)?;
        let namespace =
            NamespaceHandle::open(&path)?.ok_or_else(|| Error::NotAttached { container: id.to_owned() })?;
        let _changing = self.locals.lock_shared();
        let previous = {
            let mut state = self.locals.state();
            if !state.busy.insert(id.to_owned()) {
                return Err(Error::Busy { container: id.to_owned() });
            }
            state.containers.get(id).map(|local_container| local_container.record.clone()).unwrap_or_default()
        };
        let result = ContainerNamespace::open(id, namespace, &self.namespace)
            .and_then(|container| self.change_attachment(id, &container, &previous, desired));
        if let Ok(attachment) = &result {
            self.update_joined_overlays(id, attachment);
        }
        self.locals.state().busy.remove(id);
        result
    }

    fn change_attachment(
        &self,
        id: &str,
        container: &ContainerNamespace<'_>,
        previous: &LocalRecord,
        desired: &LocalAttachment,
    ) -> Result<LocalAttachmentStatus, Error> {
        let is_desired = |interface: &LocalInterface| {
            desired.endpoints.iter().any(|endpoint| endpoint.is_satisfied_by(interface))
        };
        let (kept, unwanted): (Vec<_>, Vec<_>) =
            previous.attachment.interfaces.iter().cloned().partition(is_desired);
        let is_missing =
            |endpoint: &&LocalEndpoint| !kept.iter().any(|interface| endpoint.is_satisfied_by(interface));
        let missing: Vec<&LocalEndpoint> = desired.endpoints.iter().filter(is_missing).collect();
        let names = container.interface_names(&missing)?;
        let mut created = Vec::new();
        let planned = missing.iter().zip(names).try_for_each(|(endpoint, name)| {
            self.allocate_endpoint(endpoint, name).map(|endpoint| created.push(endpoint))
        });
        let attachment = LocalAttachmentStatus {
            interfaces: kept.into_iter().chain(created.iter().cloned()).collect(),
            default_route_network: desired.default_route_network.clone(),
            host_ports: Vec::new(),
        };
        let result = planned
            .and_then(|()| self.add_endpoints(id, container, previous, attachment, &created, desired))
            .inspect_err(|_| {
                let _ = container.remove_interfaces(created.iter().map(|interface| interface.name.as_str()));
                created.iter().for_each(|interface| self.release_address(interface));
            })?;
        // Unwanted interfaces are removed last, so that an earlier error has changed nothing.
        let removal = container.remove_interfaces(unwanted.iter().map(|interface| interface.name.as_str()));
        unwanted.iter().for_each(|interface| self.release_address(interface));
        removal.map(|()| result)
    }

    /// Allocates the address of an endpoint.
    fn allocate_endpoint(&self, endpoint: &LocalEndpoint, name: String) -> Result<LocalInterface, Error> {
        let LocalEndpoint { network, address, ipv6, mac, name: _, options } = endpoint;
        if let Some(overlay) = self.find_overlay(network) {
            return overlay_interface(&overlay, endpoint, name);
        }
        let result = self.with_pool(network, |pool| match address {
            Some(address) => pool.take_exactly(*address).map(|()| *address),
            None => pool.allocate(),
        });
        let address = result.ok_or_else(|| Error::UnknownLocalNetwork { network: network.clone() })??;
        let allocated = self.locals.state().allocate_ipv6(network, *ipv6);
        let ipv6 = allocated.inspect_err(|_| {
            self.with_pool(network, |pool| pool.release(address));
        })?;
        let state = self.locals.state();
        let LocalNetwork { id, subnet, gateway, .. } = state.network(network)?;
        Ok(LocalInterface {
            network: id.clone(),
            name,
            address,
            prefix: subnet.prefix(),
            gateway: *gateway,
            ipv6,
            mac: mac.unwrap_or(mac_of(address)),
            options: options.clone(),
        })
    }

    fn release_address(&self, interface: &LocalInterface) {
        self.with_pool(&interface.network, |pool| pool.release(interface.address));
        self.locals.with_ipv6_pool(interface, Ipv6Pool::release);
    }

    /// Creates the new interfaces, sets the default route, and publishes the ports.
    fn add_endpoints(
        &self,
        id: &str,
        container: &ContainerNamespace<'_>,
        previous: &LocalRecord,
        mut attachment: LocalAttachmentStatus,
        created: &[LocalInterface],
        desired: &LocalAttachment,
    ) -> Result<LocalAttachmentStatus, Error> {
        let outside = LinkNamespace {
            socket: &self.socket,
            mtu: self.bridge_mtu,
            is_bridge_netfilter_on: bridge::is_bridge_netfilter_on(),
            names: &self.interface_names,
        };
        for interface in created {
            if let Some(overlay) = self.find_overlay(&interface.network) {
                self.add_overlay_interface(container, &overlay, interface)?;
                continue;
            }
            let network = self.locals.state().network(&interface.network)?.clone();
            container.add_interface(&outside, &network, interface)?;
        }
        let (before, after) =
            (previous.attachment.default_interface().cloned(), attachment.default_interface().cloned());
        if before != after {
            container.set_default_route(before.as_ref(), after.as_ref())?;
        }
        let ipv6_before = previous.attachment.ipv6_default_interface();
        let has_new_ipv6_route = ipv6_before != attachment.ipv6_default_interface();
        let result = container
            .set_ipv6_default_route(attachment.ipv6_default_interface().filter(|_| has_new_ipv6_route))
            .and_then(|()| self.publish(id, previous, &mut attachment, &desired.host_ports));
        if result.is_err() && before != after {
            let _ = container.set_default_route(after.as_ref(), before.as_ref());
        }
        if result.is_err() && has_new_ipv6_route {
            let _ = container.set_ipv6_default_route(ipv6_before);
        }
        result.map(|()| attachment)
    }

    /// Releases everything that a container has on local networks; its interfaces are removed with its
    /// namespace.
    pub(crate) fn detach_local(&self, id: &str) -> Result<(), Error> {
        namespace::path(&self.paths.locals, id)?;
        let _changing = self.locals.lock_shared();
        let forgotten = crate::record::AttachmentRecord::remove(&self.paths.locals.join(id));
        let (local_container, withdrawn) = {
            let mut state = self.locals.state();
            let Some(local_container) = state.containers.remove(id) else { return forgotten };
            let previous = local_container.published();
            let withdrawn = self.locals.table.unpublish(&previous).map_err(Error::from);
            (local_container, withdrawn.and(self.apply_ipv6_rules(&state)))
        };
        self.conntrack.update_udp_entries(local_container.published(), Vec::new());
        local_container
            .record
            .attachment
            .interfaces
            .iter()
            .for_each(|interface| self.release_address(interface));
        forgotten.and(withdrawn)
    }
}
