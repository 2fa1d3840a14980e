//! The networks of this host: the predefined ones, and those that users create (`docker network`).

use container_config::endpoints::endpoint_id;
use engine_json::{Filters, NetworkCreate, NetworkCreated, NetworkInspect, NetworkIpam, NetworkIpamConfig};
use local_network::NetworkDefinition;
use network::{Bridge, Ipv4Net, Ipv6Subnet};

use crate::events::{Action, EventSubject, PrunedObjects};
use crate::inspect::NETWORK_IDS;
use crate::prune::parse_until;
use crate::{Error, ErrorKind, NetworkService};

impl NetworkService {
    /// Returns all networks of this host, without their containers, starting with `bridge`, `host` and `none`.
    pub fn list(&self) -> Vec<NetworkInspect> {
        let bridge = self.network.address_on(Bridge::Open);
        let predefined = NETWORK_IDS
            .iter()
            .map(|(name, id)| predefined_network(name, id, bridge, self.network.default_ipv6_subnet()));
        let created = self.local_networks.all().into_iter().map(|definition| definition.inspect.clone());
        predefined.chain(created).collect()
    }

    /// Creates a network.
    pub async fn create(&self, body: NetworkCreate) -> Result<NetworkCreated, Error> {
        let created = self.local_networks.create(body).await.map_err(|error| self.network_error(&error))?;
        self.publish_network_event(&created, Action::Create);
        Ok(NetworkCreated { id: created.inspect.id.clone(), warning: created.warning() })
    }

    /// Removes a network by its complete ID. It must not have containers.
    pub async fn remove(&self, id: &str) -> Result<(), Error> {
        if self.local_networks.find(id).is_some_and(|definition| definition.inspect.config_only) {
            self.remove_idle_instances_now().await;
        }
        let removed = self.local_networks.remove(id).await.map_err(|error| self.network_error(&error))?;
        self.publish_network_event(&removed, Action::Destroy);
        Ok(())
    }

    /// Removes the networks without containers that match the filters `until`, `label` and `label!`. Returns their
    /// names.
    pub async fn prune(&self, filters: Filters) -> Result<Vec<String>, Error> {
        let until = parse_until(&filters)?;
        let mut pruned = Vec::new();
        for definition in self.local_networks.all() {
            let network = &definition.inspect;
            let is_kept = network.config_only
                || definition.is_instance()
                || filters.has("label!") && filters.has_labels("label!", &network.labels);
            let is_selected = until.is_none_or(|until| network.created < until)
                && filters.has_labels("label", &network.labels);
            // Networks that are in use, or were removed meanwhile, are skipped.
            if is_selected && !is_kept && self.remove(&network.id).await.is_ok() {
                pruned.push(network.name.clone());
            }
        }
        let attributes = [("reclaimed", "0".to_owned())];
        self.events.publish(EventSubject::pruned(PrunedObjects::Networks), Action::Prune, attributes);
        Ok(pruned)
    }

    pub(super) fn publish_network_event(&self, definition: &NetworkDefinition, action: Action) {
        let NetworkInspect { id, name, driver, .. } = &definition.inspect;
        self.events.publish(EventSubject::network(id, name, driver), action, []);
    }

    /// Converts an error, and adds the names of the containers to that of a network in use.
    pub(super) fn network_error(&self, error: &local_network::Error) -> Error {
        let kind = match error.kind() {
            local_network::ErrorKind::NotFound => ErrorKind::NotFound,
            local_network::ErrorKind::Conflict => ErrorKind::Conflict,
            local_network::ErrorKind::Invalid => ErrorKind::Invalid,
            local_network::ErrorKind::Forbidden => ErrorKind::Forbidden,
            local_network::ErrorKind::NotImplemented => ErrorKind::NotImplemented,
            local_network::ErrorKind::Internal => ErrorKind::Internal,
        };
        let local_network::Error::InUse { network, containers } = error else {
            return Error::new(kind, error.to_string());
        };
        let id = self.local_networks.find(network).map(|definition| definition.inspect.id.clone());
        let endpoint = |container: &String| {
            let name = self.table.find(container).map(|entry| entry.name()).unwrap_or_default();
            let endpoint = endpoint_id(container, id.as_deref().unwrap_or_default());
            format!("name:\"{name}\" id:\"{}\"", format::short_id(&endpoint))
        };
        let endpoints: Vec<String> = containers.iter().map(endpoint).collect();
        Error::new(kind, format!("error while removing network: {error} ({})", endpoints.join(", ")))
    }
}

/// Returns one of the predefined networks that every host has. `bridge` is the host's address on the default bridge.
fn predefined_network(name: &str, id: &str, bridge: Ipv4Net, ipv6: Option<&Ipv6Subnet>) -> NetworkInspect {
    let mut network = NetworkInspect {
        name: name.to_owned(),
        id: id.to_owned(),
        scope: "local".into(),
        driver: if name == "none" { "null" } else { name }.to_owned(),
        enable_ipv4: true,
        ipam: NetworkIpam { driver: "default".into(), ..NetworkIpam::default() },
        ..NetworkInspect::default()
    };
    if name == "bridge" {
        network.ipam.config.push(NetworkIpamConfig {
            subnet: bridge.network().to_string(),
            gateway: bridge.address().to_string(),
            ..NetworkIpamConfig::default()
        });
        network.enable_ipv6 = ipv6.is_some();
        network.ipam.config.extend(ipv6.map(|ipv6| NetworkIpamConfig {
            subnet: ipv6.subnet.to_string(),
            gateway: ipv6.gateway.to_string(),
            ..NetworkIpamConfig::default()
        }));
        network.options = [
            ("com.docker.network.bridge.default_bridge", "true"),
            ("com.docker.network.bridge.name", Bridge::Open.name()),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    }
    network
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_has_three_predefined_networks_and_bridge_has_a_subnet() {
        let bridge = "172.29.0.1/16".parse().unwrap();

        let all: Vec<NetworkInspect> =
            NETWORK_IDS.iter().map(|(name, id)| predefined_network(name, id, bridge, None)).collect();

        let summaries: Vec<_> = all
            .iter()
            .map(|network| (network.name.as_str(), network.driver.as_str(), network.ipam.config.len()))
            .collect();
        assert_eq!(summaries, [("bridge", "bridge", 1), ("host", "host", 0), ("none", "null", 0)]);
        let pool = &all[0].ipam.config[0];
        assert_eq!((pool.subnet.as_str(), pool.gateway.as_str()), ("172.29.0.0/16", "172.29.0.1"));
    }
}
