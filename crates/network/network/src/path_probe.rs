//! Probes of the data path: ICMP echo requests to the addresses that other nodes have inside an overlay. They travel as
//! VXLAN packets in both directions, and the kernel answers them, also while the daemon restarts.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::controller::NetworkController;
use crate::namespace::run_inside;
use crate::path_mtu::measure;
use crate::underlay::header_bytes;
use crate::{Error, Peer};

/// A fault counts only if this many measurements in a row show it, since packets get lost and reordered.
const ATTEMPTS: usize = 3;

/// What is wrong with the path to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathFault {
    /// Packets are lost in at least one direction.
    Unreachable,
    /// The `overlays`, with their MTUs by id, exceed `overlay_mtu_max`.
    SmallMtu { path_mtu: u32, overlay_mtu_max: u32, overlays: BTreeMap<String, u32> },
}

impl NetworkController {
    /// Probes each peer on a thread, and returns the faults by node.
    pub(crate) fn probe_paths(&self, id: &str, peers: &[Peer]) -> Result<Vec<(IpAddr, PathFault)>, Error> {
        let local = self.state().underlay.ok_or(Error::NotConnected)?.address;
        let overlay =
            self.find_overlay(id).ok_or_else(|| Error::UnknownOverlay { network: id.to_owned() })?;
        let (namespace, own_mtu) = (overlay.namespace()?, overlay.attach_settings()?.mtu);
        let all = self.state().overlays.clone().into_iter();
        let mtus: BTreeMap<String, u32> =
            all.filter_map(|(id, overlay)| Some((id, overlay.tunnel_device()?.mtu))).collect();
        let (overhead, largest) = (header_bytes(local), mtus.values().copied().fold(own_mtu, u32::max));
        // Returns the largest MTU of an overlay that the path carries, or `None` if it carries nothing.
        let measure_path = |peer: &Peer| {
            // Only the underlay shows fragmentation, and sizes above the MTU of this overlay. It may filter ICMP.
            let outer = measure(Some(local), peer.node, largest + overhead).ok().flatten();
            let outer = outer.map_or(largest, |size| size.saturating_sub(overhead));
            let size = outer.min(own_mtu);
            let inner = run_inside(&namespace, "probe a node", || {
                measure(None, peer.address.into(), size).map_err(Error::kernel("probe a node"))
            });
            Ok::<_, Error>(inner?.map(|inner| if inner < size { inner } else { outer }))
        };
        let probe = |peer: &Peer| {
            let mut best = None;
            for _ in 0..ATTEMPTS {
                best = best.max(measure_path(peer)?);
                if best == Some(largest) {
                    return Ok(None);
                }
            }
            let fault = best.map_or(PathFault::Unreachable, |max| PathFault::SmallMtu {
                path_mtu: max + overhead,
                overlay_mtu_max: max,
                overlays: mtus.clone().into_iter().filter(|(_, mtu)| *mtu > max).collect(),
            });
            Ok(Some((peer.node, fault)))
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = peers.iter().map(|peer| scope.spawn(|| probe(peer))).collect();
            let failed = |_| Err(Error::Thread { action: "probe a node" });
            threads
                .into_iter()
                .filter_map(|thread| thread.join().unwrap_or_else(failed).transpose())
                .collect()
        })
    }
}
