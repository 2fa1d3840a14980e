//! Instances: the local networks that a node creates for bridge and macvlan networks of the cluster. An instance has the
//! id of its network, and exists while containers of the node need it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use local_network::NetworkDefinition;
use network::{LocalAttachment, LocalEndpoint, LocalInterface};

use super::ContainerNetwork;
use crate::events::Action;
use crate::{Error, NetworkService};

/// The time for which an instance is kept for a standalone container whose record is not stored yet.
const RESERVATION: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The id of the instance that a standalone container has asked for and the time, by the name of the network.
pub(super) type Reservations = BTreeMap<String, (String, Instant)>;

impl NetworkService {
    /// Connects the namespace of a task to networks. Without a default route, it gets that of the first external one.
    pub async fn join_instances(
        &self,
        container: &str,
        networks: &[model::Network],
    ) -> Result<Vec<LocalInterface>, Error> {
        let mut reservations = self.reservations.lock().await;
        reservations.retain(|name, (id, _)| {
            networks.iter().all(|it| it.spec.name != *name || it.id.to_string() == *id)
        });
        self.remove_idle_instances(&mut reservations).await;
        let mut desired = LocalAttachment::default();
        for network in networks {
            let network = self.instance(network).await?.inspect.id.clone();
            desired.endpoints.push(LocalEndpoint { network, ..LocalEndpoint::default() });
        }
        let attached = self.network.attachment(container);
        if attached.as_ref().is_none_or(|attached| attached.bridge_address.is_none()) {
            desired.default_route_network =
                networks.iter().find(|it| !it.spec.internal).map(|it| it.id.to_string());
        }
        let status = self.network.attach_local(container, &desired).await?;
        if let Some(resolver) = attached.and_then(|attached| attached.resolver) {
            self.dns.serve_container(container, resolver.servers).await?;
        }
        Ok(status.interfaces)
    }

    /// Updates the DNS names on all instances.
    pub fn update_instance_names(&self) {
        self.update_dns(&self.instances().into_iter().map(ContainerNetwork::local).collect::<Vec<_>>());
    }

    /// Removes the instances without containers, periodically and forever.
    pub async fn remove_idle_instances_forever(&self) -> Infallible {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut reservations = self.reservations.lock().await;
            self.remove_idle_instances(&mut reservations).await;
        }
    }

    /// Removes the instances without containers, including reserved ones.
    pub async fn remove_idle_instances_now(&self) {
        let mut reservations = self.reservations.lock().await;
        reservations.clear();
        self.remove_idle_instances(&mut reservations).await;
    }

    /// Returns the instance that a standalone container is about to join.
    pub(super) async fn reserve_instance(&self, network: &model::Network) -> Result<ContainerNetwork, Error> {
        let mut reservations = self.reservations.lock().await;
        reservations.insert(network.spec.name.clone(), (network.id.to_string(), Instant::now()));
        // That of a removed network may still have the subnet.
        self.remove_idle_instances(&mut reservations).await;
        self.instance(network).await.map(ContainerNetwork::local)
    }

    fn instances(&self) -> Vec<Arc<NetworkDefinition>> {
        self.local_networks.all().into_iter().filter(|definition| definition.is_instance()).collect()
    }

    /// Returns the instance of a network, which is created if it is missing.
    async fn instance(&self, network: &model::Network) -> Result<Arc<NetworkDefinition>, Error> {
        let id = network.id.to_string();
        if let Some(existing) = self.local_networks.find(&id) {
            return Ok(existing);
        }
        let created = self.local_networks.create_instance(id, network.into()).await;
        let created = created.map_err(|error| self.network_error(&error))?;
        self.publish_network_event(&created, Action::Create);
        Ok(created)
    }

    async fn remove_idle_instances(&self, reservations: &mut Reservations) {
        reservations.retain(|_, (_, since)| since.elapsed() < RESERVATION);
        for instance in self.instances() {
            let id = &instance.inspect.id;
            if reservations.values().any(|(reserved, _)| reserved == id) || self.has_containers(id) {
                continue;
            }
            match self.local_networks.remove(id).await {
                Ok(removed) => self.publish_network_event(&removed, Action::Destroy),
                Err(error) => tracing::debug!(network = %id, %error, "cannot remove an unused network yet"),
            }
        }
    }

    /// Stopped standalone containers count, since they start without a manager.
    fn has_containers(&self, id: &str) -> bool {
        if !self.network.local_interfaces(id).is_empty() {
            return true;
        }
        let entries = self.table.lock().all();
        entries.iter().any(|entry| self.connected_networks(&entry.record()).iter().any(|it| it.id == id))
    }
}
