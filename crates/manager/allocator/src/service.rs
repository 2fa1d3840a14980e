//! Allocation of published ports and virtual IPs for services.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Endpoint, EndpointMode, Network, Service, ServiceId, VirtualIp};
use store::{Draft, View};

use crate::address::AddressPools;
use crate::attachment;
use crate::error::WaitReason;
use crate::network::UnallocatedNetworks;
use crate::port::PortTable;

/// The services without the endpoint of their spec, with the reason.
pub(crate) type WaitingServices = BTreeMap<ServiceId, WaitReason>;

/// Allocates the endpoints that differ from their spec. Repeats until no further one succeeds, as a service
/// may wait for what another releases. A service that cannot get everything keeps its present endpoint.
pub(crate) fn plan(
    draft: &mut Draft,
    address_pools: &mut AddressPools,
    unallocated: &UnallocatedNetworks,
) -> WaitingServices {
    let view = draft.view();
    let candidates = view.services_awaiting_endpoints().into_iter();
    let mut left: Vec<Arc<Service>> =
        candidates.filter(|service| !is_current(view, service)).cloned().collect();
    let mut waiting = WaitingServices::new();
    if left.is_empty() {
        return waiting;
    }
    let mut ports = PortTable::for_services(view, left.iter());
    loop {
        let before = left.len();
        left.retain(|service| match allocate(draft.view(), service, &ports, address_pools, unallocated) {
            Ok(endpoint) => {
                commit(draft, service, endpoint, &mut ports, address_pools);
                waiting.remove(&service.id);
                false
            }
            Err(reason) => {
                waiting.insert(service.id, reason);
                true
            }
        });
        if left.len() == before || left.is_empty() {
            return waiting;
        }
    }
}

/// Updates the reasons of the waiting services. Resources have only become scarcer since, so all of them
/// still wait.
pub(crate) fn update_reasons(
    view: &View,
    address_pools: &mut AddressPools,
    unallocated: &UnallocatedNetworks,
    waiting: &mut WaitingServices,
) {
    if waiting.is_empty() {
        return;
    }
    let ports = PortTable::for_services(view, waiting.keys().filter_map(|id| view.service(*id)));
    for (service, reason) in waiting {
        let Some(service) = view.service(*service) else { continue };
        if let Err(current_reason) = allocate(view, service, &ports, address_pools, unallocated) {
            *reason = current_reason;
        }
    }
}

/// Returns `true` if the service has the endpoint of its spec.
fn is_current(view: &View, service: &Service) -> bool {
    if service.endpoint.spec.as_ref() != Some(&service.spec.endpoint) {
        return false;
    }
    let allocated_networks = service.endpoint.virtual_ips.iter().map(|vip| vip.network);
    vip_networks(view, service)
        .is_ok_and(|networks| networks.iter().map(|network| network.id).eq(allocated_networks))
}

/// Returns the networks on which the service needs a virtual IP.
fn vip_networks(view: &View, service: &Service) -> Result<Vec<Arc<Network>>, WaitReason> {
    match service.spec.endpoint.mode {
        EndpointMode::Vip => attachment::networks(view, &service.spec.task, &service.spec.endpoint),
        EndpointMode::Dnsrr => Ok(Vec::new()),
    }
}

fn allocate(
    view: &View,
    service: &Service,
    ports: &PortTable,
    address_pools: &mut AddressPools,
    unallocated: &UnallocatedNetworks,
) -> Result<Endpoint, WaitReason> {
    let networks = vip_networks(view, service)?;
    attachment::check_ready(&networks, unallocated)?;
    let ports = ports.choose(service)?;
    let virtual_ips = allocate_addresses(view, service, &networks, address_pools)?;
    Ok(Endpoint { spec: Some(service.spec.endpoint.clone()), ports, virtual_ips })
}

/// Allocates an address on each network where the service has none; on failure, none is allocated.
fn allocate_addresses(
    view: &View,
    service: &Service,
    networks: &[Arc<Network>],
    address_pools: &mut AddressPools,
) -> Result<Vec<VirtualIp>, WaitReason> {
    let mut all = Vec::with_capacity(networks.len());
    let mut new_vips: Vec<VirtualIp> = Vec::new();
    for network in networks {
        if let Some(existing_vip) = service.endpoint.virtual_ips.iter().find(|vip| vip.network == network.id)
        {
            all.push(existing_vip.clone());
            continue;
        }
        match address_pools.allocate(view, network) {
            Ok(address) => {
                let vip = VirtualIp { network: network.id, address };
                new_vips.push(vip.clone());
                all.push(vip);
            }
            Err(reason) => {
                new_vips.iter().for_each(|vip| address_pools.release(vip.network, vip.address));
                return Err(reason);
            }
        }
    }
    Ok(all)
}

fn commit(
    draft: &mut Draft,
    service: &Service,
    endpoint: Endpoint,
    ports: &mut PortTable,
    address_pools: &mut AddressPools,
) {
    ports.replace(service, &endpoint.ports);
    let is_kept = |old: &VirtualIp| endpoint.virtual_ips.iter().any(|vip| vip == old);
    for new in endpoint.virtual_ips.iter().filter(|vip| !service.endpoint.virtual_ips.contains(vip)) {
        address_pools.confirm(new.network, new.address);
    }
    for old in service.endpoint.virtual_ips.iter().filter(|old| !is_kept(old)) {
        address_pools.release(old.network, old.address);
    }
    draft.put(Service { endpoint, ..service.clone() });
}
