//! The overlays whose MTU is too large for the path to a node, for reports.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::Difference;
use crate::controller::NetworkController;
use crate::drift::Subject;
use crate::plan::Underlay;
use crate::underlay::header_bytes;

/// The maximum number of nodes that one report measures, each on a thread.
const NODES_MAX: usize = 32;

impl NetworkController {
    /// Returns the overlays whose packets are too large for the path to another node.
    pub(crate) fn oversized_overlays(&self) -> Vec<(Subject, Difference)> {
        let (carrier, overlays) = {
            let state = self.state();
            (state.carrier, state.overlays.values().cloned().collect::<Vec<_>>())
        };
        let Some(Underlay { address: local, overhead_bytes, .. }) = carrier else { return Vec::new() };
        let overhead = header_bytes(local);
        let mut tunnels: Vec<_> =
            overlays.iter().filter_map(|overlay| Some((overlay.id(), overlay.tunnels()?))).collect();
        tunnels.retain(|(_, (device, _))| device.local == local);
        let mut sizes: BTreeMap<IpAddr, u32> = BTreeMap::new();
        for (_, (device, nodes)) in &tunnels {
            for node in nodes {
                let size = sizes.entry(*node).or_default();
                *size = (*size).max(device.mtu + overhead);
            }
        }
        let paths = measure_all(local, &sizes);
        let oversized = tunnels.iter().filter_map(|(id, (device, nodes))| {
            let (path_mtu, node) = nodes.iter().filter_map(|node| Some((*paths.get(node)?, *node))).min()?;
            let mtu = path_mtu.saturating_sub(overhead);
            let path_mtu = mtu + overhead_bytes;
            let remedy = format!(
                "at most {mtu}, since the path to {node} carries {path_mtu} bytes: create the network with \
                 `--opt com.docker.network.driver.mtu={mtu}`, or give the links of all nodes the MTU {path_mtu} and \
                 restart their daemons"
            );
            let difference =
                Difference { item: "the MTU".to_owned(), desired: Some(remedy), found: Some(device.mtu.to_string()) };
            (mtu < device.mtu).then(|| (Subject::Network((*id).to_owned()), difference))
        });
        oversized.collect()
    }
}

/// Returns the path MTU to the nodes that answer, up to the given size each. Of many nodes, it takes a sample from
/// all address ranges.
fn measure_all(local: IpAddr, sizes: &BTreeMap<IpAddr, u32>) -> BTreeMap<IpAddr, u32> {
    let measure = |node: IpAddr, size: u32| {
        let measured = crate::path_mtu::measure(Some(local), node, size, None);
        Some((
            node,
            measured
                .inspect_err(|error| tracing::debug!(%node, %error, "cannot measure the path MTU"))
                .ok()??,
        ))
    };
    let sample = sizes.iter().step_by(sizes.len().div_ceil(NODES_MAX).max(1));
    std::thread::scope(|scope| {
        let threads: Vec<_> = sample.map(|(node, size)| scope.spawn(|| measure(*node, *size))).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()?).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::{run_command, run_in_new};

    #[test]
    #[ignore = "needs root"]
    fn both_address_families_are_measured() {
        for address in ["127.0.0.1", "::1"] {
            let address: IpAddr = address.parse().unwrap();
            let measured = run_in_new(|| {
                run_command("ip link set lo mtu 1400 up");
                measure_all(address, &BTreeMap::from([(address, 1500)]))
            });

            assert_eq!(measured, BTreeMap::from([(address, 1400)]));
        }
    }
}
