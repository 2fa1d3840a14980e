//! Attachment of standalone containers to the overlays of the cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent::{AttachError, Attachments};
use async_trait::async_trait;
use engine::{AttachableNetwork, AttachedContainer, Engine, Error, ErrorKind, OverlayEndpoint};
use model::{Attachment, AttachmentId, NetworkId, NodeId};
use network::{LocalAttachmentStatus, LocalInterface, Network};
use tokio::sync::watch;
use tonic::Code;

use super::{Networks, PortTakeoverError};

/// Timeout for finding out whether this host is part of a cluster.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a network to be applied on this node.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for telling managers about a removed container. The next periodic check repeats it.
const DETACH_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for attachments without a container, and for the reverse.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a container could not be attached again.
const REATTACH_BACKOFF: Duration = Duration::from_secs(5);

/// The overlays of the cluster, for standalone containers of this host.
#[derive(Clone)]
pub struct Overlays {
    network: Network,
    access: watch::Sender<ClusterAccess>,
    /// The attachments that this process has requested and not released.
    requested: Arc<Mutex<BTreeMap<AttachmentId, AttachmentKey>>>,
}

thread_safe::declare!(Overlays { network, access, requested });

/// The access to a cluster.
#[derive(Clone)]
pub enum ClusterAccess {
    /// This process does not know yet.
    Unknown,
    /// The host is not part of a cluster.
    Inactive,
    /// The host is a node that is locked or cannot start.
    Stopped,
    /// The host is a node.
    Active(Arc<Cluster>),
}

/// The cluster, as a node accesses it.
pub struct Cluster {
    pub node: NodeId,
    /// The managers, which create attachments.
    pub managers: Attachments,
    /// The networks that are applied on this node.
    pub networks: Networks,
}

/// A container on a network.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AttachmentKey {
    container: String,
    network: NetworkId,
}

impl Overlays {
    pub fn new(network: Network) -> Self {
        Self { network, access: watch::channel(ClusterAccess::Unknown).0, requested: Arc::default() }
    }

    /// Sets the access to a cluster.
    pub fn set(&self, access: ClusterAccess) {
        self.access.send_replace(access);
    }

    /// Sets the access to a cluster, unless it is known already.
    pub fn set_if_unknown(&self, known: ClusterAccess) {
        self.access.send_if_modified(|access| {
            let is_unknown = matches!(access, ClusterAccess::Unknown);
            if is_unknown {
                *access = known;
            }
            is_unknown
        });
    }

    /// Returns the services that this host knows on an overlay, by name.
    pub fn services_on(&self, network: NetworkId) -> BTreeMap<String, engine_json::NetworkService> {
        match &*self.access.borrow() {
            ClusterAccess::Active(cluster) => cluster.networks.dns_server.services_on(network),
            ClusterAccess::Unknown | ClusterAccess::Inactive | ClusterAccess::Stopped => BTreeMap::new(),
        }
    }

    /// Returns the networks of the cluster that are in use on this host.
    pub fn in_use(&self) -> Vec<model::Network> {
        match &*self.access.borrow() {
            ClusterAccess::Active(cluster) => cluster.networks.cluster_networks(),
            ClusterAccess::Unknown | ClusterAccess::Inactive | ClusterAccess::Stopped => Vec::new(),
        }
    }

    /// Returns the published ports of the cluster on which this host cannot listen.
    pub fn port_failures(&self) -> Vec<model::PortFailure> {
        match &*self.access.borrow() {
            ClusterAccess::Active(cluster) => cluster.networks.port_failures().borrow().clone(),
            ClusterAccess::Unknown | ClusterAccess::Inactive | ClusterAccess::Stopped => Vec::new(),
        }
    }

    /// Serves a published TCP port although another program still holds it. Returns once new connections reach the proxy.
    pub async fn take_over_port(&self, port: u16) -> Result<(), PortTakeoverError> {
        let access = self.access.borrow().clone();
        match access {
            ClusterAccess::Active(cluster) => cluster.networks.take_over_port(port).await,
            ClusterAccess::Unknown | ClusterAccess::Inactive | ClusterAccess::Stopped => {
                Err(PortTakeoverError::NoCluster)
            }
        }
    }

    /// Releases the attachments of containers that no longer exist, periodically and forever. These containers exited
    /// unnoticed, or while no manager was reachable.
    pub async fn release_unused_forever(&self) -> std::convert::Infallible {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let ClusterAccess::Active(cluster) = self.access.borrow().clone() else { continue };
            let attachments = cluster.attachments();
            if attachments.is_empty() {
                continue;
            }
            let local = self.network.local_attachments();
            let unused = unused_attachments(&attachments, &self.lock_requested(), &local);
            if !unused.is_empty()
                && let Err(error) = cluster.managers.detach(&unused).await
            {
                tracing::debug!(%error, "cannot release the network attachments of removed containers yet");
            }
        }
    }

    /// Requests the attachments that running containers lack, periodically and forever. Managers have none for a node
    /// that has joined again, or after a restore of an older backup, and would give the addresses to others.
    pub async fn reattach_forever(&self, engine: &Engine) -> std::convert::Infallible {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let ClusterAccess::Active(cluster) = self.access.borrow().clone() else { continue };
            let mut has_failed = false;
            for endpoint in cluster.unattached(engine.overlay_endpoints()) {
                let container = endpoint.container.clone();
                let result = match cluster.managers.find(&endpoint.network_id).await {
                    // Containers are left alone while managers are unreachable or refuse this node.
                    Err(error) if error.code != Code::NotFound => Err(docker_error(error)),
                    Ok(_) | Err(_) => engine.reattach(endpoint).await,
                };
                if let Err(error) = result {
                    tracing::warn!(container, %error, "cannot attach a container to its overlay again yet");
                    has_failed = true;
                }
            }
            if has_failed {
                tokio::time::sleep(REATTACH_BACKOFF).await;
            }
        }
    }

    fn lock_requested(&self) -> MutexGuard<'_, BTreeMap<AttachmentId, AttachmentKey>> {
        // Every change is a single step.
        self.requested.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn cluster(&self, network: &str) -> Result<Arc<Cluster>, Error> {
        let mut access = self.access.subscribe();
        let known = access.wait_for(|access| !matches!(access, ClusterAccess::Unknown));
        match tokio::time::timeout(START_TIMEOUT, known).await.map(|known| known.map(|access| access.clone()))
        {
            Ok(Ok(ClusterAccess::Active(cluster))) => Ok(cluster),
            Ok(Ok(ClusterAccess::Inactive | ClusterAccess::Stopped)) => {
                Err(Error::not_found(format!("network {network} not found")))
            }
            Ok(Ok(ClusterAccess::Unknown) | Err(_)) | Err(_) => {
                Err(Error::new(ErrorKind::Unavailable, "this node has not started yet"))
            }
        }
    }
}

impl Cluster {
    /// Returns the attachments that managers hold for containers of this node.
    fn attachments(&self) -> Vec<(NetworkId, Attachment)> {
        let attachments_of = |network: model::Network| {
            network.attachments.into_iter().map(move |attachment| (network.id, attachment))
        };
        let all = self.networks.cluster_networks().into_iter().flat_map(attachments_of);
        all.filter(|(_, attachment)| attachment.node == self.node).collect()
    }

    /// Returns the endpoints for which managers hold no attachment.
    fn unattached(&self, mut endpoints: Vec<OverlayEndpoint>) -> Vec<OverlayEndpoint> {
        for (network, Attachment { container, address, .. }) in self.attachments() {
            let attached = OverlayEndpoint { container, network_id: network.to_string(), address };
            endpoints.retain(|endpoint| *endpoint != attached);
        }
        endpoints
    }
}

/// Returns the attachments that no container uses or is about to use.
fn unused_attachments(
    attachments: &[(NetworkId, Attachment)],
    requested: &BTreeMap<AttachmentId, AttachmentKey>,
    local: &BTreeMap<String, LocalAttachmentStatus>,
) -> Vec<AttachmentId> {
    let is_used = |network: &NetworkId, attachment: &Attachment| {
        let network = network.to_string();
        let interfaces = local.get(&attachment.container).into_iter().flat_map(|it| &it.interfaces);
        let is_attached = |it: &LocalInterface| it.network == network && it.address == attachment.address;
        requested.contains_key(&attachment.id) || interfaces.into_iter().any(is_attached)
    };
    let unused = attachments.iter().filter(|(network, attachment)| !is_used(network, attachment));
    unused.map(|(_, attachment)| attachment.id).collect()
}

#[async_trait]
impl engine::ClusterNetworks for Overlays {
    fn is_outside_cluster(&self) -> bool {
        matches!(*self.access.borrow(), ClusterAccess::Inactive)
    }

    async fn find(&self, name: &str) -> Result<AttachableNetwork, Error> {
        let cluster = self.cluster(name).await?;
        let network = cluster.managers.find(name).await.map_err(docker_error)?;
        let chosen: Vec<_> =
            network.spec.ipam.pools.iter().filter_map(|pool| Some(pool.subnet?.to_string())).collect();
        Ok(AttachableNetwork {
            id: network.id.to_string(),
            name: network.spec.name.clone(),
            is_internal: network.spec.internal,
            subnet_chosen: (!chosen.is_empty()).then(|| chosen.join(",")),
            node_network: (!network.spec.is_overlay()).then(|| Box::new(network.clone())),
        })
    }

    async fn attach_container(
        &self,
        network_id: &str,
        container: AttachedContainer,
    ) -> Result<std::net::Ipv4Addr, Error> {
        let cluster = self.cluster(network_id).await?;
        let network: NetworkId =
            network_id.parse().map_err(|_| Error::not_found(format!("network {network_id} not found")))?;
        let AttachedContainer { container, names, address } = container;
        let (id, key) = (
            AttachmentId::from_bits(rand::random()),
            AttachmentKey { container: container.clone(), network },
        );
        {
            let mut requested = self.lock_requested();
            requested.retain(|_, other| *other != key);
            requested.insert(id, key);
        }
        let request = agent::AttachedContainer { id, container: container.clone(), names, address };
        let attached = match cluster.managers.attach(network, request).await {
            Ok(attachment) => {
                let applied = cluster.networks.wait_for_attachment(id, NETWORK_TIMEOUT).await;
                applied.map(|()| attachment.address).map_err(|error| Error::internal(&error))
            }
            Err(error) => Err(docker_error(error)),
        };
        if attached.is_err() {
            // An address must stay reserved while an interface has it.
            let interfaces = self.network.local_attachment(&container).unwrap_or_default().interfaces;
            if interfaces.iter().any(|interface| interface.network == network_id) {
                self.lock_requested().remove(&id);
            } else {
                self.detach_container(&container, Some(network_id)).await;
            }
        }
        attached
    }

    async fn detach_container(&self, container: &str, network_id: Option<&str>) {
        let is_selected = |network: NetworkId| network_id.is_none_or(|id| id == network.to_string());
        let mut released: Vec<AttachmentId> = {
            let mut requested = self.lock_requested();
            let is_released = |_: &AttachmentId, key: &mut AttachmentKey| {
                key.container == container && is_selected(key.network)
            };
            requested.extract_if(.., is_released).map(|(id, _)| id).collect()
        };
        let ClusterAccess::Active(cluster) = self.access.borrow().clone() else { return };
        let attachments = cluster.attachments().into_iter();
        let matching = attachments
            .filter(|(network, attachment)| attachment.container == container && is_selected(*network));
        released.extend(matching.map(|(_, attachment)| attachment.id));
        if !released.is_empty() {
            let result = tokio::time::timeout(DETACH_TIMEOUT, cluster.managers.detach(&released)).await;
            if !matches!(result, Ok(Ok(()))) {
                tracing::info!(container, "its network attachments in the cluster are released later");
            }
        }
    }
}

/// Converts an error of a manager to Docker's error.
fn docker_error(error: AttachError) -> Error {
    let AttachError { code, message } = error;
    match code {
        Code::NotFound => Error::not_found(message),
        Code::InvalidArgument => Error::invalid(message),
        Code::AlreadyExists => Error::new(ErrorKind::Forbidden, message),
        Code::PermissionDenied => {
            Error::new(ErrorKind::Forbidden, format!("rpc error: code = PermissionDenied desc = {message}"))
        }
        Code::Unimplemented => Error::new(ErrorKind::NotImplemented, message),
        Code::Unavailable => Error::new(ErrorKind::Unavailable, message),
        _ => Error::conflict(message),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const NETWORK: NetworkId = NetworkId::from_bits(9);

    fn attachment(id: u128, container: &str, host: u8) -> (NetworkId, Attachment) {
        let attachment = Attachment {
            id: AttachmentId::from_bits(id),
            node: NodeId::from_bits(1),
            container: container.into(),
            address: Ipv4Addr::new(10, 0, 1, host),
            names: Vec::new(),
        };
        (NETWORK, attachment)
    }

    #[test]
    fn attachments_are_unused_without_a_running_or_starting_container() {
        let attachments = [
            attachment(1, "running", 5),
            attachment(2, "starting", 6),
            attachment(3, "gone", 7),
            attachment(4, "running", 8),
        ];
        let key = AttachmentKey { container: "starting".into(), network: NETWORK };
        let requested = [(AttachmentId::from_bits(2), key)].into();
        let interface = LocalInterface {
            network: NETWORK.to_string(),
            name: "eth0".into(),
            address: Ipv4Addr::new(10, 0, 1, 5),
            prefix: 24,
            gateway: Ipv4Addr::UNSPECIFIED,
            ipv6: None,
            mac: [2, 0, 0, 0, 0, 5],
            options: network::InterfaceOptions::default(),
        };
        let local = LocalAttachmentStatus { interfaces: vec![interface], ..LocalAttachmentStatus::default() };
        let local = [("running".to_owned(), local)].into();

        let unused = unused_attachments(&attachments, &requested, &local);

        assert_eq!(unused, [3, 4].map(AttachmentId::from_bits));
    }
}
