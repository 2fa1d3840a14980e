//! Probes of the data path: ICMP echo requests to the addresses that other nodes have inside an overlay. They travel as
//! VXLAN packets in both directions, and the kernel answers them, also while the daemon restarts.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use crate::path_mtu::{PATH_MTU_MIN, PathLimit, measure};

use crate::controller::NetworkController;
use crate::namespace::{NamespaceHandle, run_inside};
use crate::transport::PROBE_OVERLAY;
use crate::{Error, Peer};

/// A node is unreachable only if this many measurements in a row get no answer.
pub(crate) const ATTEMPTS: usize = 3;
/// A packet size below the MTU of any overlay.
pub(crate) const PING_BYTES: u32 = 84;

/// What is wrong with the path to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathFault {
    /// Packets are lost in at least one direction.
    Unreachable,
    /// The `overlays`, with their MTUs by id, exceed `overlay_mtu_max`.
    SmallMtu { path_mtu: u32, overlay_mtu_max: u32, overlays: BTreeMap<String, u32> },
}

impl NetworkController {
    /// Probes the peers, records the limits of their paths, and returns the faults by node.
    pub(crate) fn probe_paths(&self, id: &str, peers: &[Peer]) -> Result<Vec<(IpAddr, PathFault)>, Error> {
        let link = self.state().underlay.ok_or(Error::NotConnected)?;
        let carrier = self.state().carrier.ok_or(Error::NotConnected)?;
        let (link_mtu, overhead) = (link.packet_bytes_max(), carrier.overhead_bytes);
        let (namespace, own_mtu) = self.namespace_and_mtu(id)?;
        let probe = |peer: &Peer| {
            let mut limit = self.state().path_limits.get(&peer.address).copied().unwrap_or_default();
            // Comes first, since a node without managers sends traffic to this peer until it has the result.
            let answer =
                (0..ATTEMPTS).find_map(|_| measure_inside(&namespace, peer.address, PING_BYTES).transpose());
            if answer.transpose()?.is_none() {
                return Ok((limit, Some(PathFault::Unreachable)));
            }
            // Only the underlay shows fragmentation, and sizes above the MTU of this overlay. It may filter ICMP.
            if let Ok(Some(passed)) = measure(Some(link.address), peer.node, link_mtu, limit.outer) {
                limit.record_outer(passed, link_mtu);
            }
            let size = limit.outer.unwrap_or(link_mtu).saturating_sub(overhead).min(own_mtu);
            let passed =
                (0..ATTEMPTS).find_map(|_| measure_inside(&namespace, peer.address, size).transpose());
            let Some(passed) = passed.transpose()? else { return Ok((limit, Some(PathFault::Unreachable))) };
            limit.record_inner(passed + overhead, size + overhead);
            Ok((limit, self.mtu_fault(limit.mtu().unwrap_or(link_mtu), overhead)))
        };
        let results = in_parallel(peers, probe)?;
        // Probes that an overlay has refused after a change of its MTU say nothing about the path.
        if self.namespace_and_mtu(id)?.1 != own_mtu || self.state().carrier != Some(carrier) {
            return Ok(Vec::new());
        }
        self.state().path_limits =
            peers.iter().zip(&results).map(|(peer, (limit, _))| (peer.address, *limit)).collect();
        Ok(peers.iter().zip(results).filter_map(|(peer, (_, fault))| Some((peer.node, fault?))).collect())
    }

    pub(crate) fn path_mtu(&self) -> Option<u32> {
        self.state()
            .path_limits
            .values()
            .copied()
            .filter_map(PathLimit::mtu)
            .filter(|mtu| *mtu >= PATH_MTU_MIN)
            .min()
    }

    pub(crate) fn probe_next_path(&self, addresses: &[Ipv4Addr]) -> Result<Vec<bool>, Error> {
        let (namespace, mtu) = self.namespace_and_mtu(PROBE_OVERLAY)?;
        in_parallel(addresses, |address| Ok(measure_inside(&namespace, *address, mtu)? == Some(mtu)))
    }

    pub(crate) fn ping(&self, id: &str, addresses: &[Ipv4Addr]) -> Result<Vec<bool>, Error> {
        let (namespace, _) = self.namespace_and_mtu(id)?;
        in_parallel(addresses, |address| Ok(measure_inside(&namespace, *address, PING_BYTES)?.is_some()))
    }

    fn mtu_fault(&self, path_mtu: u32, overhead_bytes: u32) -> Option<PathFault> {
        let overlay_mtu_max = path_mtu.saturating_sub(overhead_bytes);
        let all = self.state().overlays.clone().into_iter();
        let mtus = all.filter_map(|(id, overlay)| Some((id, overlay.tunnel_device()?.mtu)));
        let overlays: BTreeMap<_, _> = mtus.filter(|(_, mtu)| *mtu > overlay_mtu_max).collect();
        (!overlays.is_empty()).then_some(PathFault::SmallMtu { path_mtu, overlay_mtu_max, overlays })
    }

    fn namespace_and_mtu(&self, id: &str) -> Result<(NamespaceHandle, u32), Error> {
        let overlay =
            self.find_overlay(id).ok_or_else(|| Error::UnknownOverlay { network: id.to_owned() })?;
        Ok((overlay.namespace()?, overlay.attach_settings()?.mtu))
    }
}

pub(crate) fn measure_inside(
    namespace: &NamespaceHandle,
    address: Ipv4Addr,
    max: u32,
) -> Result<Option<u32>, Error> {
    let probe = || measure(None, address.into(), max, None).map_err(Error::kernel("probe a node"));
    run_inside(namespace, "probe a node", probe)
}

/// Probes each target on a thread.
pub(crate) fn in_parallel<T: Sync, R: Send>(
    targets: &[T],
    probe: impl Fn(&T) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = targets.iter().map(|target| scope.spawn(|| probe(target))).collect();
        let failed = |_| Err(Error::Thread { action: "probe a node" });
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(failed)).collect()
    })
}
