//! The choice of the host's addresses on its own bridges. Pure.

use std::net::Ipv4Addr;

use crate::bridge::PerBridge;
use crate::host_networks::{HostNetwork, conflicting_subnets};
use crate::settings::{Settings, default_subnets};
use crate::{Bridge, Error, Ipv4Net};

/// What an earlier process left of a bridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExistingBridge {
    pub(crate) address: Ipv4Net,
    pub(crate) has_containers: bool,
}

/// Chooses the addresses of both bridges. One with containers keeps its address, whatever the settings say.
/// `reserved` are the subnets of local networks.
pub(crate) fn choose(
    settings: &Settings,
    existing: &PerBridge<Option<ExistingBridge>>,
    networks: &[HostNetwork],
    reserved: &[Ipv4Net],
) -> Result<PerBridge<Ipv4Net>, Error> {
    let is_foreign = |network: &&HostNetwork| Bridge::ALL.iter().all(|bridge| bridge.name() != network.link);
    let networks: Vec<_> = networks.iter().filter(is_foreign).cloned().collect();
    let in_use = |bridge| existing.of(bridge).filter(|found| found.has_containers).map(|found| found.address);
    let mut taken: Vec<_> =
        Bridge::ALL.into_iter().filter_map(in_use).chain(reserved.iter().copied()).collect();
    PerBridge::make(|bridge| {
        let previous = existing.of(bridge).map(|found| found.address);
        let address = in_use(bridge)
            .or_else(|| first_free(bridge, settings, &networks, &taken))
            .or_else(|| previous.filter(|previous| !overlaps_any(*previous, &taken)))
            .ok_or(Error::NoFreeSubnet { bridge: bridge.name() })?;
        taken.push(address);
        Ok(address)
    })
}

/// Returns `bip` if it is free, or else the first address of the first free subnet of the pools or of the defaults.
fn first_free(
    bridge: Bridge,
    settings: &Settings,
    networks: &[HostNetwork],
    taken: &[Ipv4Net],
) -> Option<Ipv4Net> {
    let avoided =
        |configured: &[Ipv4Net]| [conflicting_subnets(networks, configured), taken.to_vec()].concat();
    let bip = settings.bip.filter(|bip| bridge == Bridge::Open && !overlaps_any(*bip, &avoided(&[*bip])));
    bip.or_else(|| {
        let of_pools = settings.address_pools.iter().find_map(|pool| {
            let avoided = avoided(&[pool.base()]);
            pool.subnets().find(|subnet| !overlaps_any(*subnet, &avoided))
        });
        let avoided = avoided(&[]);
        let subnet = of_pools.or_else(|| defaults(bridge).find(|subnet| !overlaps_any(*subnet, &avoided)))?;
        Ipv4Net::new(Ipv4Addr::from_bits(subnet.address().to_bits() + 1), subnet.prefix())
    })
}

/// Returns the usual subnet of a bridge, then the others from the end, since local networks take them from the start.
fn defaults(bridge: Bridge) -> impl Iterator<Item = Ipv4Net> {
    let usual = match bridge {
        Bridge::Open => 17,
        Bridge::Isolated => 31,
    };
    let wide = [usual].into_iter().chain((17..=30).rev());
    let wide = wide.filter_map(|second| Ipv4Net::new(Ipv4Addr::new(172, second, 0, 0), 16));
    wide.chain(default_subnets().rev())
}

fn overlaps_any(subnet: Ipv4Net, others: &[Ipv4Net]) -> bool {
    others.iter().any(|other| other.overlaps(subnet))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SubnetPool;
    use crate::host_networks::Origin;

    /// Checks the addresses of the default bridge and of the gateway bridge. `busy` and `idle` are an existing default
    /// bridge with and without containers.
    #[track_caller]
    fn check(host: &str, expected: &str) {
        let (mut settings, mut networks, mut reserved) = (Settings::default(), Vec::new(), Vec::new());
        let mut existing = PerBridge::make(|_| Ok(None)).unwrap();
        for (key, net) in host.split_whitespace().map(|word| word.split_once('=').unwrap()) {
            let net: Ipv4Net = net.parse().unwrap();
            let network =
                |origin, link: &str| HostNetwork { origin, subnet: net.network(), link: link.into() };
            match key {
                "bip" => settings.bip = Some(net),
                "pool" => settings.address_pools.extend(SubnetPool::new(net, 24)),
                "link" => networks.push(network(Origin::Address, "docker0")),
                "route" => networks.push(network(Origin::Route, "eth0")),
                "local" => reserved.push(net),
                _ => {
                    *existing.of_mut(Bridge::Open) =
                        Some(ExistingBridge { address: net, has_containers: key == "busy" });
                    networks.push(network(Origin::Address, Bridge::Open.name()));
                }
            }
        }

        let chosen = choose(&settings, &existing, &networks, &reserved);

        let text = chosen.map(|all| format!("{} {}", all.of(Bridge::Open), all.of(Bridge::Isolated)));
        assert_eq!(text.as_deref().unwrap_or("none"), expected, "{host}");
    }

    #[test]
    fn networks_of_the_host_are_avoided() {
        check("", "172.17.0.1/16 172.31.0.1/16");
        check("link=172.17.0.1/16", "172.30.0.1/16 172.31.0.1/16");
        check("route=172.31.4.0/24 local=172.30.0.0/16", "172.17.0.1/16 172.29.0.1/16");
        check("route=172.16.0.0/12 link=192.168.250.7/24", "192.168.224.1/20 192.168.208.1/20");
        check("route=172.16.0.0/12 route=192.168.0.0/16", "none");
    }

    #[test]
    fn configured_ranges_are_used_unless_they_are_taken() {
        check("bip=10.9.0.254/24", "10.9.0.254/24 172.31.0.1/16");
        check("bip=172.31.0.1/24", "172.31.0.1/24 172.30.0.1/16");
        check("bip=10.9.0.1/24 link=10.9.0.1/24", "172.17.0.1/16 172.31.0.1/16");
        check("bip=10.9.0.1/24 route=10.9.0.0/24", "172.17.0.1/16 172.31.0.1/16");
        check("bip=10.9.0.1/24 route=10.0.0.0/8", "10.9.0.1/24 172.31.0.1/16");
        check("pool=10.9.0.0/16 route=10.0.0.0/8 route=10.9.1.0/24", "10.9.0.1/24 10.9.2.1/24");
        check("pool=10.9.0.0/16 bip=10.9.0.1/23 local=10.9.2.0/24", "10.9.0.1/23 10.9.3.1/24");
        check("pool=10.9.0.0/24", "10.9.0.1/24 172.31.0.1/16");
    }

    #[test]
    fn only_a_bridge_without_containers_changes_its_address() {
        check("busy=172.17.0.1/16 bip=10.9.0.1/24", "172.17.0.1/16 172.31.0.1/16");
        check("idle=172.17.0.1/16 bip=10.9.0.1/24", "10.9.0.1/24 172.31.0.1/16");
        check("idle=10.9.0.1/24 bip=10.9.0.1/24", "10.9.0.1/24 172.31.0.1/16");
        check("idle=172.17.0.1/16 route=172.17.3.0/24", "172.30.0.1/16 172.31.0.1/16");
        check("busy=172.31.0.1/24", "172.31.0.1/24 172.30.0.1/16");
    }
}
