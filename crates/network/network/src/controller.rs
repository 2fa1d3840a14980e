//! The networks of one host: attaching and detaching containers, and applying overlays.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use netlink::{Batch, Socket, link};
use packet_filter::{Conntrack, Endpoint, PublishedPort, Table, TransparentProxyTable};

use crate::bridge::{self, PerBridge};
use crate::container::{self, NamespaceBuilder};
use crate::container_filter::ContainerFilter;
use crate::data_path::DataPathFilter;
use crate::firewall::HostFirewall;
use crate::host_port::Reservation;
use crate::ipv6_proxy::{Ipv6Proxy, ProxyGuard};
use crate::local::networks::Locals;
use crate::namespace::{self, NamespaceHandle};
use crate::overlay::OverlayNamespace;
use crate::plan::{Underlay, check};
use crate::pool::AddressPool;
use crate::proxy_redirect::ProxyRedirects;
use crate::reconcile::Reconciler;
use crate::record::AttachmentRecord;
use crate::unreadable::Unreadable;
use crate::{
    Attachment, AttachmentStatus, Bridge, BridgeInterface, EndpointDelta, Error, HostPort, Ipv4Net,
    Ipv6Subnet, Overlay, Settings, Transport, Uplink, mac_of, underlay,
};

/// The owner of all networks of one host. Most methods block, and must be called on a thread in the host's network
/// namespace.
#[derive(Debug)]
pub(crate) struct NetworkController {
    pub(crate) paths: HostPaths,
    pub(crate) namespace: NamespaceHandle,
    pub(crate) socket: Arc<Socket>,
    pub(crate) table: Arc<Table>,
    pub(crate) transparent_proxy: TransparentProxyTable,
    pub(crate) firewall: HostFirewall,
    pub(crate) data_path: DataPathFilter,
    /// No other lock is taken while it is held.
    pub(crate) tunnel: Mutex<crate::tunnel::Tunnel>,
    pub(crate) conntrack: Conntrack,
    /// The interface indices of the bridges.
    pub(crate) bridges: PerBridge<AtomicU32>,
    pub(crate) bridge_mtu: u32,
    /// The IPv6 subnet of the default bridge.
    pub(crate) default_ipv6: Option<Ipv6Subnet>,
    pub(crate) settings: Settings,
    /// The networks that the host itself reaches, as last listed.
    pub(crate) host_networks: Mutex<Arc<[Ipv4Net]>>,
    pub(crate) interface_names: AtomicU32,
    pub(crate) ipv6_proxy: Ipv6Proxy,
    pub(crate) redirects: ProxyRedirects,
    pub(crate) locals: Arc<Locals>,
    /// Held while overlays are created or removed, so that no two calls create the same one.
    pub(crate) overlay_lock: Mutex<()>,
    pub(crate) state: Mutex<State>,
    /// The caller's log index of the configuration applied last.
    pub(crate) log_index: AtomicU64,
    /// Locked after `overlay_lock` and before all other locks.
    pub(crate) reconciler: Mutex<Reconciler>,
}

#[derive(Debug)]
pub(crate) struct HostPaths {
    pub(crate) namespaces: PathBuf,
    pub(crate) overlays: PathBuf,
    pub(crate) records: PathBuf,
    pub(crate) locals: PathBuf,
    /// The record of the filter of the data path port.
    pub(crate) data_path: PathBuf,
    /// A file that exists while the containers on [`Bridge::Isolated`] are confined.
    pub(crate) confined: PathBuf,
    /// A file that exists if forwarding was off before the first container was attached.
    pub(crate) forwarding_was_off: PathBuf,
    /// A file that exists if IPv6 forwarding was off before the first network needed it.
    pub(crate) ipv6_forwarding_was_off: PathBuf,
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) pools: PerBridge<AddressPool>,
    /// `None` while the node is not in a cluster.
    pub(crate) underlay: Option<Underlay>,
    /// What carries the overlays, as last applied: the underlay or the tunnel, with the MTU of the cluster's paths.
    pub(crate) carrier: Option<Underlay>,
    /// The limits of the probed paths, by the address of the other node inside the overlay.
    pub(crate) path_limits: BTreeMap<Ipv4Addr, crate::path_mtu::PathLimit>,
    pub(crate) overlays: BTreeMap<String, Arc<OverlayNamespace>>,
    pub(crate) containers: BTreeMap<String, ContainerEntry>,
}

#[derive(Debug)]
pub(crate) enum ContainerEntry {
    /// A call is creating or removing the container's networks.
    Busy,
    Attached(Box<ContainerResources>),
    /// An earlier process made it, and its record cannot be read.
    Unreadable(Box<Unreadable>),
}

/// The resources of one container.
#[derive(Debug)]
pub(crate) struct ContainerResources {
    pub(crate) record: AttachmentRecord,
    /// Held only to be dropped with the container.
    pub(crate) _reservations: Vec<Reservation>,
    pub(crate) _ipv6_proxies: Vec<ProxyGuard>,
    pub(crate) overlays: Vec<Arc<OverlayNamespace>>,
    pub(crate) filter: Arc<ContainerFilter>,
}

impl ContainerResources {
    fn published(&self) -> Vec<PublishedPort> {
        self.record.host_ports.iter().filter_map(|(_, assigned)| assigned.published()).collect()
    }
}

impl NetworkController {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        // The state is valid after a panic: each change is a single operation.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn namespace(&self) -> &NamespaceHandle {
        &self.namespace
    }

    pub(crate) fn find_overlay(&self, id: &str) -> Option<Arc<OverlayNamespace>> {
        self.state().overlays.get(id).cloned()
    }

    pub(crate) fn attached(&self) -> BTreeMap<String, AttachmentStatus> {
        let state = self.state();
        let attached = state.containers.iter().filter_map(|(id, slot)| match slot {
            ContainerEntry::Attached(resources) => {
                Some((id.clone(), self.describe(&state.pools, id, &resources.record)))
            }
            ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
        });
        attached.collect()
    }

    pub(crate) fn attachment(&self, id: &str) -> Option<AttachmentStatus> {
        let state = self.state();
        match state.containers.get(id)? {
            ContainerEntry::Attached(resources) => Some(self.describe(&state.pools, id, &resources.record)),
            ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
        }
    }

    /// Returns the path of a container's namespace, whether it exists or not.
    pub(crate) fn namespace_of(&self, id: &str) -> Result<PathBuf, Error> {
        namespace::path(&self.paths.namespaces, id)
    }

    /// Returns the host's address on one of its own bridges.
    pub(crate) fn bridge_address(&self, bridge: Bridge) -> Ipv4Net {
        let state = self.state();
        let pool = state.pools.of(bridge);
        Ipv4Net::new(pool.gateway(), pool.subnet().prefix()).expect("the length is that of a subnet")
    }

    fn describe(
        &self,
        pools: &PerBridge<AddressPool>,
        id: &str,
        record: &AttachmentRecord,
    ) -> AttachmentStatus {
        let Uplink { bridge, mac } = record.uplink;
        let pool = pools.of(bridge);
        let interface = record.bridge_address.map(|address| BridgeInterface {
            bridge,
            name: format!("eth{}", record.overlays.len()),
            address,
            prefix: pool.subnet().prefix(),
            gateway: pool.gateway(),
            mac: mac.unwrap_or(mac_of(address)),
        });
        AttachmentStatus {
            namespace: self.paths.namespaces.join(id),
            bridge_address: record.bridge_address,
            interface,
            overlays: record.overlays.clone(),
            resolver: record.resolver.clone(),
            host_ports: record.host_ports.iter().map(|(_, assigned)| *assigned).collect(),
        }
    }

    pub(crate) fn attach(
        &self,
        id: &str,
        attachment: &Attachment,
        uplink: Uplink,
    ) -> Result<AttachmentStatus, Error> {
        let path = namespace::path(&self.paths.namespaces, id)?;
        // An unchanged container does not become busy, during which it would miss changes of virtual IPs.
        let state = self.state();
        if let Some(ContainerEntry::Attached(previous)) = state.containers.get(id)
            && previous.record.answers(attachment, uplink)
        {
            return Ok(self.describe(&state.pools, id, &previous.record));
        }
        drop(state);
        if let Some(previous) = self.mark_busy(id)? {
            self.release_container(id, *previous).inspect_err(|_| self.end_busy(id, None))?;
        }
        match self.build(id, &path, attachment, uplink) {
            Ok(resources) => {
                let attached = self.describe(&self.state().pools, id, &resources.record);
                self.end_busy(id, Some(Box::new(resources)));
                // The container is registered by now, so later changes of its overlays reach it.
                self.update_virtual_ips(id).and_then(|()| self.update_return_paths(Some(id))).inspect_err(
                    |_| {
                        let _ = self.detach(id);
                    },
                )?;
                Ok(attached)
            }
            Err(error) => {
                self.end_busy(id, None);
                Err(error)
            }
        }
    }

    pub(crate) fn detach(&self, id: &str) -> Result<(), Error> {
        namespace::path(&self.paths.namespaces, id)?;
        let previous = self.mark_busy(id)?;
        let result = previous.map_or(Ok(()), |previous| self.release_container(id, *previous));
        self.end_busy(id, None);
        result
    }

    /// Marks a container as busy and returns its resources.
    fn mark_busy(&self, id: &str) -> Result<Option<Box<ContainerResources>>, Error> {
        let previous = self.state().containers.insert(id.to_owned(), ContainerEntry::Busy);
        match previous {
            None => Ok(None),
            Some(ContainerEntry::Attached(previous)) => Ok(Some(previous)),
            Some(ContainerEntry::Unreadable(previous)) => {
                let removed = self.remove_kernel_side(id, previous.published());
                removed.map(|()| None).inspect_err(|_| self.end_busy(id, None))
            }
            Some(ContainerEntry::Busy) => Err(Error::Busy { container: id.to_owned() }),
        }
    }

    /// Ends the busy state of a container.
    fn end_busy(&self, id: &str, resources: Option<Box<ContainerResources>>) {
        let mut state = self.state();
        match resources {
            Some(resources) => state.containers.insert(id.to_owned(), ContainerEntry::Attached(resources)),
            None => state.containers.remove(id),
        };
    }

    fn build(
        &self,
        id: &str,
        path: &Path,
        attachment: &Attachment,
        uplink: Uplink,
    ) -> Result<ContainerResources, Error> {
        let mut reservations = Vec::new();
        let mut host_ports: Vec<(HostPort, HostPort)> = Vec::new();
        for requested in &attachment.host_ports {
            let (reservation, assigned) = Reservation::reserve(requested)?;
            reservations.push(reservation);
            host_ports.push((*requested, assigned));
        }
        let needs_bridge = attachment.egress || !attachment.host_ports.is_empty();
        let bridge = needs_bridge.then_some(uplink.bridge);
        let (bridge_address, overlays) = self.allocate_endpoints(attachment, bridge)?;
        let overlay_addresses = attachment.overlays.clone();
        let record = AttachmentRecord {
            uplink,
            bridge_address,
            overlays: overlay_addresses,
            host_ports,
            resolver: None,
        };
        let ipv6_proxies = self.start_ipv6_proxies(bridge_address, &mut reservations);
        let inside = Arc::new(ContainerFilter::fresh(path.to_owned()));
        let resources = ContainerResources {
            record,
            _reservations: reservations,
            _ipv6_proxies: ipv6_proxies,
            overlays,
            filter: inside,
        };
        match self.build_kernel_side(id, path, &resources) {
            Ok(()) => Ok(resources),
            Err(error) => {
                let _ = self.release_container(id, resources);
                Err(error)
            }
        }
    }

    /// Starts the IPv6 proxy for the ports that are also bound on IPv6.
    pub(crate) fn start_ipv6_proxies(
        &self,
        address: Option<Ipv4Addr>,
        reservations: &mut [Reservation],
    ) -> Vec<ProxyGuard> {
        let Some(address) = address else { return Vec::new() };
        let serve = |reservation: &mut Reservation| {
            let end = Endpoint::new(address, reservation.target);
            let proxy = self.ipv6_proxy.serve(&self.namespace, reservation.ipv6_listener.take()?, end);
            // The port still works over IPv4.
            proxy.inspect_err(|error| tracing::warn!(%error, "a port does not answer over IPv6")).ok()
        };
        reservations.iter_mut().filter_map(serve).collect()
    }

    /// Allocates an address on a bridge and registers the container with its overlays.
    fn allocate_endpoints(
        &self,
        attachment: &Attachment,
        bridge: Option<Bridge>,
    ) -> Result<(Option<Ipv4Addr>, Vec<Arc<OverlayNamespace>>), Error> {
        let mut state = self.state();
        let find = |id: &String| {
            let found = state.overlays.get(id).cloned();
            found.ok_or_else(|| Error::UnknownOverlay { network: id.clone() })
        };
        let overlays: Vec<_> = attachment
            .overlays
            .iter()
            .map(|overlay_address| find(&overlay_address.network_id))
            .collect::<Result<_, _>>()?;
        let address = bridge.map(|bridge| state.pools.of_mut(bridge).allocate()).transpose()?;
        overlays.iter().for_each(|overlay| overlay.add_container());
        Ok((address, overlays))
    }

    fn build_kernel_side(&self, id: &str, path: &Path, resources: &ContainerResources) -> Result<(), Error> {
        self.ensure_confinement()?;
        let record = &resources.record;
        let build = self.build_of(id, path, record, &resources.overlays, bridge::is_bridge_netfilter_on());
        build.create()?;
        let redirects = port_targets(record);
        self.table.publish(&redirects)?;
        self.conntrack.update_udp_entries(Vec::new(), redirects);
        record.write(&self.paths.records.join(id))
    }

    /// Returns the desired state of a container's namespace. `is_filtered` must be determined in the host's
    /// namespace.
    pub(crate) fn build_of<'a>(
        &'a self,
        id: &'a str,
        path: &'a Path,
        record: &AttachmentRecord,
        overlays: &[Arc<OverlayNamespace>],
        is_filtered: bool,
    ) -> NamespaceBuilder<'a> {
        let bridge = record.uplink.bridge;
        let (gateway, prefix) = {
            let state = self.state();
            let pool = state.pools.of(bridge);
            (pool.gateway(), pool.subnet().prefix())
        };
        let host = container::HostSide {
            socket: &self.socket,
            uplink: record.uplink,
            bridge: self.bridges.of(bridge).load(Ordering::Relaxed),
            mtu: self.bridge_mtu,
            gateway,
            prefix,
            is_isolated: self.settings.isolates(bridge) && !is_filtered,
            names: &self.interface_names,
        };
        let overlays = overlays.iter().cloned().zip(record.overlays.iter().cloned()).collect();
        NamespaceBuilder {
            id,
            path,
            host,
            overlays,
            bridge_address: record.bridge_address,
            joined: Vec::new(),
        }
    }

    /// Removes the published ports, the namespace and the record of a container, even if some steps fail.
    fn remove_kernel_side(&self, id: &str, published: Vec<PublishedPort>) -> Result<(), Error> {
        let withdrawn = self.table.unpublish(&published).map_err(Error::from);
        self.conntrack.update_udp_entries(published, Vec::new());
        let released = container::remove(&self.paths.namespaces.join(id));
        let forgotten = AttachmentRecord::remove(&self.paths.records.join(id));
        withdrawn.and(released).and(forgotten)
    }

    /// Releases all resources of a container, even if some steps fail.
    fn release_container(&self, id: &str, resources: ContainerResources) -> Result<(), Error> {
        let kernel_side = self.remove_kernel_side(id, resources.published());
        {
            let mut state = self.state();
            if let Some(address) = resources.record.bridge_address {
                state.pools.of_mut(resources.record.uplink.bridge).release(address);
            }
            resources.overlays.iter().for_each(|overlay| overlay.remove_container());
        }
        let left_over = resources.overlays.iter().any(|overlay| overlay.is_unused());
        drop(resources);
        let removed = if left_over { self.remove_unused_overlays() } else { Ok(()) };
        kernel_side.and(removed)
    }

    pub(crate) fn apply(&self, transport: &Transport, desired: &[Overlay]) -> Result<(), Error> {
        check(desired)?;
        let underlay = self.state().underlay;
        if underlay.is_none() && !desired.is_empty() {
            return Err(Error::NotConnected);
        }
        for overlay in desired {
            namespace::path(&self.paths.overlays, &overlay.network_id)?;
        }
        let probe = underlay.and_then(|link| transport.probe_overlay(link));
        let all: Vec<_> = desired.iter().chain(probe.iter().map(|(overlay, _)| overlay)).collect();
        let applying = self.lock_overlays();
        let existing_overlays: Vec<_> = {
            let state = self.state();
            state.overlays.iter().map(|(id, overlay)| (id.clone(), overlay.clone())).collect()
        };
        for (id, overlay) in existing_overlays {
            overlay.set_desired(all.iter().any(|desired| desired.network_id == id));
        }
        drop(applying);
        let mut result = self.remove_unused_overlays();
        let _applying = self.lock_overlays();
        if let Some(link) = underlay {
            match &transport.tunnel {
                Some(settings) => {
                    self.lock_tunnel().apply(settings, link.address, link.packet_bytes_max())?
                }
                None => result = result.and(self.lock_tunnel().remove().map_err(Error::from)),
            }
            let existing: Vec<_> = self.state().overlays.keys().cloned().collect();
            self.data_path.accept_nodes(transport.nodes(desired), &all, &existing, link.address)?;
            let carrier = transport.carrier(link);
            let previous = self.state().carrier.replace(carrier);
            let probe = probe.iter().map(|(overlay, tunnel)| (overlay, tunnel));
            for (overlay, carrier) in desired.iter().map(|overlay| (overlay, &carrier)).chain(probe) {
                let namespace = self.overlay(&overlay.network_id);
                result = result.and(namespace.and_then(|it| it.apply(overlay, carrier, &self.socket)));
            }
            if previous.is_some_and(|previous| previous != carrier) {
                self.update_container_interfaces();
            }
        }
        result.and(self.update_all_virtual_ips()).and(self.update_return_paths(None))
    }

    pub(crate) fn apply_deltas(&self, deltas: &[EndpointDelta]) -> Result<(), Error> {
        let underlay = self.state().underlay.ok_or(Error::NotConnected)?;
        let _applying = self.lock_overlays();
        let carrier = self.state().carrier.unwrap_or(underlay);
        if carrier.address == underlay.address {
            self.data_path.accept_added_nodes(deltas)?;
        }
        for delta in deltas {
            let unknown = || Error::UnknownOverlay { network: delta.network_id.clone() };
            let overlay = self.find_overlay(&delta.network_id).ok_or_else(unknown)?;
            overlay.apply_delta(delta, carrier.address, &self.socket)?;
        }
        let addresses: Vec<_> = deltas.iter().flat_map(EndpointDelta::changed_virtual_ips).collect();
        if addresses.is_empty() { Ok(()) } else { self.update_addresses(&addresses) }
    }

    /// Returns the namespace of an overlay, which is created if missing.
    fn overlay(&self, id: &str) -> Result<Arc<OverlayNamespace>, Error> {
        if let Some(overlay) = self.state().overlays.get(id) {
            return Ok(overlay.clone());
        }
        let path = namespace::path(&self.paths.overlays, id)?;
        let create = || OverlayNamespace::create(id, path);
        let overlay = Arc::new(namespace::run_inside(&self.namespace, "make an overlay", create)?);
        self.state().overlays.insert(id.to_owned(), overlay.clone());
        Ok(overlay)
    }

    pub(crate) fn remove_unused_overlays(&self) -> Result<(), Error> {
        let _applying = self.lock_overlays();
        let left_over: Vec<_> = {
            let mut state = self.state();
            let ids: Vec<_> = state.overlays.iter().filter(|(_, overlay)| overlay.is_unused()).collect();
            let ids: Vec<_> = ids.into_iter().map(|(id, _)| id.clone()).collect();
            ids.iter().filter_map(|id| state.overlays.remove(id)).collect()
        };
        let removed = left_over.iter().map(|overlay| overlay.remove()).fold(Ok(()), Result::and);
        removed.and(self.close_data_path_outside_cluster())
    }

    /// Accepts no node any more if the host is in no cluster, and removes the filter with the last overlay.
    fn close_data_path_outside_cluster(&self) -> Result<(), Error> {
        let state = self.state();
        if state.underlay.is_some() {
            return Ok(());
        }
        let has_overlays = !state.overlays.is_empty();
        drop(state);
        if has_overlays { self.data_path.close() } else { self.data_path.remove() }
    }

    pub(crate) fn lock_overlays(&self) -> MutexGuard<'_, ()> {
        // The mutex guards no data, so it is valid after a panic.
        self.overlay_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn connect(&self, underlay: Option<IpAddr>) -> Result<(), Error> {
        let found = underlay.map(|address| underlay::find(&self.socket, address)).transpose()?;
        self.state().underlay = found;
        self.refresh_host_networks()
    }

    /// Removes all overlays, and the containers on them or on [`Bridge::Isolated`]; containers on
    /// [`Bridge::Open`] stay.
    pub(crate) fn disconnect(&self) -> Result<(), Error> {
        let ids: Vec<_> = {
            let state = self.state();
            let closed = state.containers.iter().filter(|(_, slot)| match slot {
                ContainerEntry::Attached(resources) => {
                    let AttachmentRecord { uplink, bridge_address, overlays, .. } = &resources.record;
                    uplink.bridge == Bridge::Isolated && (bridge_address.is_some() || !overlays.is_empty())
                }
                ContainerEntry::Busy | ContainerEntry::Unreadable(_) => false,
            });
            closed.map(|(id, _)| id.clone()).collect()
        };
        let detached = ids.iter().map(|id| self.detach(id)).fold(Ok(()), Result::and);
        self.state().overlays.values().for_each(|overlay| overlay.set_desired(false));
        self.state().underlay = None;
        self.state().carrier = None;
        self.state().path_limits.clear();
        let removed = detached.and(self.set_proxied(BTreeMap::new())).and(self.remove_unused_overlays());
        removed.and(self.lock_tunnel().remove().map_err(Error::from))
    }

    pub(crate) fn destroy(&self) -> Result<(), Error> {
        self.stop_reconciling();
        let ids: Vec<_> = self.state().containers.keys().cloned().collect();
        let mut result = ids.iter().map(|id| self.detach(id)).fold(Ok(()), Result::and);
        self.state().overlays.values().for_each(|overlay| overlay.set_desired(false));
        result = result.and(self.remove_unused_overlays());
        result = result.and(self.lock_tunnel().stop().map_err(Error::from));
        result = result.and(self.data_path.remove());
        result = result.and(self.table.remove().map_err(Error::from));
        result = result.and(self.set_confined(false));
        result = result.and(self.transparent_proxy.remove().map_err(Error::from));
        result = result.and(self.firewall.remove_own_bridges());
        let mut batch = Batch::default();
        for bridge in Bridge::ALL {
            batch.remove_link("remove a bridge", link::by_name(bridge.name()));
        }
        result = result.and(batch.send(&self.socket, "this host").map_err(Error::from));
        result = result.and(self.restore_forwarding());
        result = result.and(self.locals.ipv6_table.update(None).map(drop).map_err(Error::from));
        for dir in [&self.paths.namespaces, &self.paths.overlays, &self.paths.records] {
            if let Err(source) = fs::remove_dir_all(dir) {
                result = result.and(Err(Error::file("remove", dir)(source)));
            }
        }
        result
    }
}

/// Returns the container address and port for each published port.
pub(crate) fn port_targets(record: &AttachmentRecord) -> Vec<(PublishedPort, Endpoint)> {
    let Some(address) = record.bridge_address else { return Vec::new() };
    let ports = record.host_ports.iter();
    ports.filter_map(|(_, assigned)| assigned.redirect_to(address)).collect()
}
