//! How overlays reach other nodes: in clear text or through the tunnel, and with which MTU.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{MutexGuard, PoisonError};

use crate::path_mtu::PATH_MTU_MIN;
use crate::tunnel::{Phase, Tunnel};

use crate::controller::NetworkController;
use crate::drift::{Action, CheckResult};
use crate::plan::Underlay;
use crate::underlay::header_bytes;
use crate::{Error, Ipv4Net, Overlay, Peer, mac_of};

/// The id of an overlay that exists during a switch, on the path that the others do not use: the tunnel or clear text.
/// Probes in it meet the same firewall rules as those will.
pub(crate) const PROBE_OVERLAY: &str = "tunnel-probe";
/// WireGuard pads packets to a multiple of this, up to the MTU of its link.
const PADDING_BYTES: u32 = 16;

/// How overlays reach other nodes. The default is clear text, with the MTU of the node's link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transport {
    /// From [`Phase::Sending`] on, [`Peer::node`] must be a tunnel address.
    pub tunnel: Option<crate::tunnel::Settings>,
    /// The smallest path MTU of the cluster. All nodes need the same, since an interface drops larger packets silently.
    pub path_mtu: Option<u32>,
}

impl Transport {
    /// Returns what carries the overlays of a node with this link.
    pub(crate) fn carrier(&self, link: Underlay) -> Underlay {
        match &self.tunnel {
            Some(tunnel) if tunnel.phase >= Phase::Sending => self.through(tunnel, link),
            Some(_) | None => Underlay { mtu: self.packet_bytes_max(link) - link.overhead_bytes, ..link },
        }
    }

    fn through(&self, tunnel: &crate::tunnel::Settings, link: Underlay) -> Underlay {
        let address = tunnel.address.into();
        let (outer, inner) = (tunnel.overhead_bytes(link.address), header_bytes(address));
        let payload = self.packet_bytes_max(link) - outer;
        let padding = if self.path_mtu.is_some() { payload % PADDING_BYTES } else { 0 };
        Underlay { address, mtu: payload - padding - inner, overhead_bytes: outer + inner }
    }

    fn packet_bytes_max(&self, link: Underlay) -> u32 {
        self.path_mtu.unwrap_or(u32::MAX).max(PATH_MTU_MIN).min(link.packet_bytes_max())
    }

    /// Returns the data path addresses of the nodes with which this one exchanges packets.
    pub(crate) fn nodes(&self, overlays: &[Overlay]) -> BTreeSet<IpAddr> {
        match &self.tunnel {
            Some(tunnel) => tunnel.peers.values().map(|peer| peer.node).collect(),
            None => overlays.iter().flat_map(|overlay| &overlay.peers).map(|peer| peer.node).collect(),
        }
    }

    /// Returns the [`PROBE_OVERLAY`], in which nodes have their tunnel addresses, and what carries it.
    pub(crate) fn probe_overlay(&self, link: Underlay) -> Option<(Overlay, Underlay)> {
        let tunnel = self.tunnel.as_ref()?;
        let through_tunnel = self.through(tunnel, link);
        let carrier = match tunnel.phase {
            Phase::Prepared => through_tunnel,
            // With a larger MTU than the other overlays, it would be reported as too large for the tunnel.
            Phase::Sending => Underlay { mtu: through_tunnel.mtu, ..link },
            Phase::Enforced => return None,
        };
        let peer = |(&address, peer): (&Ipv4Addr, &crate::tunnel::Peer)| {
            let node = if carrier == through_tunnel { address.into() } else { peer.node };
            (node.is_ipv4() == carrier.address.is_ipv4()).then(|| Peer {
                address,
                mac: mac_of(address),
                node,
            })
        };
        let overlay = Overlay {
            network_id: PROBE_OVERLAY.to_owned(),
            // No network can have it.
            vni: 0,
            port: tunnel.vxlan_port,
            subnet: crate::tunnel::SUBNET,
            overflow_subnet: None,
            mtu: None,
            node_addresses: Vec::from_iter(Ipv4Net::new(tunnel.address, 32)),
            routes: Vec::new(),
            peers: tunnel.peers.iter().filter_map(peer).collect(),
            virtual_ips: Vec::new(),
            is_isolated: false,
            transparent_proxies: None,
            translated_proxies: None,
        };
        Some((overlay, carrier))
    }
}

impl NetworkController {
    pub(crate) fn lock_tunnel(&self) -> MutexGuard<'_, Tunnel> {
        // The next check repairs what a panic has left.
        self.tunnel.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks the rules of the tunnel, and also its link if those of the host were checked.
    pub(crate) fn reconcile_tunnel(&self, host: &CheckResult, action: Action) -> Result<CheckResult, Error> {
        let mut tunnel = self.lock_tunnel();
        // The tunnel logs its own failure, which is no change by other software.
        let is_retry = action == Action::Repair && tunnel.status().failure.is_some();
        let differences = if host.is_checked && !is_retry { tunnel.diff()? } else { tunnel.diff_rules()? };
        let is_due = is_retry || (action == Action::Repair && !differences.is_empty());
        let repaired = if is_due { tunnel.repair().map_err(Error::from) } else { Ok(()) };
        Ok(CheckResult { is_checked: false, differences, repaired })
    }
}
