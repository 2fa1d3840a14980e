//! Networks of this host, and the cluster's networks on its nodes.

use std::collections::BTreeMap;

use async_trait::async_trait;
use engine::Error;
use engine_json::container::{NetworkConnect, NetworkDisconnect, NetworkReport};
use engine_json::{Filters, NetworkCreate, NetworkCreated, NetworkInspect, NetworkService};
use model::{Network, NetworkId};

use crate::backend::error::ApiError;

/// Operations on the networks of this host; managers provide those of the cluster.
///
/// The API looks up networks by name, adds their containers, and rejects names that exist in the cluster. The methods
/// take complete network ids.
#[async_trait]
pub trait Networks: Send + Sync + 'static {
    /// Returns the networks, including the predefined ones that every host has: `bridge`, `host` and `none`.
    fn networks(&self) -> Vec<NetworkInspect>;

    /// Asks the managers for the name of the network with this id, name or id prefix;
    /// [`Forbidden`](engine::ErrorKind::Forbidden) if it is not attachable.
    async fn cluster_network_name(&self, reference: &str) -> Result<String, Error>;

    /// Creates a network. The name is unused, and not that of a predefined network.
    async fn create_network(&self, body: NetworkCreate) -> Result<NetworkCreated, Error>;

    /// Removes a network, which is not a predefined one; [`Forbidden`](engine::ErrorKind::Forbidden) if it has
    /// containers.
    async fn remove_network(&self, id: &str) -> Result<(), Error>;

    /// Connects a container to a network of this host or of the cluster. A network that this host does not know is
    /// looked up in the cluster, by the client's name for it.
    async fn connect_network(&self, id: &str, body: NetworkConnect) -> Result<(), Error>;

    /// Disconnects a container from a network.
    async fn disconnect_network(&self, id: &str, body: NetworkDisconnect) -> Result<(), Error>;

    /// Removes networks without containers, and returns their names. Supports the filters `until`, `label` and
    /// `label!`.
    async fn prune_networks(&self, filters: Filters) -> Result<Vec<String>, Error>;
}

#[async_trait]
impl Networks for engine::Engine {
    fn networks(&self) -> Vec<NetworkInspect> {
        self.network_service().list()
    }

    async fn cluster_network_name(&self, reference: &str) -> Result<String, Error> {
        self.network_service().cluster_network_name(reference).await
    }

    async fn create_network(&self, body: NetworkCreate) -> Result<NetworkCreated, Error> {
        self.network_service().create(body).await
    }

    async fn remove_network(&self, id: &str) -> Result<(), Error> {
        self.network_service().remove(id).await
    }

    async fn connect_network(&self, id: &str, body: NetworkConnect) -> Result<(), Error> {
        self.connect(id, body).await
    }

    async fn disconnect_network(&self, id: &str, body: NetworkDisconnect) -> Result<(), Error> {
        self.disconnect(id, body).await
    }

    async fn prune_networks(&self, filters: Filters) -> Result<Vec<String>, Error> {
        self.network_service().prune(filters).await
    }
}

/// The cluster's networks on its nodes.
#[async_trait]
pub trait NodeNetworks: Send + Sync + 'static {
    /// Returns the networks of the cluster that are in use on this host, which it also knows as a worker.
    fn networks_of_cluster(&self) -> Vec<Network>;

    /// Returns the services that this host knows on an overlay, by name.
    fn services_on(&self, network: NetworkId) -> BTreeMap<String, NetworkService>;

    /// Reports on the networks of this host.
    async fn report_own_networks(&self) -> Result<NetworkReport, ApiError>;

    /// Reports on the networks of all nodes that are connected to managers; only on those of this host if it is not a
    /// manager.
    async fn report_networks(&self) -> Result<Vec<NetworkReport>, ApiError>;
}
