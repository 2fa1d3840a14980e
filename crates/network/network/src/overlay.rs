//! An overlay on this host: a namespace with a bridge and a VXLAN device, reconciled with its desired state.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use netlink::link::{self, Link, Vxlan, links};
use netlink::neighbour::{self, FdbTable, fdb_entries, neighbours};
use netlink::route::{addresses, routes};
use netlink::{Batch, ChangeMonitor, MonitorScope, Protocol, Socket};
use packet_filter::return_path::{ReturnPath, Side};
use packet_filter::{BackendTable, assign_backends};

use crate::drift::{self, Action, CheckResult, CheckScope};
use crate::namespace::{self, NamespaceHandle};
use crate::plan::{
    BridgeChange, Changes, DeviceChange, LinkStates, OverlayState, Underlay, VxlanDevice, desired_state, diff,
};
use crate::return_path::{self, ReturnPathState};
use crate::virtual_ips::select_addresses;
use crate::{EndpointDelta, Error, Ipv4Net, Mac, Overlay};

pub(crate) const BRIDGE: &str = "br0";
pub(crate) const DEVICE: &str = "vx0";
/// The kernel expands this to [`DEVICE`]. Older kernels, such as 6.1, refuse that name itself if a link of the host has it.
const DEVICE_TEMPLATE: &str = "vx%d";
const LOOPBACK_INDEX: u32 = 1;

/// The namespace of an overlay.
#[derive(Debug)]
pub(crate) struct OverlayNamespace {
    id: String,
    path: PathBuf,
    namespace: NamespaceHandle,
    socket: Socket,
    /// Locked after `status`.
    monitor: Mutex<ChangeMonitor>,
    status: Mutex<OverlayStatus>,
    /// With a netfilter socket, if the proxy in this namespace is transparent. Locked after `status`.
    return_path: Mutex<Option<(ReturnPathState, Socket)>>,
    /// The number of attached containers on this host.
    container_count: AtomicUsize,
}

#[derive(Debug, Default)]
struct OverlayStatus {
    /// The actual state; `None` if it must be read from the kernel.
    actual: Option<Arc<OverlayState>>,
    /// The desired state, as last applied.
    desired: Option<Arc<OverlayState>>,
    /// The settings for containers, as last applied.
    attach_settings: Option<AttachSettings>,
    is_desired: bool,
    virtual_ips: BackendTable,
}

/// The settings for the interfaces of attached containers.
#[derive(Debug, Clone)]
pub(crate) struct AttachSettings {
    pub(crate) bridge: u32,
    pub(crate) mtu: u32,
    pub(crate) routes: Vec<Ipv4Net>,
    /// `true` if containers reach only the routes, not each other.
    pub(crate) is_isolated: bool,
    pub(crate) subnet: Ipv4Net,
    pub(crate) transparent_proxies: Option<Ipv4Net>,
    pub(crate) translated_proxies: Option<Ipv4Net>,
}

impl AttachSettings {
    /// Returns the subnets in which containers have addresses.
    pub(crate) fn subnets(&self) -> Vec<Ipv4Net> {
        if self.routes.contains(&self.subnet) { self.routes.clone() } else { vec![self.subnet] }
    }

    /// Returns the routes of an interface, without that to its own subnet.
    pub(crate) fn routes_of(&self, address: Ipv4Addr) -> Vec<Ipv4Net> {
        self.routes.iter().copied().filter(|net| self.is_isolated || !net.contains(address)).collect()
    }

    fn set(&mut self, overlay: &Overlay, underlay: &Underlay) {
        self.mtu = underlay.mtu_of(overlay);
        self.routes.clone_from(&overlay.routes);
        self.is_isolated = overlay.is_isolated;
        self.subnet = overlay.subnet;
        self.transparent_proxies = overlay.transparent_proxies;
        self.translated_proxies = overlay.translated_proxies;
    }
}

impl OverlayNamespace {
    /// Creates an empty namespace. The calling thread stays in it.
    pub(crate) fn create(id: &str, path: PathBuf) -> Result<OverlayNamespace, Error> {
        let namespace = namespace::create(&path)?;
        let result = set_kernel_options().and_then(|()| OverlayNamespace::new(id, path.clone(), namespace));
        result.inspect_err(|_| {
            let _ = namespace::release(&path);
        })
    }

    /// Takes over the namespace of an earlier process. It stays until overlays are applied without it, even if no
    /// container is attached: the ingress proxy runs in it. The calling thread must be inside it.
    pub(crate) fn adopt(
        id: &str,
        path: PathBuf,
        namespace: NamespaceHandle,
    ) -> Result<OverlayNamespace, Error> {
        let overlay = OverlayNamespace::new(id, path, namespace)?;
        overlay.set_desired(true);
        Ok(overlay)
    }

    fn new(id: &str, path: PathBuf, namespace: NamespaceHandle) -> Result<OverlayNamespace, Error> {
        let socket =
            Socket::open(Protocol::Route).map_err(Error::kernel(format!("open a socket in network {id}")))?;
        // Without it, the proxy's connections in TIME_WAIT use up its ports to a backend, and each search for one is slow.
        namespace::set_sysctl("net/ipv4/tcp_tw_reuse", "1")?;
        let watch = ChangeMonitor::open(MonitorScope::Switching)
            .map_err(Error::kernel(format!("subscribe to changes in network {id}")))?;
        Ok(OverlayNamespace {
            id: id.to_owned(),
            path,
            namespace,
            socket,
            monitor: Mutex::new(watch),
            status: Mutex::default(),
            return_path: Mutex::default(),
            container_count: AtomicUsize::new(0),
        })
    }

    pub(crate) fn namespace(&self) -> Result<NamespaceHandle, Error> {
        self.namespace.try_clone()
    }

    pub(crate) fn socket(&self) -> &Socket {
        &self.socket
    }

    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the settings for containers; fails until the overlay is applied.
    pub(crate) fn attach_settings(&self) -> Result<AttachSettings, Error> {
        self.lock_status()
            .attach_settings
            .clone()
            .ok_or_else(|| Error::UnknownOverlay { network: self.id.clone() })
    }

    /// Returns the backends of all virtual IPs.
    pub(crate) fn virtual_ips(&self) -> BackendTable {
        self.lock_status().virtual_ips.clone()
    }

    pub(crate) fn virtual_ips_among(&self, addresses: &[Ipv4Addr]) -> BackendTable {
        select_addresses(&self.lock_status().virtual_ips, addresses)
    }

    /// Returns the VXLAN device and the other nodes with endpoints on the overlay; `None` if there are none.
    pub(crate) fn tunnels(&self) -> Option<(VxlanDevice, BTreeSet<IpAddr>)> {
        let desired = self.lock_status().desired.clone()?;
        let nodes: BTreeSet<_> = desired.device_fdb.values().flatten().copied().collect();
        desired.device.filter(|_| !nodes.is_empty()).map(|device| (device, nodes))
    }

    /// Returns the VXLAN device, if other nodes have endpoints on the overlay.
    pub(crate) fn tunnel_device(&self) -> Option<VxlanDevice> {
        self.lock_status().desired.as_ref().filter(|desired| !desired.device_fdb.is_empty())?.device
    }

    pub(crate) fn add_container(&self) {
        self.container_count.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn remove_container(&self) {
        self.container_count.fetch_sub(1, Ordering::AcqRel);
    }

    /// Returns `true` if the caller no longer wants the overlay and no container is attached.
    pub(crate) fn is_unused(&self) -> bool {
        !self.lock_status().is_desired && self.container_count.load(Ordering::Acquire) == 0
    }

    pub(crate) fn set_desired(&self, is_desired: bool) {
        self.lock_status().is_desired = is_desired;
    }

    /// Reconciles the namespace with the overlay's desired state.
    pub(crate) fn apply(&self, overlay: &Overlay, underlay: &Underlay, host: &Socket) -> Result<(), Error> {
        let mut status = self.lock_status();
        status.is_desired = true;
        status.virtual_ips = assign_backends(&status.virtual_ips, &overlay.virtual_ips);
        let target = Arc::new(desired_state(overlay, underlay));
        status.desired = Some(target.clone());
        if let Some(settings) = &mut status.attach_settings {
            settings.set(overlay, underlay);
        }
        // Taken out during the change, so that the state is read again after an error.
        let present = match status.actual.take() {
            Some(present) => present,
            None => Arc::new(self.read()?),
        };
        self.apply_changes(&mut status, target, &present, host)?;
        if status.attach_settings.is_none() {
            let bridge = self.index_of(BRIDGE)?;
            let (routes, subnet) = (Vec::new(), overlay.subnet);
            let mut settings = AttachSettings {
                bridge,
                mtu: 0,
                routes,
                is_isolated: false,
                subnet,
                transparent_proxies: None,
                translated_proxies: None,
            };
            settings.set(overlay, underlay);
            status.attach_settings = Some(settings);
        }
        overlay.transparent_proxies.map_or(Ok(()), |proxies| self.set_return_path(proxies))
    }

    fn set_return_path(&self, proxies: Ipv4Net) -> Result<(), Error> {
        let desired = ReturnPath { link: BRIDGE.to_owned(), proxies, side: Side::Proxy };
        let mut current = self.return_path.lock().unwrap_or_else(PoisonError::into_inner);
        if current.as_ref().is_none_or(|(state, _)| !state.is(&desired)) {
            let open = || return_path::open(Protocol::Netfilter);
            let netfilter = namespace::run_inside(&self.namespace, "open a socket in a network", open)?;
            let (state, netfilter) = current.insert((ReturnPathState::default(), netfilter));
            state.set(desired, &self.namespace, netfilter);
        }
        Ok(())
    }

    pub(crate) fn reconcile_return_path(
        &self,
        scope: CheckScope,
        action: Action,
    ) -> Result<CheckResult, Error> {
        let mut current = self.return_path.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((state, netfilter)) = &mut *current else { return Ok(CheckResult::default()) };
        state.reconcile(scope, action, || self.namespace(), netfilter)
    }

    /// Adds and removes endpoints, at a cost independent of the number of other endpoints.
    pub(crate) fn apply_delta(&self, delta: &EndpointDelta, own: IpAddr, host: &Socket) -> Result<(), Error> {
        let mut status = self.lock_status();
        let status = &mut *status;
        let unknown = || Error::UnknownOverlay { network: self.id.clone() };
        // Dropped first: it shares its allocation with the desired state, which can then be changed without a
        // copy.
        let was_known = status.actual.take().is_some();
        let target = status.desired.as_mut().ok_or_else(unknown)?;
        let changes = Arc::make_mut(target).apply_delta(own, &delta.removed, &delta.added);
        delta.change_virtual_ips(&mut status.virtual_ips);
        let target = target.clone();
        if !was_known {
            return self.apply_changes(status, target, &self.read()?, host);
        }
        if !changes.is_empty() {
            self.change(&changes, host)?;
        }
        status.actual = Some(target);
        Ok(())
    }

    /// Applies the changes from the actual to the desired state.
    fn apply_changes(
        &self,
        status: &mut OverlayStatus,
        target: Arc<OverlayState>,
        present: &OverlayState,
        host: &Socket,
    ) -> Result<(), Error> {
        let changes = diff(&target, present);
        if !changes.is_empty() {
            self.change(&changes, host)?;
            let bridge = self.index_of(BRIDGE)?;
            if let Some(settings) = &mut status.attach_settings {
                settings.bridge = bridge;
            }
        }
        status.actual = Some(target);
        Ok(())
    }

    /// Returns the differences to the state last applied, and repairs them if `action` is to repair.
    pub(crate) fn reconcile(
        &self,
        scope: CheckScope,
        action: Action,
        host: &Socket,
    ) -> Result<CheckResult, Error> {
        let mut status = self.lock_status();
        let Some(target) = status.desired.clone() else { return Ok(CheckResult::default()) };
        let mut watch = self.monitor.lock().unwrap_or_else(PoisonError::into_inner);
        if !watch.has_changes() && scope == CheckScope::Changed && status.actual.is_some() {
            return Ok(CheckResult::default());
        }
        let mut present = self.read()?;
        let mut differences = drift::diff_overlay(&target, &present);
        if !differences.is_empty() {
            // A dump concurrent with changes may lack entries, so differences are confirmed by a second one.
            present = self.read()?;
            differences = drift::diff_overlay(&target, &present);
        }
        let mut repaired = Ok(());
        if differences.is_empty() {
            watch.mark_checked();
            status.actual = Some(target);
        } else if action == Action::Repair {
            status.actual = None;
            repaired = self.apply_changes(&mut status, target, &present, host);
        }
        Ok(CheckResult { is_checked: true, differences, repaired })
    }

    /// Removes the links and the namespace.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        let mut batch = Batch::default();
        // Removed explicitly: the kernel removes a namespace's links asynchronously, and the VNI would stay
        // in use for a while.
        batch.remove_link("remove the VXLAN device", link::by_name(DEVICE));
        batch.remove_link("remove the bridge", link::by_name(BRIDGE));
        let links = batch.send(&self.socket, &self.description()).map_err(Error::from);
        namespace::release(&self.path).and(links)
    }

    fn change(&self, changes: &Changes, host: &Socket) -> Result<(), Error> {
        let description = self.description();
        let mut batch = Batch::default();
        if matches!(changes.device, DeviceChange::Recreate(_)) {
            batch.remove_link("remove the former VXLAN device", link::by_name(DEVICE));
        }
        if let BridgeChange::Make(mac) = changes.bridge {
            // The final MTU is set once the bridge has ports.
            batch.add_link("make the bridge", link::bridge(BRIDGE, u32::from(u16::MAX), mac));
        }
        batch.send(&self.socket, &description)?;
        if let DeviceChange::Make(device) | DeviceChange::Recreate(device) = changes.device {
            self.make_device(&device, host)?;
        }
        let mut batch = Batch::default();
        self.fill(&mut batch, changes)?;
        batch.send(&self.socket, &description)?;
        if changes.configure_links.is_some() {
            link::wait_until_up(&self.socket, BRIDGE)?;
        }
        Ok(())
    }

    /// Creates the device from the host's namespace, where its UDP socket must be.
    fn make_device(&self, device: &VxlanDevice, host: &Socket) -> Result<(), Error> {
        let VxlanDevice { vni, local, port, mtu, is_static: _ } = *device;
        let vxlan = Vxlan { name: DEVICE_TEMPLATE, vni, local, port, mtu, namespace: self.namespace.fd() };
        let mut batch = Batch::default();
        batch.add_link(format!("make a VXLAN device with VNI {vni}"), vxlan.message());
        batch.send(host, &self.description())?;
        Ok(())
    }

    fn fill(&self, batch: &mut Batch, changes: &Changes) -> Result<(), Error> {
        let links = links(&self.socket)?;
        let bridge = self.found(&links, BRIDGE)?.index;
        let device = self.found(&links, DEVICE)?.index;
        if let DeviceChange::Update(VxlanDevice { local, mtu, .. }) = changes.device {
            // The kernel refuses both in one request.
            batch.set_link("set the VXLAN device's MTU", link::with_mtu(device, mtu));
            batch.set_link("set the VXLAN device's address", link::vxlan_with_local(DEVICE, local));
        }
        if let Some(mtu) = changes.configure_links {
            batch.set_link("bring up the loopback", link::up(LOOPBACK_INDEX));
            batch.set_link("bring up the bridge", link::up(bridge));
            for step in link::static_port(DEVICE, bridge) {
                batch.set_link("join the VXLAN device to the bridge", step);
            }
            batch.set_link("set the bridge's MTU", link::with_mtu(bridge, mtu));
        }
        if let BridgeChange::SetMac(mac) = changes.bridge {
            batch.set_link("set the bridge's MAC address", link::with_mac(bridge, mac));
        }
        for net in &changes.add_addresses {
            batch.add_address(bridge, *net);
        }
        for net in &changes.remove_addresses {
            batch.remove_address(bridge, *net);
        }
        for net in &changes.remove_routes {
            batch.remove_route(bridge, *net);
        }
        for (net, link) in &changes.remove_foreign_routes {
            batch.remove_route(*link, *net);
        }
        for net in &changes.add_routes {
            batch.add_link_route(bridge, *net);
        }
        for mac in &changes.remove_fdb_entries {
            // A request for both tables would stop at the first missing entry.
            for table in [FdbTable::Bridge, FdbTable::Vxlan] {
                let key = neighbour::fdb_entry_key(device, *mac, table);
                batch.remove_neighbour("remove a forwarding entry", key);
            }
        }
        for address in &changes.remove_neighbours {
            batch.remove_neighbour(
                "remove a neighbour",
                neighbour::arp_entry(device, *address, Mac::default()),
            );
        }
        for (mac, node) in &changes.put_fdb_entries {
            batch.put_neighbour("put a forwarding entry", neighbour::fdb_entry(device, *mac, *node));
        }
        for (address, mac) in &changes.put_neighbours {
            batch.put_neighbour("put a neighbour", neighbour::arp_entry(device, *address, *mac));
        }
        Ok(())
    }

    /// Reads the actual state from the kernel.
    fn read(&self) -> Result<OverlayState, Error> {
        let links = links(&self.socket)?;
        let bridge = link::find_by_name(&links, BRIDGE);
        let mut present =
            OverlayState { bridge: bridge.and_then(|link| link.mac), ..OverlayState::default() };
        let device = link::find_by_name(&links, DEVICE);
        if let Some(bridge) = bridge {
            let all = addresses(&self.socket)?;
            let own = all.iter().filter(|found| found.link == bridge.index);
            present.addresses = own.filter_map(|found| found.v4()).collect();
        }
        for route in routes(&self.socket)? {
            let bridge = bridge.map(|bridge| bridge.index);
            match route.link {
                Some(link) if Some(link) == bridge && route.gateway.is_none() => {
                    present.routes.insert(route.net);
                }
                Some(link) => {
                    present.foreign_routes.insert((route.net, link));
                }
                None => {}
            }
        }
        present.links = states(&links, bridge, device);
        if let Some((device, identity)) = device.and_then(|link| Some((link, link.vxlan?))) {
            let link::VxlanConfig { vni, local, port, is_static } = identity;
            present.device = Some(VxlanDevice { vni, local, port, mtu: device.mtu, is_static });
            present.neighbours = neighbours(&self.socket, device.index)?.into_iter().collect();
            let found = fdb_entries(&self.socket, device.index)?;
            present.device_fdb = found.vxlan.into_iter().collect();
            present.bridge_fdb = found.bridge.into_iter().collect();
        }
        Ok(present)
    }

    fn index_of(&self, name: &str) -> Result<u32, Error> {
        Ok(self.found(&links(&self.socket)?, name)?.index)
    }

    fn found<'a>(&self, links: &'a [Link], name: &str) -> Result<&'a Link, Error> {
        let not_found = || {
            Error::kernel(format!("find the link {name} of {}", self.description()))(
                io::ErrorKind::NotFound.into(),
            )
        };
        link::find_by_name(links, name).ok_or_else(not_found)
    }

    fn description(&self) -> String {
        format!("network {}", self.id)
    }

    fn lock_status(&self) -> MutexGuard<'_, OverlayStatus> {
        // The state is valid after a panic: the actual state is only set when it is complete.
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn states(links: &[Link], bridge: Option<&Link>, device: Option<&Link>) -> LinkStates {
    let is_up = |link: Option<&Link>| link.is_some_and(|link| link.is_up);
    LinkStates {
        loopback_is_up: is_up(links.iter().find(|link| link.index == LOOPBACK_INDEX)),
        bridge_is_up: is_up(bridge),
        bridge_mtu: bridge.map_or(0, |bridge| bridge.mtu),
        device_is_up: is_up(device),
        device_is_on_bridge: device
            .zip(bridge)
            .is_some_and(|(device, bridge)| device.master == Some(bridge.index)),
        device_learns: device.is_some_and(|device| device.port.is_learning),
    }
}

/// Turns off routing, so that the overlay's namespace only switches frames. The calling thread must be in it.
fn set_kernel_options() -> Result<(), Error> {
    namespace::set_sysctl("net/ipv4/ip_forward", "0")?;
    // Bridged frames need neither packet filter nor conntrack here.
    namespace::set_sysctl_if_supported("net/bridge/bridge-nf-call-iptables", "0")?;
    namespace::set_sysctl_if_supported("net/ipv6/conf/default/disable_ipv6", "1")
}
