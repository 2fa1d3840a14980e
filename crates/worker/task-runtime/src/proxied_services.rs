//! The virtual IPs that go through the proxy instead of the kernel: balanced ports, and all TCP ports of services that
//! have a planned gap or scale from zero. The proxy has to see the latter also while there are replicas, or the service would seem
//! unused.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::SocketAddrV4;
use std::time::Duration;

use agent::{NetworkState, OverlayChange, ServiceEndpoint};
use dataplane::Dataplane;
use ingress::{Backend, VirtualIp, VirtualIpDelta};
use model::{NetworkId, ServiceId};
use network::{ContainerListener, Network, ProxiedDestinations};

use crate::NetworkError;

const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The proxied virtual IPs, by their network and service.
pub(crate) type VirtualIps = BTreeMap<(NetworkId, ServiceId), VirtualIp>;

pub(crate) fn virtual_ips(state: &NetworkState) -> VirtualIps {
    let services = state
        .overlays
        .iter()
        .flat_map(|overlay| overlay.services.iter().map(move |service| (overlay, service)));
    let proxied = services.filter_map(|(overlay, service)| {
        let policy = state.policies.get(&service.id);
        let policy =
            policy.filter(|policy| policy.holds_clients() || !policy.traffic.balanced_ports.is_empty())?;
        let virtual_ip = VirtualIp {
            network: overlay.id.to_string(),
            address: service.virtual_ip?,
            service_id: service.id.to_string(),
            service: service.name.clone(),
            http_ports: policy.traffic.balanced_ports.clone(),
            has_all_ports: policy.holds_clients(),
            backends: backends(&overlay.endpoints, service.id),
        };
        Some(((overlay.id, service.id), virtual_ip))
    });
    proxied.collect()
}

/// Returns what the containers on each network redirect.
pub(crate) fn destinations(virtual_ips: &VirtualIps) -> BTreeMap<String, ProxiedDestinations> {
    let mut networks = BTreeMap::<String, ProxiedDestinations>::new();
    for VirtualIp { network, address, http_ports, has_all_ports, .. } in virtual_ips.values() {
        let destinations = networks.entry(network.clone()).or_default();
        destinations.addresses.extend(has_all_ports.then_some(address));
        destinations.ports.extend(http_ports.iter().map(|port| SocketAddrV4::new(*address, *port)));
    }
    networks
}

pub(crate) fn table_entries(virtual_ips: VirtualIps) -> BTreeMap<String, VirtualIp> {
    virtual_ips.into_iter().map(|((network, service), entry)| (key(network, service), entry)).collect()
}

pub(crate) fn deltas(
    proxied: &VirtualIps,
    overlays: &BTreeMap<NetworkId, OverlayChange>,
) -> Vec<VirtualIpDelta> {
    let mut changed = BTreeSet::<(NetworkId, ServiceId)>::new();
    for (network, OverlayChange { endpoints, .. }) in overlays {
        let services = endpoints.removed.iter().chain(&endpoints.added).map(|it| (*network, it.service));
        changed.extend(services.filter(|service| proxied.contains_key(service)));
    }
    let deltas = changed.into_iter().filter_map(|(network, service)| {
        let endpoints = &overlays.get(&network)?.endpoints;
        let (removed, added) = (backends(&endpoints.removed, service), backends(&endpoints.added, service));
        (removed != added).then(|| VirtualIpDelta { key: key(network, service), removed, added })
    });
    deltas.collect()
}

fn key(network: NetworkId, service: ServiceId) -> String {
    format!("{network}/{service}")
}

fn backends(endpoints: &[ServiceEndpoint], service: ServiceId) -> Vec<Backend> {
    let ready = endpoints.iter().filter(|endpoint| endpoint.service == service && endpoint.is_ready);
    let backend = |endpoint: &ServiceEndpoint| Backend {
        version: endpoint.spec_version.0,
        ..Backend::new((endpoint.address, 0).into(), endpoint.task.to_string())
    };
    ready.map(backend).collect()
}

/// Gives the proxy the listeners in the containers of this host, whenever they change.
pub async fn send_container_listeners_forever(network: Network, dataplane: Dataplane) -> Infallible {
    let mut listeners = network.container_listeners();
    loop {
        let current = listeners.borrow_and_update().clone().into_iter();
        let containers = current.map(|(id, ContainerListener { listener, namespace, networks })| {
            (id, ingress::ContainerListener { listener, namespace, networks })
        });
        let dataplane = dataplane.clone();
        let send = move || dataplane.set_containers(containers.collect()).map_err(NetworkError::from);
        match blocking_task::spawn_blocking(send).await.map_err(NetworkError::from).flatten() {
            Ok(()) => listeners.changed().await.expect("`network` has the sender"),
            Err(error) => {
                let error = format::error_chain(&error);
                tracing::warn!(error, "connections to virtual IPs wait for the proxy; retrying");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}
