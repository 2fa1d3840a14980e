//! Allocation of a subnet and a VXLAN network identifier (VNI) for each overlay network.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use model::{Cluster, Network, NetworkId, NetworkSpec, Subnet};
use store::{Draft, View};

/// The first VNI that is allocated, as in Swarm; lower ones are left for users to choose.
const VNI_MIN: u32 = 4096;
/// A VNI has 24 bits.
const VNI_MAX: u32 = (1 << 24) - 1;

/// The networks without a subnet or VNI, with the reason.
pub(crate) type UnallocatedNetworks = BTreeMap<NetworkId, AllocationError>;

/// Allocates subnets and VNIs, for the ingress network first, then for older networks first.
pub(crate) fn plan(draft: &mut Draft) -> UnallocatedNetworks {
    let mut unallocated = UnallocatedNetworks::new();
    let mut waiting: Vec<Arc<Network>> = draft.view().unallocated_networks().cloned().collect();
    waiting.sort_by_key(|network| (!network.spec.ingress, network.meta.created_at, network.id));
    for network in waiting {
        if let Err(reason) = allocate(draft, &network) {
            unallocated.insert(network.id, reason);
        }
    }
    unallocated
}

/// An error in the allocation of a subnet or VNI. The message continues a sentence that starts with the
/// network's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllocationError {
    /// The requested subnet overlaps with that of another network.
    SubnetTaken(String),
    /// The address pools have no free subnet.
    PoolsExhausted(String),
    /// The requested VNI is invalid or in use, or none is free.
    VniUnavailable(String),
}

impl fmt::Display for AllocationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SubnetTaken(message) | Self::PoolsExhausted(message) | Self::VniUnavailable(message) => {
                f.write_str(message)
            }
        }
    }
}

/// Returns an error if a network with this spec could not get a subnet and a VNI. Subnets requested by
/// existing networks count as taken even before they are allocated.
pub fn check_network(view: &View, spec: &NetworkSpec) -> Result<(), AllocationError> {
    let claimed = |other: &Network| other.subnet.or_else(|| requested_subnet(&other.spec));
    subnet_for(view, spec, &claimed).and_then(|_| vni_for(view, spec)).map(|_| ())
}

fn allocate(draft: &mut Draft, network: &Network) -> Result<(), AllocationError> {
    let cluster = draft.view().cluster().cloned();
    let mut last =
        cluster.as_ref().map(|cluster| (cluster.last_subnet, cluster.last_vni)).unwrap_or_default();
    let subnet = match network.subnet {
        Some(subnet) => subnet,
        None => {
            let found = subnet_for(draft.view(), &network.spec, &|other| other.subnet)?;
            if found.is_from_pool {
                last.0 = Some(found.subnet);
            }
            found.subnet
        }
    };
    let vni = match network.vni {
        Some(vni) => vni,
        None => {
            let found = vni_for(draft.view(), &network.spec)?;
            if !found.is_requested {
                last.1 = Some(found.vni);
            }
            found.vni
        }
    };
    draft.put(Network { subnet: Some(subnet), vni: Some(vni), ..network.clone() });
    if let Some(cluster) = cluster {
        draft.put(Cluster { last_subnet: last.0, last_vni: last.1, ..(*cluster).clone() });
    }
    Ok(())
}

/// A free subnet; `is_from_pool` is `false` if the user requested it.
struct FreeSubnet {
    subnet: Subnet,
    is_from_pool: bool,
}

fn requested_subnet(spec: &NetworkSpec) -> Option<Subnet> {
    spec.ipam.pools.iter().find_map(|pool| pool.subnet)
}

/// Returns the requested subnet or a free one that overlaps with no other, nor with the networks of the nodes'
/// hosts; `subnet_of` returns the subnet that a network occupies.
fn subnet_for(
    view: &View,
    spec: &NetworkSpec,
    subnet_of: &dyn Fn(&Network) -> Option<Subnet>,
) -> Result<FreeSubnet, AllocationError> {
    let mut occupied: Vec<(Subnet, &str)> = Vec::new();
    for other in view.networks() {
        let Some(first) = subnet_of(other) else { continue };
        let subnets = [first].into_iter().chain(other.spec.additional_subnets());
        occupied.extend(subnets.map(|subnet| (subnet, other.spec.name.as_str())));
    }
    let proxy_subnet = view.cluster().and_then(|cluster| cluster.spec.labels.extensions().proxy_subnet);
    for requested in spec.ipam.pools.iter().filter_map(|pool| pool.subnet) {
        if let Some(subnet) = proxy_subnet.filter(|subnet| subnet.overlaps(requested)) {
            let reason = format!("cannot have subnet {requested}: the proxy subnet is {subnet}");
            return Err(AllocationError::SubnetTaken(reason));
        }
        if let Some((subnet, other)) = occupied.iter().find(|(subnet, _)| subnet.overlaps(requested)) {
            let reason = format!("cannot have subnet {requested}: network {other} has {subnet}");
            return Err(AllocationError::SubnetTaken(reason));
        }
    }
    if let Some(subnet) = requested_subnet(spec) {
        return Ok(FreeSubnet { subnet, is_from_pool: false });
    }
    let cluster = view.cluster().ok_or_else(|| {
        AllocationError::PoolsExhausted("has no subnet: there is no cluster to take one from".to_owned())
    })?;
    let of_networks: Vec<Subnet> = occupied.iter().map(|(subnet, _)| *subnet).collect();

    let allocate_beside = |is_avoided: &dyn Fn(&Subnet) -> bool| {
        let mut occupied: Vec<Subnet> = view.host_networks().filter(is_avoided).collect();
        occupied.extend(&of_networks);
        occupied.extend(proxy_subnet);
        occupied.sort();
        allocate_from_pools(cluster, &occupied)
    };
    // A route to a whole pool, such as a company's 10.0.0.0/8, cannot be avoided within that pool.
    let leaves_room = |net: &Subnet| {
        !cluster.address_pools.iter().any(|pool| net.prefix <= pool.prefix && net.overlaps(*pool))
    };
    let subnet = allocate_beside(&|_| true).or_else(|| allocate_beside(&leaves_room)).ok_or_else(|| {
        let pools: Vec<String> = cluster.address_pools.iter().map(Subnet::to_string).collect();
        let prefix = cluster.subnet_prefix;
        let pools = pools.join(", ");
        let by_hosts = match allocate_beside(&|_| false) {
            Some(_) => " or overlaps with a network of a node; choose one with --subnet",
            None => "",
        };
        AllocationError::PoolsExhausted(format!(
            "has no subnet: every /{prefix} of the address pool {pools} is taken{by_hosts}"
        ))
    })?;
    Ok(FreeSubnet { subnet, is_from_pool: true })
}

/// Allocates a subnet from the pools, next-fit: behind the last allocated one, or else the first free one.
fn allocate_from_pools(cluster: &Cluster, occupied: &[Subnet]) -> Option<Subnet> {
    let (pools, prefix) = (&cluster.address_pools, cluster.subnet_prefix);
    let after_last = || {
        let last = cluster.last_subnet?;
        let at = pools.iter().position(|pool| pool.contains(last.base))?;
        let in_same_pool = first_free(pools[at], prefix, occupied, first(last) + last.size());
        in_same_pool.or_else(|| first_of(&pools[at + 1..], prefix, occupied))
    };
    after_last().or_else(|| first_of(pools, prefix, occupied))
}

fn first_of(pools: &[Subnet], prefix: u8, occupied: &[Subnet]) -> Option<Subnet> {
    pools.iter().find_map(|pool| first_free(*pool, prefix, occupied, 0))
}

/// Returns the first free subnet of this prefix length in a pool that does not start before `from`.
/// `occupied` must be sorted.
fn first_free(pool: Subnet, prefix: u8, occupied: &[Subnet], from: u64) -> Option<Subnet> {
    let size = Subnet { base: pool.base, prefix }.size();
    let end = first(pool) + pool.size();
    let mut start = first(pool).max(from).next_multiple_of(size);
    for other in occupied {
        let other_end = first(*other) + other.size();
        if first(*other) >= start + size {
            break;
        }
        if other_end > start {
            start = other_end.next_multiple_of(size);
        }
    }
    let base = Ipv4Addr::from_bits(u32::try_from(start).ok()?);
    (start + size <= end).then_some(Subnet { base, prefix })
}

fn first(subnet: Subnet) -> u64 {
    subnet.base.to_bits().into()
}

/// A free VNI; `is_requested` is `true` if the user chose it.
struct FreeVni {
    vni: u32,
    is_requested: bool,
}

fn vni_for(view: &View, spec: &NetworkSpec) -> Result<FreeVni, AllocationError> {
    let refuse = |message: String| Err(AllocationError::VniUnavailable(message));
    let used_vnis: BTreeSet<u32> = view.networks().filter_map(|other| other.vni).collect();
    if let Some(list) = spec.driver_opts.get(model::NetworkSpec::VNI_OPTION) {
        let requested_vni = list.split(',').next().and_then(|text| text.trim().parse().ok());
        return match requested_vni {
            Some(0) => refuse("cannot have VXLAN id 0: it is no network's".to_owned()),
            Some(vni) if vni > VNI_MAX => {
                refuse(format!("cannot have VXLAN id {vni}: it is above {VNI_MAX}"))
            }
            Some(vni) if used_vnis.contains(&vni) => {
                refuse(format!("cannot have VXLAN id {vni}: another network has it"))
            }
            Some(vni) => Ok(FreeVni { vni, is_requested: true }),
            None => refuse(format!("cannot have VXLAN id {list:?}: it is not a number")),
        };
    }
    let last = view.cluster().and_then(|cluster| cluster.last_vni).unwrap_or(VNI_MIN - 1);
    let free = (last + 1..=VNI_MAX).chain(VNI_MIN..=last).find(|vni| !used_vnis.contains(vni));
    match free {
        Some(vni) => Ok(FreeVni { vni, is_requested: false }),
        None => refuse(format!("has no VXLAN id: all from {VNI_MIN} to {VNI_MAX} are taken")),
    }
}
