//! The DNS names whose address records follow the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::Timestamp;

/// A name whose A and AAAA records the leader keeps on the public addresses of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DnsName {
    /// The name of the secret with the settings of its provider. Written by: `control`.
    pub secret: String,
    /// Written by: `dns-records`; reset by `control`.
    pub status: DnsStatus,
    /// The public addresses of nodes, and former ones that still have a record. No other record is ever changed. Written
    /// by: `dns-records`, before it changes the provider's records.
    pub records: BTreeMap<IpAddr, AddressRecord>,
    /// The addresses in the other records of the name. Written by: `dns-records`.
    pub foreign: BTreeSet<IpAddr>,
}

impl DnsName {
    /// The most names of a cluster. Each costs requests to its provider, which limits their rate.
    pub const COUNT_MAX: usize = 32;
}

/// The result of the last comparison of a name's records with the nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum DnsStatus {
    /// None has ended since the name was added.
    #[default]
    Pending,
    Current,
    Failing {
        since: Timestamp,
        message: String,
    },
    /// The cluster was restored from a file, and may be a copy of one that still serves the name. Adding it again ends this.
    Suspended,
}

/// The state of the A or AAAA record for one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AddressRecord {
    /// The TTL while the record exists or is being added; `None` while it is absent.
    pub ttl_seconds: Option<u32>,
    /// The time until which resolvers may cache an answer from before the record was removed, or its TTL was lowered.
    pub cached_until: Timestamp,
    /// The time since which the node of the address is ready and not drained.
    pub serving_since: Option<Timestamp>,
    /// The number of recent failures of that node.
    pub failures: u32,
}
