//! The choice of a network's subnet and gateway. Pure.

use std::net::Ipv4Addr;

use network::{Ipv4Net, SubnetPool, TUNNEL_SUBNET, default_subnets};

use crate::Error;
use crate::error::ErrorKind;

const PREFIX_MAX: u8 = SubnetPool::SIZE_MAX;
pub(crate) const OVERLAP_MESSAGE: &str =
    "invalid pool request: Pool overlaps with other one on this address space";

/// The addresses that a user requests for a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SubnetRequest {
    /// `None` requests a free subnet.
    pub subnet: Option<Ipv4Net>,
    /// The part of the subnet from which addresses are allocated.
    pub range: Option<Ipv4Net>,
    /// `None` requests the first address.
    pub gateway: Option<Ipv4Addr>,
}

/// Chooses the subnet and the gateway of a network. It must not overlap with other networks of this host; a
/// default subnet must not overlap with the host's routes and addresses (`touched`) either, while a user may
/// intend such an overlap. Without `pools`, a default subnet comes from those of Docker.
pub fn choose_subnet(
    desired: &SubnetRequest,
    pools: &[SubnetPool],
    others: &[Ipv4Net],
    touched: &[Ipv4Net],
) -> Result<(Ipv4Net, Ipv4Addr), Error> {
    let overlaps_any = |subnet: Ipv4Net, used: &[Ipv4Net]| used.iter().any(|net| net.overlaps(subnet));
    let subnet = match desired.subnet {
        Some(subnet) if !(1..=PREFIX_MAX).contains(&subnet.prefix()) => {
            return Err(Error::invalid(format!(
                "invalid network config:\ninvalid subnet {subnet}: its prefix must have from 1 to {PREFIX_MAX} bits"
            )));
        }
        Some(subnet) if !is_assignable(subnet.network().address()) => {
            return Err(Error::invalid(format!(
                "invalid network config:\ninvalid subnet {subnet}: its addresses are every host's own, or reserved"
            )));
        }
        Some(subnet) if overlaps_any(subnet, others) => {
            return Err(Error::new(ErrorKind::Forbidden, OVERLAP_MESSAGE));
        }
        // The route to the bridge would replace that to the other nodes.
        Some(subnet) if touched.contains(&TUNNEL_SUBNET) && subnet.overlaps(TUNNEL_SUBNET) => {
            let text = format!("{OVERLAP_MESSAGE}: the tunnels between nodes use {TUNNEL_SUBNET}");
            return Err(Error::new(ErrorKind::Forbidden, text));
        }
        Some(subnet) => subnet,
        None => {
            let is_free =
                |subnet: &Ipv4Net| !overlaps_any(*subnet, others) && !overlaps_any(*subnet, touched);
            let free = match pools {
                [] => default_subnets().find(is_free),
                pools => pools.iter().flat_map(|pool| pool.subnets()).find(is_free),
            };
            let none = || Error::invalid("all predefined address pools have been fully subnetted");
            free.ok_or_else(none)?
        }
    };
    let base = desired.range.unwrap_or(subnet).network().address();
    // The first address of a subnet is its network address.
    let first = base.max(Ipv4Addr::from_bits(subnet.network().address().to_bits() + 1));
    Ok((subnet, desired.gateway.unwrap_or(first)))
}

/// Returns `true` if hosts can have addresses of this range: it is not loopback, multicast or reserved.
pub fn is_assignable(address: Ipv4Addr) -> bool {
    const MULTICAST_AND_RESERVED: u8 = 224;
    let [first, ..] = address.octets();
    !address.is_loopback() && (1..MULTICAST_AND_RESERVED).contains(&first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nets(text: &str) -> Vec<Ipv4Net> {
        text.split_whitespace().map(|word| word.parse().unwrap()).collect()
    }

    /// Checks a request in the notation `s=` subnet, `r=` range, `g=` gateway.
    fn check(desired: &str, others: &str, touched: &str, expected: &str) {
        let value = |key: &str| desired.split_whitespace().find_map(|word| word.strip_prefix(key));
        let request = SubnetRequest {
            subnet: value("s=").map(|text| text.parse().unwrap()),
            range: value("r=").map(|text| text.parse().unwrap()),
            gateway: value("g=").map(|text| text.parse().unwrap()),
        };

        let chosen = choose_subnet(&request, &[], &nets(others), &nets(touched));

        let output =
            chosen.map_or_else(|error| error.to_string(), |(net, gateway)| format!("{net} {gateway}"));
        assert!(output.contains(expected), "{desired} beside {others} and {touched}: {output}");
    }

    #[test]
    fn first_free_subnet_of_the_default_pools_is_chosen() {
        check("", "", "", "172.17.0.0/16 172.17.0.1");
        check("", "172.17.0.0/16", "", "172.18.0.0/16 172.18.0.1");
        check("", "172.17.0.0/16 172.19.4.0/24", "172.18.0.7/32", "172.20.0.0/16");
        check("", "172.16.0.0/12", "", "192.168.0.0/20 192.168.0.1");
        check("", "172.16.0.0/12 192.168.0.0/20", "192.168.17.0/24", "192.168.32.0/20");
        check(
            "",
            "172.16.0.0/12",
            "192.168.0.0/16",
            "all predefined address pools have been fully subnetted",
        );
        check("", "", "10.0.0.0/8 0.0.0.0/1", "172.17.0.0/16");
    }

    #[test]
    fn requested_subnets_are_accepted_unless_in_use() {
        check("s=10.9.0.0/24", "172.17.0.0/16", "10.9.0.0/16", "10.9.0.0/24 10.9.0.1");
        check("s=10.9.0.0/24 g=10.9.0.254", "", "", "10.9.0.0/24 10.9.0.254");
        check("s=10.9.0.0/24 r=10.9.0.128/25", "", "", "10.9.0.0/24 10.9.0.128");
        check("s=10.9.0.0/24 r=10.9.0.0/25", "", "", "10.9.0.0/24 10.9.0.1");
        check("s=10.9.0.0/30", "", "", "10.9.0.0/30 10.9.0.1");
        check("s=10.9.0.0/24", "10.9.0.128/25", "", "Pool overlaps with other one on this address space");
        check("s=10.9.0.0/24", "10.0.0.0/8", "", "Pool overlaps with other one on this address space");
        check("s=198.19.0.0/24", "", "", "198.19.0.0/24 198.19.0.1");
        check("s=198.19.0.0/24", "", "198.19.0.0/16", "the tunnels between nodes use 198.19.0.0/16");
        check("s=10.9.0.0/31", "", "", "its prefix must have from 1 to 30 bits");
        check("s=0.0.0.0/0", "", "", "its prefix must have from 1 to 30 bits");
        for subnet in ["127.0.0.0/24", "224.0.0.0/24", "255.1.0.0/16", "0.0.0.0/8"] {
            check(&format!("s={subnet}"), "", "", "every host's own, or reserved");
        }
    }

    #[test]
    fn configured_pools_replace_the_default_pools() {
        let pools =
            ["10.8.0.0/23", "10.20.0.0/24"].map(|base| SubnetPool::new(base.parse().unwrap(), 24).unwrap());
        let choose = |others: &str| {
            let chosen =
                choose_subnet(&SubnetRequest::default(), &pools, &nets(others), &nets("10.8.0.7/32"));
            chosen.map_or_else(|error| error.to_string(), |(subnet, _)| subnet.to_string())
        };

        assert_eq!(choose(""), "10.8.1.0/24");
        assert_eq!(choose("10.8.1.0/24"), "10.20.0.0/24");
        assert!(choose("10.8.1.0/24 10.20.0.0/24").contains("fully subnetted"));
    }
}
