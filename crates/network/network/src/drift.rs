//! The differences between desired and actual state of this host's networks, as text for users. Pure.

use std::net::Ipv4Addr;

use netlink::Differences;
use netlink::link::{BridgePort, Link, find_by_name};
use netlink::route::{LinkAddress, Route};

use crate::container::{Interface, InterfacePeer, Reachability};
use crate::ipv6::interface::{Ipv6Snapshot, diff_address};
use crate::plan::{OverlayState, VxlanDevice};
use crate::{Difference, Error, Ipv4Net, Ipv6Interface, Ipv6Net, Mac};

/// The owner of a difference.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Subject {
    /// The host itself: its own bridges and its packet filter.
    #[display("this host")]
    Host,
    /// A network, by its id.
    #[display("network {_0}")]
    Network(String),
    /// A container, by its id.
    #[display("container {_0}")]
    Container(String),
}

/// The reaction to differences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Repair,
    Report,
}

/// The scope of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckScope {
    /// Namespaces with change notifications from the kernel.
    Changed,
    Full,
}

/// The result of a check.
#[derive(Debug)]
pub(crate) struct CheckResult {
    /// `false` if the check was skipped.
    pub(crate) is_checked: bool,
    pub(crate) differences: Vec<Difference>,
    /// The result of the repair; `Ok` if none was needed.
    pub(crate) repaired: Result<(), Error>,
}

impl CheckResult {
    /// Adds the result of a further check of the same subject.
    pub(crate) fn and(mut self, other: Result<CheckResult, Error>) -> CheckResult {
        let other = other.unwrap_or_else(CheckResult::failed);
        self.differences.extend(other.differences);
        CheckResult { repaired: self.repaired.and(other.repaired), ..self }
    }
}

impl Default for CheckResult {
    fn default() -> CheckResult {
        CheckResult { is_checked: false, differences: Vec::new(), repaired: Ok(()) }
    }
}

/// Returns the differences in an overlay's namespace.
pub(crate) fn diff_overlay(desired: &OverlayState, present: &OverlayState) -> Vec<Difference> {
    let mut all = Differences::default();
    let (links, are) = (desired.links, present.links);
    all.compare("the loopback", (links.loopback_is_up, are.loopback_is_up), up);
    if present.bridge.is_some() {
        let mac = |mac: &Option<Mac>| mac.map_or_else(String::new, mac_text);
        all.compare("the MAC address of br0", (desired.bridge, present.bridge), mac);
        all.compare("the bridge br0", (links.bridge_is_up, are.bridge_is_up), up);
        all.compare("the MTU of br0", (links.bridge_mtu, are.bridge_mtu), u32::to_string);
        all.compare_sets(&desired.addresses, &present.addresses, |net| format!("the address {net} of br0"));
        all.compare_sets(&desired.routes, &present.routes, |net| format!("the route to {net} over br0"));
    } else {
        all.add_missing("the bridge br0");
    }
    all.compare_sets(&desired.foreign_routes, &present.foreign_routes, |(net, link)| {
        format!("the route to {net} over link {link}")
    });
    match (&desired.device, &present.device) {
        (Some(_), None) => all.add_missing("the VXLAN device vx0"),
        (desired_device, found) => {
            let device = |device: &Option<VxlanDevice>| device.map_or_else(String::new, device_text);
            all.compare("the VXLAN device vx0", (*desired_device, *found), device);
            all.compare("the VXLAN device vx0", (links.device_is_up, are.device_is_up), up);
            all.compare("vx0", (links.device_is_on_bridge, are.device_is_on_bridge), |is| {
                if *is { "on br0" } else { "not on br0" }.to_owned()
            });
            all.compare("learning at vx0", (links.device_learns, are.device_learns), on);
            let neighbour = |address: &Ipv4Addr| format!("the neighbour {address}");
            all.compare_maps((&desired.neighbours, &present.neighbours), neighbour, |mac| mac_text(*mac));
            let forwarding = |mac: &Mac| format!("the forwarding entry of {} at vx0", mac_text(*mac));
            all.compare_maps((&desired.device_fdb, &present.device_fdb), forwarding, |node| {
                node.map_or_else(
                    || "an address with its own port, VNI or link".to_owned(),
                    |node| node.to_string(),
                )
            });
            let switched = |mac: &Mac| format!("the forwarding entry of {} at br0", mac_text(*mac));
            all.compare_sets(&desired.bridge_fdb, &present.bridge_fdb, switched);
        }
    }
    all.into_vec()
}

/// The desired state of a bridge on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BridgeConfig<'a> {
    pub(crate) name: &'a str,
    /// The host's address on the bridge.
    pub(crate) net: Ipv4Net,
    /// The host's IPv6 address on the bridge.
    pub(crate) ipv6: Option<Ipv6Net>,
    pub(crate) mac: Mac,
    pub(crate) mtu: u32,
    /// `true` if conflicting routes to the subnet are replaced, as it was free when it was chosen.
    pub(crate) owns_subnet: bool,
}

/// The links, addresses and routes of a namespace, as listed by the kernel.
#[derive(Debug, Clone, Default)]
pub(crate) struct NamespaceSnapshot {
    pub(crate) links: Vec<Link>,
    pub(crate) addresses: Vec<LinkAddress>,
    pub(crate) routes: Vec<Route>,
    /// Empty unless an interface needs it.
    pub(crate) ipv6: Ipv6Snapshot,
}

impl NamespaceSnapshot {
    fn has_address(&self, link: u32, net: Ipv4Net) -> bool {
        self.addresses.iter().any(|found| found.link == link && found.v4() == Some(net))
    }

    fn has_route(&self, link: u32, net: Ipv4Net) -> bool {
        self.routes.iter().any(|route| route.is_on_link(link, net))
    }
}

/// Returns the differences of a bridge on the host.
pub(crate) fn diff_bridge(desired: &BridgeConfig<'_>, snapshot: &NamespaceSnapshot) -> Vec<Difference> {
    let mut all = Differences::default();
    let BridgeConfig { name, net, ipv6, mac, mtu, owns_subnet: _ } = *desired;
    let Some(link) = find_by_name(&snapshot.links, name) else {
        all.add_missing(format!("the bridge {name}"));
        return all.into_vec();
    };
    all.compare(format!("the MAC address of {name}"), (Some(mac), link.mac), |mac| {
        mac.map_or_else(String::new, mac_text)
    });
    all.compare(format!("the bridge {name}"), (true, link.is_up), up);
    all.compare(format!("the MTU of {name}"), (mtu, link.mtu), u32::to_string);
    if !snapshot.has_address(link.index, net) {
        all.add_missing(format!("the address {net} of {name}"));
    }
    if !snapshot.has_route(link.index, net) {
        all.add_missing(format!("the route to {} over {name}", net.network()));
    }
    if let Some(address) = ipv6 {
        diff_address(&mut all, link, address, snapshot);
    }
    all.into_vec()
}

/// Returns the differences of a container's interface, inside the container and at its bridge port.
///
/// Whatever programs inside the container added is ignored, including a default route that replaced the
/// original one.
pub(crate) fn diff_interface(
    desired: &Interface,
    inside: &NamespaceSnapshot,
    outside: &[Link],
) -> Vec<Difference> {
    let mut all = Differences::default();
    let Interface { name, mac, mtu, address, reachability, routes, gateway, peer: peer_end, options, ipv6 } =
        desired;
    let Some(link) = find_by_name(&inside.links, name) else {
        all.add_missing(format!("the interface {name}"));
        return all.into_vec();
    };
    all.compare(format!("the MAC address of {name}"), (Some(*mac), link.mac), |mac| {
        mac.map_or_else(String::new, mac_text)
    });
    all.compare(format!("the interface {name}"), (true, link.is_up), up);
    all.compare(format!("the MTU of {name}"), (*mtu, link.mtu), u32::to_string);
    if !inside.has_address(link.index, *address) {
        all.add_missing(format!("the address {address} of {name}"));
    }
    let has_ipv6 = !inside.ipv6.is_disabled(name);
    if let Some(Ipv6Interface { address, gateway }) = ipv6.filter(|_| has_ipv6) {
        diff_address(&mut all, link, address, inside);
        if let Some(gateway) = gateway.filter(|_| !inside.ipv6.has_default_route()) {
            all.add_missing(format!("the default route through {gateway}"));
        }
    }
    for address in options.link_local.iter().filter(|address| has_ipv6 || address.is_ipv4()) {
        if !inside.addresses.iter().any(|found| found.link == link.index && found.address == *address) {
            all.add_missing(format!("the address {address} of {name}"));
        }
    }
    let range = (*reachability == Reachability::Subnet).then(|| address.network());
    for net in range.iter().chain(routes).filter(|net| !inside.has_route(link.index, **net)) {
        all.add_missing(format!("the route to {} over {name}", net.network()));
    }
    if let Some(gateway) = gateway.filter(|_| !inside.routes.iter().any(|route| route.net.prefix() == 0)) {
        all.add_missing(format!("the default route through {gateway}"));
    }
    let InterfacePeer::BridgePort(port) = peer_end else { return all.into_vec() };
    let end = link.peer.and_then(|peer| outside.iter().find(|link| link.index == peer));
    match end {
        None => all.add_missing(format!("the peer of {name}")),
        Some(end) => {
            let peer_name = format!("the peer of {name}");
            all.compare(&peer_name, (Some(port.bridge), end.master), |bridge| {
                bridge.map_or_else(|| "on no bridge".to_owned(), |index| format!("on the bridge {index}"))
            });
            all.compare(&peer_name, (true, end.is_up), up);
            all.compare(format!("the MTU of {peer_name}"), (*mtu, end.mtu), u32::to_string);
            // The flags exist only while the link is a bridge port.
            if end.master.is_some() {
                let BridgePort { is_isolated, is_hairpin, is_learning: _ } = end.port;
                all.compare(format!("isolation at {peer_name}"), (port.is_isolated, is_isolated), on);
                all.compare(format!("hairpin mode at {peer_name}"), (port.is_hairpin, is_hairpin), on);
            }
        }
    }
    all.into_vec()
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the differing values are borrowed")]
fn up(is_up: &bool) -> String {
    if *is_up { "up" } else { "down" }.to_owned()
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the differing values are borrowed")]
pub(crate) fn on(is_enabled: &bool) -> String {
    if *is_enabled { "on" } else { "off" }.to_owned()
}

fn mac_text(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

fn device_text(device: VxlanDevice) -> String {
    let VxlanDevice { vni, local, port, mtu, is_static } = device;
    let learning = if is_static { "" } else { " that learns" };
    format!("one{learning} with VNI {vni}, MTU {mtu}, at {local} port {port}")
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::net::IpAddr;

    use super::*;
    use crate::container::BridgePortConfig;
    use crate::plan::{LinkStates, diff};

    fn present() -> OverlayState {
        let mac = [2, 0x42, 10, 0, 0, 5];
        OverlayState {
            bridge: Some([2, 0x42, 10, 0, 0, 0]),
            device: Some(VxlanDevice {
                vni: 7,
                local: IpAddr::from([192, 0, 2, 1]),
                port: 4789,
                mtu: 1450,
                is_static: true,
            }),
            links: LinkStates {
                loopback_is_up: true,
                bridge_is_up: true,
                bridge_mtu: 1450,
                device_is_up: true,
                device_is_on_bridge: true,
                device_learns: false,
            },
            addresses: BTreeSet::from(["198.18.0.1/32".parse().unwrap()]),
            routes: BTreeSet::from(["10.0.0.0/24".parse().unwrap()]),
            foreign_routes: BTreeSet::new(),
            neighbours: BTreeMap::from([(Ipv4Addr::new(10, 0, 0, 5), mac)]),
            device_fdb: BTreeMap::from([(mac, Some(IpAddr::from([192, 0, 2, 2])))]),
            bridge_fdb: BTreeSet::from([mac]),
        }
    }

    #[test]
    fn overlay_drift_is_reported_and_yields_changes() {
        type Harm = fn(&mut OverlayState);
        let cases: [(Harm, &str); 16] = [
            (|_| {}, ""),
            (|p| p.links.loopback_is_up = false, "the loopback is down and should be up"),
            (|p| p.bridge = None, "the bridge br0 is missing"),
            (
                |p| p.bridge = Some([2, 0, 0, 0, 0, 1]),
                "the MAC address of br0 is 02:00:00:00:00:01 and should be 02:42:0a:00:00:00",
            ),
            (|p| p.links.bridge_is_up = false, "the bridge br0 is down and should be up"),
            (|p| p.links.bridge_mtu = 900, "the MTU of br0 is 900 and should be 1450"),
            (|p| p.addresses.clear(), "the address 198.18.0.1/32 of br0 is missing"),
            (|p| p.routes.clear(), "the route to 10.0.0.0/24 over br0 is missing"),
            (
                |p| {
                    p.foreign_routes.insert(("10.9.0.0/16".parse().unwrap(), 3));
                },
                "the route to 10.9.0.0/16 over link 3 should not exist",
            ),
            (|p| p.device = None, "the VXLAN device vx0 is missing"),
            (|p| p.links.device_is_on_bridge = false, "vx0 is not on br0 and should be on br0"),
            (|p| p.links.device_learns = true, "learning at vx0 is on and should be off"),
            (|p| p.neighbours.clear(), "the neighbour 10.0.0.5 is missing and should be 02:42:0a:00:00:05"),
            (
                |p| p.device_fdb.values_mut().for_each(|node| *node = None),
                "the forwarding entry of 02:42:0a:00:00:05 at vx0 is an address with its own port, VNI or link and should be 192.0.2.2",
            ),
            (
                |p| {
                    p.device_fdb.insert([2, 0, 0, 0, 0, 9], Some(IpAddr::from([192, 0, 2, 3])));
                },
                "the forwarding entry of 02:00:00:00:00:09 at vx0 is 192.0.2.3 and should not exist",
            ),
            (|p| p.bridge_fdb.clear(), "the forwarding entry of 02:42:0a:00:00:05 at br0 is missing"),
        ];
        for (damage, expected) in cases {
            let mut damaged = present();
            damage(&mut damaged);

            let output: Vec<_> = diff_overlay(&present(), &damaged).iter().map(ToString::to_string).collect();

            assert_eq!(output.join("; "), expected);
            assert_eq!(diff(&present(), &damaged).is_empty(), expected.is_empty(), "{expected}");
        }
    }

    fn interface() -> (Interface, NamespaceSnapshot, Vec<Link>) {
        let mac = [2, 0x42, 10, 0, 0, 5];
        let (address, range) = ("10.0.0.5/24".parse().unwrap(), "198.18.0.0/15".parse().unwrap());
        let desired = Interface {
            name: "eth0".into(),
            mac,
            mtu: 1450,
            address,
            reachability: Reachability::Subnet,
            routes: vec![range],
            gateway: Some(Ipv4Addr::new(10, 0, 0, 1)),
            peer: InterfacePeer::BridgePort(BridgePortConfig {
                bridge: 2,
                is_isolated: true,
                is_hairpin: false,
            }),
            options: crate::InterfaceOptions::default(),
            ipv6: None,
        };
        let near_link = Link {
            kind: "veth".into(),
            index: 5,
            name: "eth0".into(),
            mtu: 1450,
            mac: Some(mac),
            alias: None,
            vxlan: None,
            is_up: true,
            master: None,
            peer: Some(9),
            port: BridgePort::default(),
        };
        let port = BridgePort { is_isolated: true, ..BridgePort::default() };
        let peer_link =
            Link { index: 9, name: "dv1".into(), master: Some(2), peer: Some(5), port, ..near_link.clone() };
        let route = |net: &str, gateway| Route { net: net.parse().unwrap(), link: Some(5), gateway };
        let snapshot = NamespaceSnapshot {
            ipv6: Ipv6Snapshot::default(),
            links: vec![near_link],
            addresses: vec![LinkAddress { link: 5, address: address.address().into(), prefix: 24 }],
            routes: vec![
                route("10.0.0.0/24", None),
                route("198.18.0.0/15", None),
                route("0.0.0.0/0", Some(Ipv4Addr::new(10, 0, 0, 1))),
            ],
        };
        (desired, snapshot, vec![peer_link])
    }

    #[test]
    fn interface_drift_is_reported_and_additions_are_ignored() {
        type Harm = fn(&mut NamespaceSnapshot, &mut Vec<Link>);
        let cases: [(Harm, &str); 14] = [
            (|_, _| {}, ""),
            (|inside, _| inside.links.clear(), "the interface eth0 is missing"),
            (|inside, _| inside.links[0].is_up = false, "the interface eth0 is down and should be up"),
            (|inside, _| inside.links[0].mtu = 700, "the MTU of eth0 is 700 and should be 1450"),
            (|inside, _| inside.addresses.clear(), "the address 10.0.0.5/24 of eth0 is missing"),
            (
                |inside, _| {
                    inside.routes.remove(0);
                },
                "the route to 10.0.0.0/24 over eth0 is missing",
            ),
            (
                |inside, _| {
                    inside.routes.remove(2);
                },
                "the default route through 10.0.0.1 is missing",
            ),
            // VPN clients do this.
            (
                |inside, _| {
                    inside.routes[2].link = Some(77);
                    inside.routes[2].gateway = None;
                },
                "",
            ),
            (
                |inside, _| {
                    let added = Route { net: "10.8.0.0/16".parse().unwrap(), ..inside.routes[0] };
                    inside.routes.push(added);
                },
                "",
            ),
            (|_, outside| outside.clear(), "the peer of eth0 is missing"),
            (
                |_, outside| outside[0].master = None,
                "the peer of eth0 is on no bridge and should be on the bridge 2",
            ),
            (|_, outside| outside[0].is_up = false, "the peer of eth0 is down and should be up"),
            (
                |_, outside| outside[0].port.is_isolated = false,
                "isolation at the peer of eth0 is off and should be on",
            ),
            (
                |_, outside| outside[0].port.is_hairpin = true,
                "hairpin mode at the peer of eth0 is on and should be off",
            ),
        ];
        for (damage, expected) in cases {
            let (desired, mut inside, mut outside) = interface();
            damage(&mut inside, &mut outside);

            let output: Vec<_> =
                diff_interface(&desired, &inside, &outside).iter().map(ToString::to_string).collect();

            assert_eq!(output.join("; "), expected);
        }
    }
}
