//! The network settings of a new cluster: encryption, a private proxy subnet, and the address pool of overlays.
//!
//! They are stored with the cluster, since one of format 6 or lower may lack the first two, and has to open a port first.

use std::net::Ipv4Addr;

use crate::{ClusterLabels, Invalid, Subnet};

/// The pool from which subnets are allocated, as in Swarm.
const POOL: Subnet = Subnet { base: Ipv4Addr::new(10, 0, 0, 0), prefix: 8 };
/// The prefix length of a chosen proxy subnet.
const PROXY_PREFIX: u8 = 16;

impl Subnet {
    /// The addresses of the proxies. As the proxy subnet, it means that they are not translated.
    pub const PROXIES: Self = Self { base: Ipv4Addr::new(198, 18, 0, 0), prefix: 16 };

    /// Returns `true` for a range such as a company's 10.0.0.0/8, which does not tell which of its parts are in use.
    pub fn is_summary(self) -> bool {
        self.prefix < PROXY_PREFIX
    }
}

impl ClusterLabels {
    /// Turns encryption on and chooses a private proxy subnet, each unless it has a value. `used` are the networks of the
    /// hosts and of the cluster, and `pools` its address pools.
    pub fn add_network_defaults(&mut self, used: &[Subnet], pools: &[Subnet]) -> Result<(), Invalid> {
        if !self.contains_key(label::PROXY_SUBNET.name) {
            let subnet = proxy_subnet(used, pools)
                .ok_or_else(|| Invalid::because("no private subnet is free: name one with --proxy-subnet"))?;
            self.insert(label::PROXY_SUBNET.name.to_owned(), subnet.to_string());
        }
        if !self.contains_key(label::DATA_PATH_ENCRYPTION.name) {
            self.insert(label::DATA_PATH_ENCRYPTION.name.to_owned(), true.to_string());
        }
        Ok(())
    }
}

fn proxy_subnet(used: &[Subnet], pools: &[Subnet]) -> Option<Subnet> {
    // A larger pool can do without the proxy subnet.
    let small_pools = pools.iter().filter(|pool| !pool.is_summary());
    let mut avoided: Vec<Subnet> = used.iter().chain(small_pools).copied().collect();
    if let Some(subnet) = first_free(proxy_candidates(), &avoided) {
        return Some(subnet);
    }
    avoided.retain(|subnet| !subnet.is_summary());
    first_free(proxy_candidates(), &avoided)
}

/// Overlays take their subnets from 10.0.0.0 upwards, and bridges from 172.17.0.0.
fn proxy_candidates() -> impl Iterator<Item = Subnet> {
    let bases = (128..=254).rev().map(|second| Ipv4Addr::new(10, second, 0, 0));
    bases.chain([Ipv4Addr::new(172, 16, 0, 0)]).map(|base| Subnet { base, prefix: PROXY_PREFIX })
}

/// Returns 10.0.0.0/8, or its largest free part if a host uses its start. The first overlays are allocated there, before
/// the managers know the neighbouring hosts.
pub fn default_address_pool(host_networks: &[Subnet]) -> Subnet {
    // A route to the whole pool cannot be avoided.
    let used: Vec<Subnet> = host_networks.iter().copied().filter(|it| it.prefix > POOL.prefix).collect();
    let start = Subnet { base: POOL.base, prefix: 16 };
    if !used.iter().any(|subnet| subnet.overlaps(start)) {
        return POOL;
    }
    // Each part is larger than the proxy subnet, which it may contain.
    let parts = (POOL.prefix + 1..PROXY_PREFIX).flat_map(|prefix| {
        let seconds = (0..=u8::MAX).step_by(1 << (16 - prefix));
        seconds.map(move |second| Subnet { base: Ipv4Addr::new(10, second, 0, 0), prefix })
    });
    first_free(parts, &used).unwrap_or(POOL)
}

fn first_free(mut candidates: impl Iterator<Item = Subnet>, used: &[Subnet]) -> Option<Subnet> {
    candidates.find(|candidate| !used.iter().any(|subnet| subnet.overlaps(*candidate)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Labels;

    fn subnets(text: &str) -> Vec<Subnet> {
        text.split_whitespace().map(|subnet| subnet.parse().unwrap()).collect()
    }

    #[test]
    fn cluster_without_settings_is_encrypted_and_has_a_free_proxy_subnet() {
        for (used, pools, expected) in [
            ("10.1.0.0/16", "10.0.0.0/8", "10.254.0.0/16"),
            ("10.254.3.0/24 10.253.0.7/32", "10.0.0.0/8", "10.252.0.0/16"),
            ("", "10.254.0.0/16", "10.253.0.0/16"),
            ("10.0.0.0/8", "", "172.16.0.0/16"),
            ("10.0.0.0/8 172.16.0.0/12 10.254.0.0/24", "", "10.253.0.0/16"),
        ] {
            let mut labels = ClusterLabels::from(Labels::new());

            labels.add_network_defaults(&subnets(used), &subnets(pools)).unwrap();

            assert!(labels.extensions().encrypts_data_path);
            assert_eq!(labels.extensions().proxy_subnet, expected.parse().ok(), "{used}, {pools}");
        }
    }

    #[test]
    fn explicit_values_are_kept_and_need_no_free_subnet() {
        let everything: Vec<Subnet> = proxy_candidates().collect();
        let chosen = Labels::from([
            (label::DATA_PATH_ENCRYPTION.name.to_owned(), "false".to_owned()),
            (label::PROXY_SUBNET.name.to_owned(), Subnet::PROXIES.to_string()),
        ]);
        let mut labels = ClusterLabels::from(chosen.clone());

        labels.add_network_defaults(&everything, &[]).unwrap();

        assert_eq!(labels.to_map(), chosen);
        assert_eq!((labels.validate().is_ok(), labels.extensions().proxy_subnet), (true, None));
        assert!(ClusterLabels::from(Labels::new()).add_network_defaults(&everything, &[]).is_err());
    }

    #[test]
    fn pool_avoids_hosts_at_its_start() {
        for (hosts, expected) in [
            ("192.0.2.0/24 10.1.0.0/24", "10.0.0.0/8"),
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("10.0.1.0/24 10.0.0.0/8", "10.128.0.0/9"),
            ("10.200.0.0/24 10.0.0.0/24", "10.64.0.0/10"),
            ("10.0.0.0/9 10.128.0.0/9", "10.0.0.0/8"),
        ] {
            assert_eq!(default_address_pool(&subnets(hosts)).to_string(), expected, "{hosts}");
        }
    }
}
