//! The desired state of overlays, and the changes that lead to it from the actual state. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use packet_filter::{BackendTable, assign_backends, replace_backends};

use crate::underlay::header_bytes;
use crate::{Error, Ipv4Net, Mac, VirtualIp, mac_of};

/// A VNI has 24 bits; 0 is reserved for probes of the tunnel.
const VNI_MAX: u32 = 0xff_ffff;
/// The datagram size that every IPv4 host must accept (RFC 791).
const MTU_MIN: u32 = 576;

/// The desired state of an overlay network on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlay {
    /// The network's id, which is also the file name of its namespace.
    pub network_id: String,
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The UDP port of VXLAN packets, the same on every node.
    pub port: u16,
    pub subnet: Ipv4Net,
    /// A second subnet of containers, to which only this host has a route.
    pub overflow_subnet: Option<Ipv4Net>,
    /// The MTU of the interfaces; `None` derives it from the underlay.
    pub mtu: Option<u32>,
    /// The addresses of this host inside the overlay's namespace.
    pub node_addresses: Vec<Ipv4Net>,
    /// Further prefixes that containers and this host reach over this network without a gateway. An overlay with
    /// several subnets lists all of them.
    pub routes: Vec<Ipv4Net>,
    /// All endpoints of the network; those on this host are skipped.
    pub peers: Vec<Peer>,
    /// The virtual IPs for the containers of this host.
    pub virtual_ips: Vec<VirtualIp>,
    /// `true` if containers reach only `routes`, not each other.
    pub is_isolated: bool,
    /// The subnet of the `node_addresses` of all nodes, if proxies there connect with the addresses of their clients. It
    /// needs [`supports_transparent_proxies`](crate::supports_transparent_proxies), and a prefix of at least 16 bits.
    pub transparent_proxies: Option<Ipv4Net>,
    /// The subnet in which containers see these proxies on TCP connections, instead of their own.
    pub translated_proxies: Option<Ipv4Net>,
}

/// An endpoint of an overlay and its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    pub address: Ipv4Addr,
    pub mac: Mac,
    /// The underlay address of the node.
    pub node: IpAddr,
}

/// The endpoints and virtual IPs added to and removed from an overlay whose other properties stay the same.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EndpointDelta {
    pub network_id: String,
    /// The endpoints that were removed or moved to another node.
    pub removed: Vec<Peer>,
    /// The endpoints that are new or moved from another node. No two of a network share an IP or MAC address.
    pub added: Vec<Peer>,
    /// For each virtual IP, its removed and its added backends.
    pub backends: Vec<(Ipv4Addr, Vec<Ipv4Addr>, Vec<Ipv4Addr>)>,
    /// The virtual IPs that are removed, unless they are put.
    pub removed_virtual_ips: Vec<Ipv4Addr>,
    /// The virtual IPs that are added or replaced, with all their backends.
    pub put_virtual_ips: Vec<VirtualIp>,
}

impl EndpointDelta {
    /// Applies the delta to the virtual IPs of its overlay.
    pub fn change_virtual_ips(&self, table: &mut BackendTable) {
        let put = assign_backends(table, &self.put_virtual_ips);
        for address in &self.removed_virtual_ips {
            table.remove(address);
        }
        table.extend(put);
        for (address, removed, added) in &self.backends {
            if let Some(backends) = table.get_mut(address) {
                *backends = replace_backends(backends, removed, added);
            }
        }
    }

    pub(crate) fn changed_virtual_ips(&self) -> impl Iterator<Item = Ipv4Addr> {
        let put = self.put_virtual_ips.iter().map(|virtual_ip| virtual_ip.address);
        put.chain(self.removed_virtual_ips.iter().copied())
            .chain(self.backends.iter().map(|(address, ..)| *address))
    }
}

/// The properties of a VXLAN device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VxlanDevice {
    pub(crate) vni: u32,
    pub(crate) local: IpAddr,
    pub(crate) port: u16,
    pub(crate) mtu: u32,
    /// `true` if peers come from static entries only.
    pub(crate) is_static: bool,
}

impl VxlanDevice {
    /// Returns `true` if the kernel can make the change in place.
    fn can_become(self, desired: VxlanDevice) -> bool {
        let VxlanDevice { local, mtu, .. } = desired;
        self.local.is_ipv4() == local.is_ipv4() && VxlanDevice { local, mtu, ..self } == desired
    }
}

/// The state of an overlay's links. The default is that of links that do not exist yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LinkStates {
    pub(crate) loopback_is_up: bool,
    pub(crate) bridge_is_up: bool,
    pub(crate) bridge_mtu: u32,
    pub(crate) device_is_up: bool,
    pub(crate) device_is_on_bridge: bool,
    /// MAC learning on the bridge port of the device.
    pub(crate) device_learns: bool,
}

/// The state of an overlay's namespace, desired or actual. The default is an empty namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OverlayState {
    /// The MAC address of the bridge; `None` if there is no bridge.
    pub(crate) bridge: Option<Mac>,
    pub(crate) device: Option<VxlanDevice>,
    pub(crate) links: LinkStates,
    pub(crate) addresses: BTreeSet<Ipv4Net>,
    /// The on-link routes over the bridge.
    pub(crate) routes: BTreeSet<Ipv4Net>,
    /// All other routes by destination and output interface; none are desired.
    pub(crate) foreign_routes: BTreeSet<(Ipv4Net, u32)>,
    pub(crate) neighbours: BTreeMap<Ipv4Addr, Mac>,
    /// The FDB of the device: the node of each MAC address; `None` if the entry overrides port, VNI or link.
    pub(crate) device_fdb: BTreeMap<Mac, Option<IpAddr>>,
    /// The FDB of the bridge: the MAC addresses that it forwards to the device.
    pub(crate) bridge_fdb: BTreeSet<Mac>,
}

/// The change of an overlay's VXLAN device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DeviceChange {
    #[default]
    Keep,
    Make(VxlanDevice),
    /// Sets the local address and the MTU in place.
    Update(VxlanDevice),
    /// Removes the existing device first.
    Recreate(VxlanDevice),
}

/// The change of an overlay's bridge, with its desired MAC address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BridgeChange {
    #[default]
    Keep,
    Make(Mac),
    SetMac(Mac),
}

/// All changes to an overlay's namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) bridge: BridgeChange,
    pub(crate) device: DeviceChange,
    /// Set if the links must be connected and brought up: the MTU of device and bridge.
    pub(crate) configure_links: Option<u32>,
    pub(crate) add_addresses: Vec<Ipv4Net>,
    pub(crate) remove_addresses: Vec<Ipv4Net>,
    pub(crate) add_routes: Vec<Ipv4Net>,
    pub(crate) remove_routes: Vec<Ipv4Net>,
    pub(crate) remove_foreign_routes: Vec<(Ipv4Net, u32)>,
    pub(crate) put_neighbours: Vec<(Ipv4Addr, Mac)>,
    pub(crate) remove_neighbours: Vec<Ipv4Addr>,
    pub(crate) put_fdb_entries: Vec<(Mac, IpAddr)>,
    pub(crate) remove_fdb_entries: BTreeSet<Mac>,
}

impl Changes {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Changes::default()
    }
}

/// The properties that all overlays of a host share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Underlay {
    pub(crate) address: IpAddr,
    /// The default MTU of overlays.
    pub(crate) mtu: u32,
    /// What VXLAN and the tunnel, if it is used, add to a packet.
    pub(crate) overhead_bytes: u32,
}

impl Underlay {
    /// Returns the size of the largest packets between the hosts.
    pub(crate) fn packet_bytes_max(self) -> u32 {
        self.mtu + self.overhead_bytes
    }

    /// Returns the MTU of an overlay. One that a user has chosen for clear text may not fit into the tunnel.
    pub(crate) fn mtu_of(self, overlay: &Overlay) -> u32 {
        let is_tunnel = self.overhead_bytes > header_bytes(self.address);
        overlay.mtu.filter(|mtu| !is_tunnel || *mtu < self.mtu).unwrap_or(self.mtu)
    }
}

/// Returns the desired state of an overlay's namespace.
pub(crate) fn desired_state(overlay: &Overlay, underlay: &Underlay) -> OverlayState {
    let own = overlay.node_addresses.first().map_or(overlay.subnet.network().address(), |net| net.address());
    let remote = || overlay.peers.iter().filter(|peer| peer.node != underlay.address);
    let mtu = underlay.mtu_of(overlay);
    // The kernel adds a route to the subnet of each address.
    let ranges = overlay.node_addresses.iter().filter(|net| net.prefix() < 32).map(|net| net.network());
    OverlayState {
        bridge: Some(mac_of(own)),
        device: Some(VxlanDevice {
            vni: overlay.vni,
            local: underlay.address,
            port: overlay.port,
            mtu,
            is_static: true,
        }),
        links: LinkStates {
            loopback_is_up: true,
            bridge_is_up: true,
            bridge_mtu: mtu,
            device_is_up: true,
            device_is_on_bridge: true,
            device_learns: false,
        },
        addresses: overlay.node_addresses.iter().copied().collect(),
        routes: ranges
            .chain([overlay.subnet.network()])
            .chain(overlay.overflow_subnet)
            .chain(overlay.routes.iter().copied())
            .collect(),
        foreign_routes: BTreeSet::new(),
        neighbours: remote().map(|peer| (peer.address, peer.mac)).collect(),
        device_fdb: remote().map(|peer| (peer.mac, Some(peer.node))).collect(),
        bridge_fdb: remote().map(|peer| peer.mac).collect(),
    }
}

impl OverlayState {
    /// Removes and adds endpoints, and returns the resulting changes. Endpoints on this host need none.
    pub(crate) fn apply_delta(&mut self, own: IpAddr, removed: &[Peer], added: &[Peer]) -> Changes {
        let is_remote = |peer: &&Peer| peer.node != own;
        let added: BTreeMap<(Ipv4Addr, Mac), IpAddr> =
            added.iter().filter(is_remote).map(|peer| ((peer.address, peer.mac), peer.node)).collect();
        let mut changes = Changes::default();
        for Peer { address, mac, node: _ } in removed.iter().filter(is_remote) {
            // An endpoint that moved is updated in place.
            if !added.contains_key(&(*address, *mac)) {
                self.neighbours.remove(address);
                self.device_fdb.remove(mac);
                self.bridge_fdb.remove(mac);
                changes.remove_neighbours.push(*address);
                changes.remove_fdb_entries.insert(*mac);
            }
        }
        for ((address, mac), node) in added {
            if self.neighbours.insert(address, mac) != Some(mac) {
                changes.put_neighbours.push((address, mac));
            }
            let is_unchanged = self.device_fdb.insert(mac, Some(node)) == Some(Some(node));
            if self.bridge_fdb.insert(mac) || !is_unchanged {
                changes.put_fdb_entries.push((mac, node));
            }
        }
        changes
    }
}

/// Returns the changes from the actual to the desired state.
pub(crate) fn diff(desired: &OverlayState, present: &OverlayState) -> Changes {
    let device = match (desired.device, present.device) {
        (Some(desired), None) => DeviceChange::Make(desired),
        (Some(desired), Some(present)) if !present.can_become(desired) => DeviceChange::Recreate(desired),
        (Some(desired), Some(present)) if desired != present => DeviceChange::Update(desired),
        (Some(_) | None, _) => DeviceChange::Keep,
    };
    let bridge = match (desired.bridge, present.bridge) {
        (Some(mac), None) => BridgeChange::Make(mac),
        (Some(mac), Some(present)) if mac != present => BridgeChange::SetMac(mac),
        (Some(_) | None, _) => BridgeChange::Keep,
    };
    // Removing a device removes its entries, and removing a bridge its addresses and routes.
    let nothing = OverlayState::default();
    let is_device_kept = matches!(device, DeviceChange::Keep | DeviceChange::Update(_));
    let is_bridge_kept = !matches!(bridge, BridgeChange::Make(_));
    let entries = if is_device_kept { present } else { &nothing };
    let bridged = if is_bridge_kept { present } else { &nothing };
    let is_settled = is_device_kept && is_bridge_kept && desired.links == present.links;
    let switched = if is_settled { &present.bridge_fdb } else { &nothing.bridge_fdb };
    let remove_addresses = missing_from(&bridged.addresses, &desired.addresses);
    // The kernel removes routes when their link goes down or loses its last address, and may not restore
    // them.
    let keeps_routes = is_bridge_kept && present.links.bridge_is_up && remove_addresses.is_empty();
    Changes {
        bridge,
        device,
        configure_links: if is_settled { None } else { desired.device.map(|device| device.mtu) },
        add_addresses: missing_from(&desired.addresses, &bridged.addresses),
        remove_addresses,
        add_routes: if keeps_routes {
            missing_from(&desired.routes, &bridged.routes)
        } else {
            all(&desired.routes)
        },
        remove_routes: missing_from(&bridged.routes, &desired.routes),
        remove_foreign_routes: missing_from(&present.foreign_routes, &desired.foreign_routes),
        put_neighbours: missing(&desired.neighbours, &entries.neighbours),
        remove_neighbours: surplus(&desired.neighbours, &entries.neighbours),
        put_fdb_entries: desired
            .device_fdb
            .iter()
            .filter(|(mac, node)| entries.device_fdb.get(*mac) != Some(*node) || !switched.contains(*mac))
            .filter_map(|(mac, node)| Some((*mac, (*node)?)))
            .collect(),
        remove_fdb_entries: entries
            .device_fdb
            .keys()
            .chain(&bridged.bridge_fdb)
            .filter(|mac| !desired.device_fdb.contains_key(*mac))
            .copied()
            .collect(),
    }
}

fn missing_from<T: Ord + Copy>(left: &BTreeSet<T>, right: &BTreeSet<T>) -> Vec<T> {
    left.difference(right).copied().collect()
}

fn all<T: Copy>(left: &BTreeSet<T>) -> Vec<T> {
    left.iter().copied().collect()
}

fn missing<K: Ord + Copy, V: PartialEq + Copy>(
    desired: &BTreeMap<K, V>,
    present: &BTreeMap<K, V>,
) -> Vec<(K, V)> {
    let changed = desired.iter().filter(|(key, value)| present.get(key) != Some(value));
    changed.map(|(key, value)| (*key, *value)).collect()
}

fn surplus<K: Ord + Copy, V>(desired: &BTreeMap<K, V>, present: &BTreeMap<K, V>) -> Vec<K> {
    present.keys().filter(|key| !desired.contains_key(key)).copied().collect()
}

/// Returns an error if overlays are invalid or conflict with each other. Called before anything is changed.
pub(crate) fn check(overlays: &[Overlay]) -> Result<(), Error> {
    let mut names = BTreeSet::new();
    let mut vnis = BTreeMap::new();
    for overlay in overlays {
        let invalid = |reason: String| Err(Error::BadOverlay { network: overlay.network_id.clone(), reason });
        if !names.insert(&overlay.network_id) {
            return invalid("it is listed twice".into());
        }
        if overlay.vni == 0 || overlay.vni > VNI_MAX {
            return invalid(format!("its VNI {} is not between 1 and {VNI_MAX}", overlay.vni));
        }
        if let Some(other) = vnis.insert(overlay.vni, &overlay.network_id) {
            return invalid(format!("its VNI {} is that of network {other} too", overlay.vni));
        }
        if let Some(mtu) = overlay.mtu.filter(|mtu| *mtu < MTU_MIN || *mtu > u32::from(u16::MAX)) {
            return invalid(format!("its MTU {mtu} is not between {MTU_MIN} and {}", u16::MAX));
        }
        let mut virtual_ips = BTreeSet::new();
        if let Some(twice) = overlay.virtual_ips.iter().find(|each| !virtual_ips.insert(each.address)) {
            return invalid(format!("its virtual address {} is listed twice", twice.address));
        }
        if let Some(peer) = overlay.peers.iter().find(|peer| peer.mac[0] & 1 == 1 || peer.mac == [0; 6]) {
            return invalid(format!("the MAC address of {} is not a unicast address", peer.address));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;

    const UNDERLAY: Underlay =
        Underlay { address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), mtu: 1450, overhead_bytes: 50 };

    /// Parses `vni 7 | mtu 1400 | own 198.18.0.1/32 | 10.0.0.5@192.0.2.2`.
    fn overlay(text: &str) -> Overlay {
        let mut overlay = Overlay {
            network_id: "net".into(),
            vni: 1,
            port: 4789,
            subnet: "10.0.0.0/24".parse().unwrap(),
            mtu: None,
            node_addresses: Vec::new(),
            routes: Vec::new(),
            peers: Vec::new(),
            virtual_ips: Vec::new(),
            is_isolated: false,
            transparent_proxies: None,
            translated_proxies: None,
            overflow_subnet: None,
        };
        for part in text.split('|').map(str::trim).filter(|part| !part.is_empty()) {
            match part.split_once(' ') {
                Some(("vni", vni)) => overlay.vni = vni.parse().unwrap(),
                Some(("mtu", mtu)) => overlay.mtu = Some(mtu.parse().unwrap()),
                Some(("own", own)) => overlay.node_addresses.push(own.parse().unwrap()),
                Some(other) => panic!("{other:?}"),
                None => {
                    let (address, node) = part.split_once('@').unwrap();
                    let address = address.parse().unwrap();
                    overlay.peers.push(Peer { address, mac: mac_of(address), node: node.parse().unwrap() });
                }
            }
        }
        overlay
    }

    fn describe(changes: &Changes) -> String {
        let mut parts = Vec::new();
        match changes.bridge {
            BridgeChange::Keep => {}
            BridgeChange::Make(_) => parts.push("bridge".to_owned()),
            BridgeChange::SetMac(mac) => parts.push(format!("mac .{}", mac[5])),
        }
        match changes.device {
            DeviceChange::Keep => {}
            DeviceChange::Make(device) => parts.push(format!("device {} {}", device.vni, device.mtu)),
            DeviceChange::Update(device) => parts.push(format!("update {} {}", device.vni, device.mtu)),
            DeviceChange::Recreate(device) => parts.push(format!("remake {} {}", device.vni, device.mtu)),
        }
        if changes.configure_links.is_some()
            && changes.device == DeviceChange::Keep
            && !matches!(changes.bridge, BridgeChange::Make(_))
        {
            parts.push("settle".to_owned());
        }
        parts.extend(changes.add_addresses.iter().map(|net| format!("+{net}")));
        parts.extend(changes.remove_addresses.iter().map(|net| format!("-{net}")));
        parts.extend(changes.add_routes.iter().map(|net| format!("route {net}")));
        parts.extend(changes.remove_routes.iter().map(|net| format!("-route {net}")));
        parts.extend(
            changes.remove_foreign_routes.iter().map(|(net, link)| format!("-route {net} over {link}")),
        );
        parts.extend(changes.put_neighbours.iter().map(|(address, _)| format!("arp {address}")));
        parts.extend(changes.remove_neighbours.iter().map(|address| format!("-arp {address}")));
        parts.extend(changes.put_fdb_entries.iter().map(|(mac, node)| format!("fdb .{}@{node}", mac[5])));
        parts.extend(changes.remove_fdb_entries.iter().map(|mac| format!("-fdb .{}", mac[5])));
        parts.join(", ")
    }

    fn check_diff(present: Option<&str>, desired: &str, expected: &str) {
        let present =
            present.map_or_else(OverlayState::default, |text| desired_state(&overlay(text), &UNDERLAY));
        let target = desired_state(&overlay(desired), &UNDERLAY);

        let changes = diff(&target, &present);

        assert_eq!(describe(&changes), expected, "{present:?} to {desired}");
        assert!(diff(&target, &target).is_empty());
    }

    #[test]
    fn fresh_namespace_gets_the_full_configuration() {
        check_diff(None, "vni 7", "bridge, device 7 1450, route 10.0.0.0/24");
        check_diff(
            None,
            "vni 7 | mtu 1300 | own 198.18.0.3/32 | 10.0.0.5@192.0.2.2",
            "bridge, device 7 1300, +198.18.0.3/32, route 10.0.0.0/24, arp 10.0.0.5, fdb .5@192.0.2.2",
        );
    }

    #[test]
    fn only_the_difference_is_changed() {
        check_diff(Some("10.0.0.5@192.0.2.2"), "10.0.0.5@192.0.2.2", "");
        check_diff(Some("10.0.0.5@192.0.2.2"), "10.0.0.5@192.0.2.3", "fdb .5@192.0.2.3");
        check_diff(
            Some("10.0.0.5@192.0.2.2 | 10.0.0.6@192.0.2.2"),
            "10.0.0.6@192.0.2.2 | 10.0.0.7@192.0.2.3",
            "arp 10.0.0.7, -arp 10.0.0.5, fdb .7@192.0.2.3, -fdb .5",
        );
    }

    #[test]
    fn local_endpoints_are_not_peers() {
        check_diff(Some(""), "10.0.0.5@192.0.2.1", "");
        check_diff(Some("10.0.0.5@192.0.2.2"), "10.0.0.5@192.0.2.1", "-arp 10.0.0.5, -fdb .5");
    }

    #[test]
    fn changed_identity_recreates_the_device_with_all_entries() {
        check_diff(
            Some("vni 7 | 10.0.0.5@192.0.2.2"),
            "vni 8 | 10.0.0.5@192.0.2.2",
            "remake 8 1450, arp 10.0.0.5, fdb .5@192.0.2.2",
        );
    }

    #[test]
    fn changed_mtu_keeps_the_device() {
        check_diff(Some("vni 7"), "vni 7 | mtu 1390", "update 7 1390");
    }

    #[test]
    fn bridge_follows_the_node_address() {
        check_diff(
            Some("own 198.18.0.3/32"),
            "own 198.18.0.4/32",
            "mac .4, +198.18.0.4/32, -198.18.0.3/32, route 10.0.0.0/24",
        );
    }

    /// Returns an overlay with some of the addresses 10.0.0.1 to 10.0.0.9, each on a node from 192.0.2.1
    /// (this one) to 192.0.2.4.
    fn spread(nodes_by_address: &BTreeMap<u8, u8>) -> Overlay {
        let peers = nodes_by_address.iter().map(|(last, node)| format!("10.0.0.{last}@192.0.2.{node}"));
        overlay(&peers.collect::<Vec<_>>().join("|"))
    }

    proptest! {
        #[test]
        fn applying_a_delta_matches_the_full_diff(
            before in btree_map(1..10u8, 1..5u8, 0..8), after in btree_map(1..10u8, 1..5u8, 0..8),
        ) {
            let (before, after) = (spread(&before), spread(&after));
            let peers_missing_from = |left: &Overlay, right: &Overlay| {
                left.peers.iter().filter(|peer| !right.peers.contains(peer)).copied().collect::<Vec<_>>()
            };
            let (previous, next) = (desired_state(&before, &UNDERLAY), desired_state(&after, &UNDERLAY));

            let mut updated = previous.clone();
            let (removed, added) = (peers_missing_from(&before, &after), peers_missing_from(&after, &before));
            let mut changes = updated.apply_delta(UNDERLAY.address, &removed, &added);

            prop_assert_eq!(&updated, &next);
            changes.remove_neighbours.sort_unstable();
            let full_diff = diff(&next, &previous);
            prop_assert_eq!(changes, full_diff);
        }
    }

    #[test]
    fn conflicting_desired_state_is_refused() {
        let other = |text: &str| Overlay { network_id: "other".into(), ..overlay(text) };
        let mut multicast = overlay("10.0.0.5@192.0.2.2");
        multicast.peers[0].mac[0] = 1;
        let cases = [
            (vec![overlay("vni 1"), other("vni 1")], "VNI 1 is that of network net too"),
            (vec![overlay("vni 1"), overlay("vni 2")], "listed twice"),
            (vec![overlay("vni 0")], "not between 1 and"),
            (vec![overlay("vni 16777216")], "not between 1 and"),
            (vec![overlay("mtu 100")], "MTU 100 is not"),
            (vec![multicast], "is not a unicast address"),
        ];
        for (overlays, reason) in cases {
            let text = check(&overlays).unwrap_err().to_string();
            assert!(text.contains(reason), "{text}");
        }
        assert!(check(&[overlay("vni 1"), other("vni 2")]).is_ok());
    }
}
