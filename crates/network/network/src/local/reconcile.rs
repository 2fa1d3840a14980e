//! Reconciliation of local networks, and the desired interfaces of containers on them.

use netlink::Differences;
use netlink::link::find_by_name;

use crate::container::{BridgePortConfig, Interface, InterfacePeer, JoinedInterface, Reachability};
use crate::controller::NetworkController;
use crate::drift::{self, Action, CheckResult, NamespaceSnapshot, Subject};
use crate::local::networks::{ExistingLink, ParentLink};
use crate::{Ipv4Net, Ipv6Interface, LocalAttachmentStatus, LocalDriver, LocalInterface, LocalNetwork};

impl NetworkController {
    /// Checks local networks against a snapshot of the host, and repairs them if `action` is to repair.
    /// Returns `None` if they are being changed.
    pub(crate) fn reconcile_locals(
        &self,
        action: Action,
        snapshot: &NamespaceSnapshot,
    ) -> Option<Vec<(Subject, CheckResult)>> {
        let _still = self.locals.try_lock_exclusive()?;
        let check_network = |network: LocalNetwork| {
            let check_result = self.reconcile_local(&network, action, snapshot);
            (Subject::Network(network.id), check_result)
        };
        Some(self.locals.user_networks().into_iter().map(check_network).collect())
    }

    fn reconcile_local(
        &self,
        network: &LocalNetwork,
        action: Action,
        snapshot: &NamespaceSnapshot,
    ) -> CheckResult {
        let differences = match &network.driver {
            LocalDriver::Bridge { link, .. } => {
                drift::diff_bridge(&self.desired_local_bridge(network, link), snapshot)
            }
            LocalDriver::Macvlan { parent } => {
                let mut all = Differences::default();
                if find_by_name(&snapshot.links, parent).is_none() {
                    all.add_missing(format!("the parent link {parent}"));
                }
                all.into_vec()
            }
        };
        let parent_link = match action {
            Action::Repair if !differences.is_empty() => {
                self.reconcile_link(network, ExistingLink::Own).map(Some)
            }
            Action::Repair | Action::Report => {
                Ok(find_by_name(&snapshot.links, network.link()).map(ParentLink::of))
            }
        };
        let repaired = parent_link.map(|parent_link| self.locals.set_parent_link(&network.id, parent_link));
        CheckResult { is_checked: true, differences, repaired }
    }

    /// Returns the desired interfaces on networks that a container joined while running; `None` until all of
    /// its overlays are applied.
    pub(crate) fn joined_interfaces(&self, id: &str, is_filtered: bool) -> Option<Vec<JoinedInterface>> {
        let Some(attachment) = self.locals.attachment_of(id) else { return Some(Vec::new()) };
        let ipv6_default = attachment.ipv6_default_interface().map(|interface| interface.name.clone());
        let LocalAttachmentStatus { interfaces, default_route_network, host_ports: _ } = attachment;
        let mut all = Vec::new();
        for desired in interfaces {
            let overlay = self.find_overlay(&desired.network);
            let ((mtu, peer_end), routes) = match &overlay {
                Some(overlay) => {
                    let settings = overlay.attach_settings().ok()?;
                    let is_isolated = settings.is_isolated;
                    let port =
                        BridgePortConfig { bridge: settings.bridge, is_isolated, is_hairpin: !is_isolated };
                    ((settings.mtu, InterfacePeer::BridgePort(port)), settings.routes_of(desired.address))
                }
                None => match self.peer_on_host(&desired.network, is_filtered) {
                    Some(peer_end) => (peer_end, Vec::new()),
                    // The check of the network itself reports the reason.
                    None => continue,
                },
            };
            let has_default_route = default_route_network.as_ref() == Some(&desired.network);
            let LocalInterface { network: _, name, address, prefix, gateway, ipv6, mac, options } = desired;
            let has_ipv6_default_route = ipv6_default.as_ref() == Some(&name);
            let ipv6 = ipv6.map(|ipv6| Ipv6Interface {
                gateway: ipv6.gateway.filter(|_| has_ipv6_default_route),
                ..ipv6
            });
            let interface = Interface {
                name,
                mac,
                mtu,
                address: Ipv4Net::new(address, prefix)?,
                reachability: Reachability::Subnet,
                routes,
                gateway: has_default_route.then_some(gateway),
                peer: peer_end,
                options,
                ipv6,
            };
            all.push(JoinedInterface { interface, overlay });
        }
        Some(all)
    }

    /// Returns the other end of interfaces on a local network, and their MTU.
    fn peer_on_host(&self, network: &str, is_filtered: bool) -> Option<(u32, InterfacePeer)> {
        let (network, parent_link) = self.parent_link_of(network)?;
        Some(match &network.driver {
            LocalDriver::Bridge { is_isolated: is_network_isolated, .. } => {
                let is_isolated = *is_network_isolated && !is_filtered;
                let port =
                    BridgePortConfig { bridge: parent_link.index, is_isolated, is_hairpin: !is_isolated };
                (network.mtu.unwrap_or(self.bridge_mtu), InterfacePeer::BridgePort(port))
            }
            LocalDriver::Macvlan { .. } => (
                network.mtu.unwrap_or(parent_link.mtu).min(parent_link.mtu),
                InterfacePeer::ParentLink(parent_link.index),
            ),
        })
    }
}
