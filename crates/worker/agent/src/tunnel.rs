//! The desired state of a node's WireGuard tunnel.

use std::net::IpAddr;

use model::{EncryptionPhase, NodeId, TunnelKey, TunnelSettings};
use wire::assignment::{AssignedNode, AssignedTunnel};

/// The desired state of a node's tunnel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tunnel {
    pub settings: TunnelSettings,
    /// The UDP port of VXLAN.
    pub data_path_port: u16,
    /// The node's number, from which its address in the tunnel is derived; absent shortly after a join.
    pub number: Option<u32>,
    /// All other nodes that have a number and an address.
    pub peers: Vec<TunnelPeer>,
}

/// Another node, as a peer of the tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TunnelPeer {
    pub node: NodeId,
    pub number: u32,
    /// Its data path address.
    pub address: IpAddr,
    /// Absent until the node has reported a key of the generation in use.
    pub key: Option<TunnelKey>,
    /// It has to answer on the path of the next phase before the phase is complete.
    pub is_probed: bool,
}

impl Tunnel {
    pub(crate) fn of<'a>(own: &AssignedNode, nodes: impl Iterator<Item = &'a AssignedNode>) -> Option<Self> {
        let AssignedTunnel { settings, data_path_port } = *own.data_path.tunnel.as_deref()?;
        let peers = nodes.filter(|node| node.id != own.id).filter_map(TunnelPeer::of).collect();
        Some(Self { settings, data_path_port, number: own.number, peers })
    }
}

impl TunnelPeer {
    pub(crate) fn of(node: &AssignedNode) -> Option<Self> {
        Some(Self {
            node: node.id,
            number: node.number?,
            address: node.address?,
            key: node.data_path.tunnel_key,
            is_probed: node.data_path.is_probed,
        })
    }
}

/// Returns the VXLAN tunnel endpoint (VTEP) to which the node `own` sends the packets for `other`.
pub(crate) fn vtep(own: Option<&AssignedNode>, other: &AssignedNode) -> Option<IpAddr> {
    let tunnel = own.and_then(|own| own.data_path.tunnel.as_ref());
    if tunnel.is_some_and(|tunnel| tunnel.settings.phase >= EncryptionPhase::Sending) {
        return TunnelPeer::of(other).map(|peer| model::tunnel_address(peer.number).into());
    }
    // VXLAN refuses a peer of the other IP version, which would fail the whole overlay.
    let local = own.and_then(|own| own.address);
    other.address.filter(|remote| local.is_none_or(|local| local.is_ipv4() == remote.is_ipv4()))
}

#[cfg(test)]
mod tests {
    use model::EncryptionPhase::{Enforced, Prepared, Probing, Sending};
    use model::{Encryption, NetworkId};
    use wire::assignment::{AssignedDataPath, AssignedNetwork, AssignmentItem, AssignmentItems, ItemKey};

    use super::*;
    use crate::{NetworkChange, NetworkState};

    const OWN: NodeId = NodeId::from_bits(1);

    fn items(phase: EncryptionPhase, tunnel_key: Option<TunnelKey>) -> AssignmentItems {
        let node = |number: u8, data_path| {
            AssignmentItem::Node(AssignedNode {
                id: NodeId::from_bits(number.into()),
                address: Some([192, 0, 2, number].into()),
                number: Some(number.into()),
                manager_address: None,
                bound_volumes: Default::default(),
                max_pause_ms: Default::default(),
                project_sources: Default::default(),
                accepted_conflicts: Default::default(),
                trusted_proxies: Default::default(),
                proxy_subnet: None,
                health: Default::default(),
                data_path,
            })
        };
        let tunnel =
            AssignedTunnel { settings: Encryption::new(phase, 4790, 1).tunnel, data_path_port: 4789 };
        let network = AssignedNetwork::new(NetworkId::from_bits(3), 4096, "10.0.0.0/24".parse().unwrap());
        let items = [
            node(1, AssignedDataPath { tunnel: Some(Box::new(tunnel)), ..Default::default() }),
            node(2, AssignedDataPath { tunnel_key, ..Default::default() }),
            AssignmentItem::Network(AssignedNetwork { ingress: true, ..network }),
        ];
        items.into_iter().map(|item| (item.key(), item)).collect()
    }

    #[test]
    fn vxlan_goes_into_the_tunnel_from_the_phase_sending_even_without_a_key() {
        let (clear, tunnel) = (IpAddr::from([192, 0, 2, 2]), IpAddr::from([198, 19, 0, 2]));

        for (phase, expected) in [(Prepared, clear), (Probing, clear), (Sending, tunnel), (Enforced, tunnel)]
        {
            let state = NetworkState::from_items(OWN, 5, &items(phase, None));

            assert_eq!(state.overlays[0].ingress_peers, [(2, expected)]);
            assert_eq!(state.tunnel.unwrap().peers[0].address, clear);
        }
    }

    #[test]
    fn node_of_the_other_ip_version_is_a_peer_only_in_the_tunnel() {
        for (phase, expected) in [(Prepared, 0), (Sending, 1)] {
            let mut items = items(phase, None);
            let Some(AssignmentItem::Node(own)) = items.get_mut(&ItemKey::Node(OWN)) else { panic!() };
            own.address = "fd00::1".parse().ok();

            assert_eq!(NetworkState::from_items(OWN, 5, &items).overlays[0].ingress_peers.len(), expected);
        }
    }

    #[test]
    fn new_key_changes_one_peer_and_a_new_phase_the_complete_state() {
        let (before, key) = (items(Sending, None), Some(TunnelKey([7; 32])));
        let change_to = |after| NetworkChange::between(OWN, 5, &before, &after, &mut Default::default());

        let change = change_to(items(Sending, key)).unwrap();

        assert_eq!(change.tunnel_peers.iter().map(|peer| peer.key).collect::<Vec<_>>(), [key]);
        assert_eq!(change_to(items(Enforced, None)), None);
    }
}
