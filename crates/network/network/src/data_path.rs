//! The filter of the data path port: the nodes from which this host accepts VXLAN packets.
//!
//! These are the nodes with an endpoint on one of its overlays; on the ingress network, every node has one. The filter
//! is recorded in the run directory, so that it stays in force while a new daemon has applied no overlays yet.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use packet_filter::{DataPath, Table};

use crate::local::networks::Locals;
use crate::record::{AttachmentRecord, write_text};
use crate::{EndpointDelta, Error, Ipv4Net, Overlay};

/// The filter in the tables for IPv4 and IPv6, and its record.
#[derive(Debug)]
pub(crate) struct DataPathFilter {
    /// `None` until the host has had an overlay.
    current: Mutex<Option<DataPath>>,
    record_path: PathBuf,
    /// The senders that are accepted beside the nodes.
    sources: Vec<Ipv4Net>,
    table: Arc<Table>,
    locals: Arc<Locals>,
}

impl DataPathFilter {
    pub(crate) fn new(
        record_path: PathBuf,
        sources: Vec<Ipv4Net>,
        table: Arc<Table>,
        locals: Arc<Locals>,
    ) -> Self {
        Self { current: Mutex::default(), record_path, sources, table, locals }
    }

    /// Takes over the filter of an earlier process; called before the host's table is replaced.
    pub(crate) fn adopt(&self) -> Result<(), Error> {
        let record = fs::read_to_string(&self.record_path).ok();
        let Some(recorded) = record.as_deref().and_then(parse) else { return Ok(()) };
        let data_path = DataPath { sources: self.sources.clone(), ..recorded };
        match data_path.address {
            IpAddr::V4(_) => self.table.set_data_path(Some(data_path.clone()))?,
            IpAddr::V6(_) => self.locals.ipv6_table.adopt_data_path(data_path.clone()),
        }
        *self.lock() = Some(data_path);
        Ok(())
    }

    /// Accepts exactly these nodes; called before the devices of the overlays are created. Without overlays, the
    /// filter stays, as other nodes may still accept this one. `existing` are the IDs of the overlays on this host.
    pub(crate) fn accept_nodes(
        &self,
        mut nodes: BTreeSet<IpAddr>,
        desired: &[&Overlay],
        existing: &[String],
        address: IpAddr,
    ) -> Result<(), Error> {
        let is_desired = |id: &String| desired.iter().any(|overlay| overlay.network_id == *id);
        let keeps_ports = desired.is_empty() || !existing.iter().all(is_desired);
        self.update(|current| {
            let mut ports: BTreeSet<u16> = desired.iter().map(|overlay| overlay.port).collect();
            ports.extend(current.iter().filter(|_| keeps_ports).flat_map(|current| &current.ports));
            nodes.remove(&address);
            let (sources, bridges) = (self.sources.clone(), self.locals.container_bridges());
            (!ports.is_empty()).then_some(DataPath { address, ports, nodes, sources, bridges })
        })
    }

    /// Also accepts the nodes of added endpoints. Nodes are removed only when all overlays are applied.
    pub(crate) fn accept_added_nodes(&self, deltas: &[EndpointDelta]) -> Result<(), Error> {
        let added = || deltas.iter().flat_map(|delta| &delta.added).map(|peer| peer.node);
        let is_new =
            |current: &DataPath, node: &IpAddr| *node != current.address && !current.nodes.contains(node);
        if !self.lock().as_ref().is_some_and(|current| added().any(|node| is_new(current, &node))) {
            return Ok(());
        }
        self.update(|current| {
            let current = current?;
            let nodes = added().filter(|node| is_new(current, node)).chain(current.nodes.iter().copied());
            Some(DataPath { nodes: nodes.collect(), ..current.clone() })
        })
    }

    /// Applies the filter to the present bridges; called before containers are attached to a new one.
    pub(crate) fn filter_container_bridges(&self) -> Result<(), Error> {
        self.update(|current| Some(DataPath { bridges: self.locals.container_bridges(), ..current?.clone() }))
    }

    /// Accepts no node any more.
    pub(crate) fn close(&self) -> Result<(), Error> {
        self.update(|current| Some(DataPath { nodes: BTreeSet::new(), ..current?.clone() }))
    }

    pub(crate) fn remove(&self) -> Result<(), Error> {
        self.update(|_| None)
    }

    fn update(&self, change: impl FnOnce(Option<&DataPath>) -> Option<DataPath>) -> Result<(), Error> {
        let mut current = self.lock();
        let desired = change(current.as_ref());
        if desired == *current {
            return Ok(());
        }
        self.table.set_data_path(desired.clone().filter(|desired| desired.address.is_ipv4()))?;
        self.locals.ipv6_table.set_data_path(desired.clone().filter(|desired| desired.address.is_ipv6()))?;
        *current = desired;
        if let Err(error) = self.record(current.as_ref()) {
            // An outdated record would make the next daemon drop the packets of new nodes.
            let _none_left = fs::remove_file(&self.record_path);
            let error: &dyn std::error::Error = &error;
            tracing::warn!(
                error,
                "the next daemon filters the data path port only once its node has started"
            );
        }
        Ok(())
    }

    fn record(&self, data_path: Option<&DataPath>) -> Result<(), Error> {
        let path = &self.record_path;
        let Some(data_path) = data_path else { return AttachmentRecord::remove(path) };
        write_text(path, &format(data_path))
    }

    /// Locked before the state of local networks.
    fn lock(&self) -> MutexGuard<'_, Option<DataPath>> {
        // The value is replaced in a single step.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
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
