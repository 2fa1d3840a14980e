//! Virtual IPs that services ask for.
//!
//! Nothing else gets such an address once a service or a release asks for it. Whatever has got it earlier, by chance, gets another one:
//! a service here, and a task by its eviction in `orchestrator`.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use model::{
    EndpointMode, Mode, Network, RestartCondition, Service, ServiceId, ServiceSpec, Task, TaskAddress,
    VirtualIp,
};
use store::{Draft, View};

use crate::address::{self, AddressPools, AddressStatus};

/// The reason why a service cannot have the virtual IP that it asks for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FixedAddressError {
    #[error(
        "{address} cannot be a virtual IP on network {network}: that needs an overlay, and the endpoint mode vip"
    )]
    NoVirtualIp { network: String, address: Ipv4Addr },
    #[error(
        "{address} is in no subnet of network {network}: give the network such a subnet, or choose another address"
    )]
    OutOfSubnet { network: String, address: Ipv4Addr },
    #[error("{address} on network {network} is reserved, or belongs to a container: choose another address")]
    Reserved { network: String, address: Ipv4Addr },
    #[error("{address} on network {network} belongs to service {service}: choose another address")]
    InUse { network: String, address: Ipv4Addr, service: String },
    #[error(
        "a task has {address} on network {network}: replace it with `drover service update --force {service}`"
    )]
    InUseByTask { network: String, address: Ipv4Addr, service: String },
}

/// Returns an error if a spec asks for an address that [`plan`](crate::plan) cannot give it. Its networks must be ids.
///
/// Only the services of one stack yield addresses to each other, so that a release can exchange or rename them.
pub fn check_fixed_addresses(
    view: &View,
    spec: &ServiceSpec,
    previous: Option<&Service>,
) -> Result<(), FixedAddressError> {
    let stack = spec.stack();
    let is_foreign = |other: &Service| {
        previous.is_none_or(|own| own.id != other.id) && (stack.is_none() || other.spec.stack() != stack)
    };
    for attached in spec.task.networks.iter().filter_map(|it| view.network(it.target.parse().ok()?)) {
        let Some(address) = requested_by(spec, attached) else { continue };
        let network = attached.spec.name.clone();
        if !attached.spec.is_overlay() || spec.endpoint.mode != EndpointMode::Vip {
            return Err(FixedAddressError::NoVirtualIp { network, address });
        }
        // A network of the same deployment has no allocated subnet yet.
        let configured = attached.spec.ipam.pools.iter().filter_map(|pool| pool.subnet);
        let Some(subnet) = attached.subnets().chain(configured).find(|subnet| subnet.contains(address))
        else {
            return Err(FixedAddressError::OutOfSubnet { network, address });
        };
        if !address::is_assignable(attached, subnet, address) {
            return Err(FixedAddressError::Reserved { network, address });
        }
        if previous.is_some_and(|own| requested_by(&own.spec, attached) == Some(address)) {
            continue;
        }
        let mut users = view.services_with_fixed_addresses();
        users.retain(|other| other.active_specs().any(|it| requested_by(it, attached) == Some(address)));
        users.extend(service_with(view, attached, address));
        if let Some(other) = users.into_iter().find(|other| is_foreign(other)) {
            return Err(FixedAddressError::InUse { network, address, service: other.spec.name.clone() });
        }
        let holder = task_with(view, attached, address).and_then(|task| view.service(task.service));
        if let Some(other) = holder.filter(|other| is_foreign(other) || !replaces_evicted_tasks(&other.spec))
        {
            return Err(FixedAddressError::InUseByTask {
                network,
                address,
                service: other.spec.name.clone(),
            });
        }
    }
    Ok(())
}

fn replaces_evicted_tasks(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Mode::Replicated { .. })
        && spec.task.restart.as_ref().is_none_or(|policy| policy.condition != RestartCondition::None)
}

/// Returns the addresses of a network that services ask for, including those that a release has yet to write.
pub(crate) fn requested(view: &View, network: &Network) -> BTreeSet<Ipv4Addr> {
    let services = view.services_with_fixed_addresses();
    let specs = services.into_iter().flat_map(|service| service.active_specs()).chain(view.queued_specs());
    specs.filter_map(|spec| requested_by(spec, network)).collect()
}

fn requested_by(spec: &ServiceSpec, network: &Network) -> Option<Ipv4Addr> {
    let address = *spec.labels.extensions().fixed_addresses.get(&network.spec.name)?;
    let targets = [network.spec.name.clone(), network.id.to_string()];
    spec.task.networks.iter().any(|attachment| targets.contains(&attachment.target)).then_some(address)
}

/// Replaces virtual IPs by the requested ones. A service keeps its present one until the requested one is free.
pub(crate) fn plan(draft: &mut Draft, pools: &mut AddressPools) {
    let view = draft.view().clone();
    for (service, vip) in view.awaited_virtual_ips() {
        let Some(network) = view.network(vip.network) else { continue };
        let holder = service_with(draft.view(), network, vip.address);
        let by_chance = holder.filter(|it| requested_by(&it.spec, network) != Some(vip.address));
        if let Some(holder) = by_chance.map(|it| it.id)
            && let Ok(address) = pools.allocate(draft.view(), network)
        {
            pools.confirm(network.id, address);
            set_virtual_ip(draft, holder, VirtualIp { network: network.id, address });
        }
        if address::address_status(draft.view(), network, vip.address) == Ok(AddressStatus::Free) {
            set_virtual_ip(draft, service, vip);
        }
    }
}

fn set_virtual_ip(draft: &mut Draft, service: ServiceId, new: VirtualIp) {
    let Some(service) = draft.view().service(service) else { return };
    let mut service = Service::clone(service);
    if let Some(vip) = service.endpoint.virtual_ips.iter_mut().find(|vip| vip.network == new.network) {
        *vip = new;
    }
    draft.put(service);
}

fn service_with<'a>(view: &'a View, network: &Network, address: Ipv4Addr) -> Option<&'a Arc<Service>> {
    let vip = VirtualIp { network: network.id, address };
    view.services().find(|service| service.endpoint.virtual_ips.contains(&vip))
}

fn task_with<'a>(view: &'a View, network: &Network, address: Ipv4Addr) -> Option<&'a Arc<Task>> {
    let held = TaskAddress { network: network.id, address };
    view.tasks().find(|task| task.addresses.contains(&held) && !task.has_released_place())
}
