//! The networks that containers can be connected to: predefined, user-defined and cluster networks.

use std::net::Ipv4Addr;
use std::sync::Arc;

use engine_json::container::EndpointSettings;
use local_network::NetworkDefinition;
use network::{DEFAULT_NETWORK, Ipv4Net, Ipv6Net};

use crate::events::EventSubject;
use crate::inspect::NETWORK_IDS;
use crate::overlays::{AttachableNetwork, attach_error};
use crate::{Error, ErrorKind, NetworkService};

/// A network that containers can be connected to.
#[derive(Clone)]
pub(crate) struct ContainerNetwork {
    /// The ID in the Engine API.
    pub id: String,
    pub name: String,
    pub driver: String,
    origin: NetworkOrigin,
}

/// The origin of a network.
#[derive(Clone)]
enum NetworkOrigin {
    /// A network that every host has.
    Predefined,
    /// A user-defined network of this host.
    Local(Arc<NetworkDefinition>),
    /// An attachable network of the cluster.
    Cluster(AttachableNetwork),
}

impl ContainerNetwork {
    fn predefined(name: &str, id: &str) -> ContainerNetwork {
        let driver = if name == "none" { "null" } else { name }.to_owned();
        ContainerNetwork {
            id: id.to_owned(),
            name: name.to_owned(),
            driver,
            origin: NetworkOrigin::Predefined,
        }
    }

    pub(super) fn local(definition: Arc<NetworkDefinition>) -> ContainerNetwork {
        let inspect = &definition.inspect;
        let (id, name, driver) = (inspect.id.clone(), inspect.name.clone(), inspect.driver.clone());
        ContainerNetwork { id, name, driver, origin: NetworkOrigin::Local(definition) }
    }

    fn cluster(overlay: AttachableNetwork) -> ContainerNetwork {
        let (id, name) = (overlay.id.clone(), overlay.name.clone());
        ContainerNetwork { id, name, driver: "overlay".to_owned(), origin: NetworkOrigin::Cluster(overlay) }
    }

    /// Returns the ID under which the crate `network` knows it.
    pub(crate) fn local_network_id(&self) -> &str {
        match self.origin {
            NetworkOrigin::Predefined => DEFAULT_NETWORK,
            NetworkOrigin::Local(_) | NetworkOrigin::Cluster(_) => &self.id,
        }
    }

    /// Returns `true` if containers can resolve each other's names on the network.
    pub(crate) fn has_dns(&self) -> bool {
        match self.origin {
            NetworkOrigin::Predefined => false,
            NetworkOrigin::Local(_) | NetworkOrigin::Cluster(_) => true,
        }
    }

    /// Returns `true` if this engine maintains the network's DNS names, and not the cluster.
    pub(crate) fn has_local_dns(&self) -> bool {
        matches!(self.origin, NetworkOrigin::Local(_))
    }

    /// Returns the cluster network, or `None` for local ones.
    pub(crate) fn overlay(&self) -> Option<&AttachableNetwork> {
        match &self.origin {
            NetworkOrigin::Cluster(overlay) => Some(overlay),
            NetworkOrigin::Predefined | NetworkOrigin::Local(_) => None,
        }
    }

    pub(crate) fn is_overlay(&self) -> bool {
        self.overlay().is_some()
    }

    pub(crate) fn is_internal(&self) -> bool {
        match &self.origin {
            NetworkOrigin::Predefined => false,
            NetworkOrigin::Local(definition) => definition.inspect.internal,
            NetworkOrigin::Cluster(overlay) => overlay.is_internal,
        }
    }

    /// Returns the subnets that the user has chosen. Addresses can be requested only in these.
    pub(crate) fn user_subnets(&self) -> Vec<Ipv4Net> {
        match &self.origin {
            NetworkOrigin::Predefined => Vec::new(),
            NetworkOrigin::Local(definition) => {
                definition.subnet().filter(|_| definition.has_chosen_subnet).into_iter().collect()
            }
            NetworkOrigin::Cluster(overlay) => overlay.user_subnets(),
        }
    }

    /// Returns the IPv6 subnet in which addresses can be requested.
    pub(crate) fn ipv6_subnet(&self) -> Option<Ipv6Net> {
        match &self.origin {
            NetworkOrigin::Predefined | NetworkOrigin::Cluster(_) => None,
            NetworkOrigin::Local(definition) => definition.ipv6_subnet(),
        }
    }

    /// Returns the host address for published ports without one, if the network has its own default.
    pub(crate) fn default_host_ip(&self) -> Option<Ipv4Addr> {
        match &self.origin {
            NetworkOrigin::Predefined | NetworkOrigin::Cluster(_) => None,
            NetworkOrigin::Local(definition) => definition.host_address(),
        }
    }

    pub(crate) fn event_subject(&self) -> EventSubject {
        EventSubject::network(&self.id, &self.name, &self.driver)
    }
}

impl NetworkService {
    /// Returns a network by a container's endpoint: by the network ID in `settings` or else by name. Cluster networks
    /// are found only among `overlays`.
    pub(crate) fn find_known_network(
        &self,
        name: &str,
        settings: &EndpointSettings,
        overlays: &[AttachableNetwork],
    ) -> Result<ContainerNetwork, Error> {
        if let Some((name, id)) =
            NETWORK_IDS.iter().find(|(predefined_name, id)| *predefined_name == name || *id == name)
        {
            return Ok(ContainerNetwork::predefined(name, id));
        }
        let network_id = Some(settings.network_id.as_str()).filter(|id| !id.is_empty());
        let name_or_id = network_id.unwrap_or(name);
        if let Some(overlay) =
            overlays.iter().find(|overlay| overlay.id == name_or_id || overlay.name == name_or_id)
        {
            return Ok(ContainerNetwork::cluster(overlay.clone()));
        }
        // The name of a removed network may be a prefix of another one's ID.
        let exact =
            || self.local_networks.find(name).filter(|it| it.inspect.name == name || it.inspect.id == name);
        let definition = network_id.and_then(|id| self.local_networks.find(id)).or_else(exact);
        if definition.as_ref().is_some_and(|definition| definition.inspect.config_only) {
            return Err(Error::new(
                ErrorKind::Forbidden,
                format!("cannot join the configuration-only network {name}"),
            ));
        }
        definition.map(ContainerNetwork::local).ok_or_else(|| not_found(name))
    }

    /// Returns a network by a name or ID given by the user. The cluster is asked for networks unknown to this host.
    pub(crate) async fn find_network(&self, name: &str) -> Result<ContainerNetwork, Error> {
        // Managers decide whether an instance can be joined.
        if let Ok(network) = self.find_known_network(name, &EndpointSettings::default(), &[])
            && !matches!(&network.origin, NetworkOrigin::Local(definition) if definition.is_instance())
        {
            return Ok(network);
        }
        if self.local_networks.find(name).is_some_and(|it| it.inspect.config_only && it.inspect.name == name)
        {
            return self.find_known_network(name, &EndpointSettings::default(), &[]);
        }
        let mut by_prefix = self.list();
        by_prefix
            .retain(|network| network.scope == "local" && !name.is_empty() && network.id.starts_with(name));
        let error = match self.cluster_networks.find(name).await {
            Ok(overlay) if !overlay.name.eq_ignore_ascii_case(name) && !by_prefix.is_empty() => {
                return Err(ambiguous(name));
            }
            Ok(AttachableNetwork { node_network: Some(network), .. }) => {
                return self.reserve_instance(&network).await;
            }
            Ok(overlay) => return Ok(ContainerNetwork::cluster(overlay)),
            Err(error) => error,
        };
        // Names take precedence over ID prefixes, even if their networks cannot be joined.
        let is_prefix = error.kind() == ErrorKind::NotFound
            || error.kind() == ErrorKind::Unavailable && name.len() >= format::SHORT_ID_LENGTH;
        match by_prefix.as_slice() {
            [network] if is_prefix && matches!(network.name.as_str(), "host" | "none") => {
                Err(Error::invalid(format!("{name} is an ID of the network {}: use its name", network.name)))
            }
            [network] if is_prefix => self.find_known_network(&network.id, &EndpointSettings::default(), &[]),
            [_, _, ..] if is_prefix => Err(ambiguous(name)),
            _ => Err(attach_error(name, error)),
        }
    }

    /// Asks the managers for the name of the attachable network with this ID, name or ID prefix.
    pub async fn cluster_network_name(&self, reference: &str) -> Result<String, Error> {
        Ok(self.cluster_networks.find(reference).await?.name)
    }
}

fn ambiguous(prefix: &str) -> Error {
    Error::invalid(format!("network {prefix} is ambiguous: use a longer ID prefix"))
}

fn not_found(name: &str) -> Error {
    Error::not_found(format!("network {name} not found"))
}
