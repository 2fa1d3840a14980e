//! Attaching containers of this host to overlay networks of the cluster, whose addresses are allocated by the
//! managers.

use std::net::Ipv4Addr;

use async_trait::async_trait;
use network::Ipv4Net;
use serde::{Deserialize, Serialize};

use crate::network_service::ContainerNetwork;
use crate::record::Record;
use crate::{Error, ErrorKind};

/// An attachable network of the cluster, as stored in a container's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttachableNetwork {
    pub id: String,
    pub name: String,
    /// Whether the network has no access to other networks.
    pub is_internal: bool,
    /// The subnets that the user has chosen, separated by commas. Addresses can be requested only in these.
    pub subnet_chosen: Option<String>,
    /// Set if it is not an overlay. Such a network is not stored in records.
    #[serde(skip)]
    pub node_network: Option<Box<model::Network>>,
}

/// A standalone container to attach to a cluster network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachedContainer {
    pub container: String,
    /// The DNS names on the network, starting with the container's own.
    pub names: Vec<String>,
    /// The requested address; `None` selects any.
    pub address: Option<Ipv4Addr>,
}

/// Access to the networks of the cluster.
#[async_trait]
pub trait ClusterNetworks: Send + Sync + 'static {
    /// Returns `true` if this host is known to be part of no cluster.
    fn is_outside_cluster(&self) -> bool;

    /// Returns an attachable network by ID, by name or by a prefix of its ID.
    async fn find(&self, name: &str) -> Result<AttachableNetwork, Error>;

    /// Attaches a container to a network and returns its address, after the network has been configured on this host.
    /// Idempotent: an attached container keeps its address. Temporary errors have the kind `Unavailable`.
    async fn attach_container(
        &self,
        network_id: &str,
        container: AttachedContainer,
    ) -> Result<Ipv4Addr, Error>;

    /// Detaches a container from one network, or from all.
    async fn detach_container(&self, container: &str, network_id: Option<&str>);
}

impl AttachableNetwork {
    pub(crate) fn user_subnets(&self) -> Vec<Ipv4Net> {
        self.subnet_chosen.iter().flat_map(|all| all.split(',')).filter_map(|it| it.parse().ok()).collect()
    }
}

impl Record {
    /// Stores a network in the record if it belongs to the cluster.
    pub(crate) fn add_overlay(&mut self, network: &ContainerNetwork) {
        let added = network.overlay().filter(|overlay| !self.overlays.contains(overlay)).cloned();
        self.overlays.extend(added);
    }
}

/// Returns Docker's error message for a failed attachment to a cluster network.
pub(crate) fn attach_error(network: &str, error: Error) -> Error {
    match error.kind() {
        ErrorKind::NotFound => Error::not_found(format!("network {network} not found")),
        _ => error.context(format!("Could not attach to network {network}")),
    }
}
