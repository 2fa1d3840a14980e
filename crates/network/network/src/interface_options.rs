//! The optional settings of a container's interface: link-local addresses and sysctls.

use std::fmt;
use std::net::IpAddr;

use netlink::Batch;

use crate::ipv6::enable_ipv6;
use crate::namespace::set_sysctl;
use crate::{Error, Ipv4Net, Ipv6Net};

/// The placeholder for the interface in the name of a sysctl.
const INTERFACE_PLACEHOLDER: &str = "IFNAME";

/// The optional settings of a container's interface.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InterfaceOptions {
    /// Additional addresses, in 169.254.0.0/16 or fe80::/64.
    pub link_local: Vec<IpAddr>,
    /// Set when the interface is created; programs in the container may change them later.
    pub sysctls: Vec<InterfaceSysctl>,
}

/// A sysctl of an interface with its value, such as `net.ipv4.conf.IFNAME.log_martians=1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InterfaceSysctl {
    protocol: String,
    group: String,
    name: String,
    value: String,
}

impl InterfaceSysctl {
    /// Parses a sysctl; `None` unless it is one of the interface. The placeholder may have any case, as the docker CLI
    /// converts options to lower case.
    pub fn parse(text: &str) -> Option<InterfaceSysctl> {
        let (key, value) = text.split_once('=')?;
        let parts: Vec<&str> = key.trim().split('.').collect();
        let ["net", protocol @ ("ipv4" | "ipv6" | "mpls"), group, interface, name] = parts[..] else {
            return None;
        };
        // The parts become a path.
        let is_word =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let value = value.trim();
        let is_valid = is_word(group) && is_word(name) && is_word(value.trim_start_matches('-'));
        (is_valid && interface.eq_ignore_ascii_case(INTERFACE_PLACEHOLDER)).then(|| InterfaceSysctl {
            protocol: protocol.to_owned(),
            group: group.to_owned(),
            name: name.to_owned(),
            value: value.to_owned(),
        })
    }

    /// Returns `true` if the sysctl turns IPv6 off.
    pub fn disables_ipv6(&self) -> bool {
        self.protocol == "ipv6" && self.name == "disable_ipv6" && self.value != "0"
    }
}

impl fmt::Display for InterfaceSysctl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let InterfaceSysctl { protocol, group, name, value } = self;
        write!(f, "net.{protocol}.{group}.{INTERFACE_PLACEHOLDER}.{name}={value}")
    }
}

impl InterfaceOptions {
    /// Sets the sysctls of a new interface. The calling thread must be in the container's namespace.
    pub(crate) fn set_sysctls(&self, interface: &str) -> Result<(), Error> {
        if self.link_local.iter().any(IpAddr::is_ipv6) {
            enable_ipv6(interface)?;
        }
        self.sysctls.iter().try_for_each(|InterfaceSysctl { protocol, group, name, value }| {
            set_sysctl(&format!("net/{protocol}/{group}/{interface}/{name}"), value)
        })
    }

    /// Adds the link-local addresses to an interface that is up.
    pub(crate) fn add_addresses(&self, batch: &mut Batch, link: u32) {
        for address in &self.link_local {
            match *address {
                IpAddr::V4(address) => {
                    batch.add_link_local_address(
                        link,
                        Ipv4Net::new(address, 16).expect("16 is a prefix length"),
                    );
                }
                IpAddr::V6(address) => batch.add_ipv6_address(link, Ipv6Net::new_assert(address, 64)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_sysctls_of_the_interface_are_accepted() {
        for (text, expected) in [
            ("net.ipv4.conf.IFNAME.log_martians=1", Some("net.ipv4.conf.IFNAME.log_martians=1")),
            (" net.ipv6.neigh.ifname.locktime = -1", Some("net.ipv6.neigh.IFNAME.locktime=-1")),
            ("net.ipv4.conf.eth0.log_martians=1", None),
            ("net.ipv4.conf.all.forwarding=1", None),
            ("net.core.conf.IFNAME.x=1", None),
            ("net.ipv4.conf.IFNAME.a/b=1", None),
            ("net.ipv4.conf.IFNAME.forwarding", None),
            ("net.ipv4.conf.IFNAME.forwarding=", None),
        ] {
            let parsed = InterfaceSysctl::parse(text).map(|sysctl| sysctl.to_string());

            assert_eq!(parsed.as_deref(), expected, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn sysctl_is_one_word_that_is_read_back(text in "net\\.ipv4\\.[a/]{1,2}\\.IFNAME\\.[a_ .]{1,2}=[1 =\n-]{1,3}") {
            if let Some(sysctl) = InterfaceSysctl::parse(&text) {
                let written = sysctl.to_string();

                prop_assert!(!written.contains([' ', '\n', '/']));
                prop_assert_eq!(InterfaceSysctl::parse(&written), Some(sysctl));
            }
        }
    }
}
