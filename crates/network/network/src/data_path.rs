//! The filter of the data path port: the nodes from which this host accepts VXLAN packets.
//!
//! These are the nodes with an endpoint on one of its overlays; on the ingress network, every node has one. The filter
//! is recorded in the run directory, so that it stays in force while a new daemon has applied no overlays yet.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::sync::{MutexGuard, PoisonError};

use packet_filter::DataPath;

use crate::controller::NetworkController;
use crate::record::{AttachmentRecord, write_text};
use crate::{EndpointDelta, Error, Overlay};

impl NetworkController {
    /// Takes over the filter of an earlier process; called before the host's table is replaced.
    pub(crate) fn adopt_data_path(&self) -> Result<(), Error> {
        let record = fs::read_to_string(&self.paths.data_path).ok();
        let Some(recorded) = record.as_deref().and_then(parse) else { return Ok(()) };
        let data_path = DataPath { sources: self.settings.data_path_sources.clone(), ..recorded };
        match data_path.address {
            IpAddr::V4(_) => self.table.set_data_path(Some(data_path.clone()))?,
            IpAddr::V6(_) => self.locals.ipv6_table.adopt_data_path(data_path.clone()),
        }
        *self.lock_data_path() = Some(data_path);
        Ok(())
    }

    /// Accepts exactly the nodes of these overlays; called before their devices are created. Without overlays, the
    /// filter stays, as other nodes may still accept this one.
    pub(crate) fn accept_nodes_of(&self, desired: &[Overlay], address: IpAddr) -> Result<(), Error> {
        let is_desired = |id: &String| desired.iter().any(|overlay| overlay.network_id == *id);
        let keeps_ports = desired.is_empty() || !self.state().overlays.keys().all(is_desired);
        self.update_data_path(|current| {
            let mut ports: BTreeSet<u16> = desired.iter().map(|overlay| overlay.port).collect();
            ports.extend(current.iter().filter(|_| keeps_ports).flat_map(|current| &current.ports));
            let peers = desired.iter().flat_map(|overlay| &overlay.peers);
            let nodes = peers.map(|peer| peer.node).filter(|node| *node != address).collect();
            let (sources, bridges) = (self.settings.data_path_sources.clone(), self.container_bridges());
            (!ports.is_empty()).then_some(DataPath { address, ports, nodes, sources, bridges })
        })
    }

    /// Also accepts the nodes of added endpoints. Nodes are removed only when all overlays are applied.
    pub(crate) fn accept_added_nodes(&self, deltas: &[EndpointDelta]) -> Result<(), Error> {
        let added = || deltas.iter().flat_map(|delta| &delta.added).map(|peer| peer.node);
        let is_new =
            |current: &DataPath, node: &IpAddr| *node != current.address && !current.nodes.contains(node);
        if !self.lock_data_path().as_ref().is_some_and(|current| added().any(|node| is_new(current, &node))) {
            return Ok(());
        }
        self.update_data_path(|current| {
            let current = current?;
            let nodes = added().filter(|node| is_new(current, node)).chain(current.nodes.iter().copied());
            Some(DataPath { nodes: nodes.collect(), ..current.clone() })
        })
    }

    /// Applies the filter to the present bridges; called before containers are attached to a new one.
    pub(crate) fn filter_container_bridges(&self) -> Result<(), Error> {
        self.update_data_path(|current| {
            Some(DataPath { bridges: self.container_bridges(), ..current?.clone() })
        })
    }

    /// Accepts no node any more if the host is in no cluster, and removes the filter with the last overlay.
    pub(crate) fn close_data_path_outside_cluster(&self) -> Result<(), Error> {
        let (is_in_cluster, has_overlays) = {
            let state = self.state();
            (state.underlay.is_some(), !state.overlays.is_empty())
        };
        if is_in_cluster {
            return Ok(());
        }
        self.update_data_path(|current| {
            Some(DataPath { nodes: BTreeSet::new(), ..current.filter(|_| has_overlays)?.clone() })
        })
    }

    pub(crate) fn remove_data_path(&self) -> Result<(), Error> {
        self.update_data_path(|_| None)
    }

    fn update_data_path(
        &self,
        change: impl FnOnce(Option<&DataPath>) -> Option<DataPath>,
    ) -> Result<(), Error> {
        let mut current = self.lock_data_path();
        let desired = change(current.as_ref());
        if desired == *current {
            return Ok(());
        }
        self.table.set_data_path(desired.clone().filter(|desired| desired.address.is_ipv4()))?;
        self.locals.ipv6_table.set_data_path(desired.clone().filter(|desired| desired.address.is_ipv6()))?;
        *current = desired;
        if let Err(error) = self.record_data_path(current.as_ref()) {
            // An outdated record would make the next daemon drop the packets of new nodes.
            let _none_left = fs::remove_file(&self.paths.data_path);
            let error: &dyn std::error::Error = &error;
            tracing::warn!(
                error,
                "the next daemon filters the data path port only once its node has started"
            );
        }
        Ok(())
    }

    fn record_data_path(&self, data_path: Option<&DataPath>) -> Result<(), Error> {
        let path = &self.paths.data_path;
        let Some(data_path) = data_path else { return AttachmentRecord::remove(path) };
        write_text(path, &format(data_path))
    }

    /// Locked before the state of local networks.
    fn lock_data_path(&self) -> MutexGuard<'_, Option<DataPath>> {
        // The value is replaced in a single step.
        self.data_path.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the record of a filter: a key and a value on each line. The further sources come from the settings.
fn format(data_path: &DataPath) -> String {
    let DataPath { address, ports, nodes, sources: _, bridges } = data_path;
    let ports = ports.iter().map(|port| format!("port {port}\n"));
    let nodes = nodes.iter().map(|node| format!("node {node}\n"));
    let bridges = bridges.iter().map(|bridge| format!("bridge {bridge}\n"));
    [format!("address {address}\n")].into_iter().chain(ports).chain(nodes).chain(bridges).collect()
}

/// Parses a record. Keys of later releases are skipped.
fn parse(text: &str) -> Option<DataPath> {
    let values = |key: &'static str| text.lines().filter_map(move |line| line.strip_prefix(key));
    Some(DataPath {
        address: values("address ").next()?.parse().ok()?,
        ports: values("port ").map(|port| port.parse().ok()).collect::<Option<_>>()?,
        nodes: values("node ").map(|node| node.parse().ok()).collect::<Option<_>>()?,
        sources: Vec::new(),
        bridges: values("bridge ").map(str::to_owned).collect(),
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn records_are_read_as_they_were_written(
            address: IpAddr,
            ports in btree_set(any::<u16>(), 0..3),
            nodes in btree_set(any::<IpAddr>(), 0..5),
            bridges in vec("[a-z0-9._-]{1,15}", 0..4),
        ) {
            let data_path = DataPath { address, ports, nodes, sources: Vec::new(), bridges };

            prop_assert_eq!(parse(&(format(&data_path) + "later 1\n")), Some(data_path));
        }
    }

    #[test]
    fn damaged_records_are_not_used() {
        for text in ["", "port 4789\n", "address 192.0.2.1\nnode 192.0\n", "address 192.0.2.1\nport x\n"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
