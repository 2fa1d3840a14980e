//! Networks of the cluster, and IPv4 subnets.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::str::FromStr;

use crate::{Attachment, Invalid, Labels, Meta, NetworkId, check_name};

/// A network of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Written by: `control`; by `leader` for the ingress network.
    pub id: NetworkId,
    pub meta: Meta,
    /// Written as `id`.
    pub spec: NetworkSpec,
    /// Absent until allocated. Written by: `allocator`.
    pub subnet: Option<Subnet>,
    /// The VXLAN network identifier; absent until allocated. Written by: `allocator`.
    pub vni: Option<u32>,
    /// The address allocated last. The search for a free one starts behind it, so that released addresses are reused
    /// last. Each allocation changes it. Written by: `allocator`.
    pub last_address: Option<Ipv4Addr>,
    /// The endpoints of standalone containers. They are part of the network object, so that an attachment conflicts
    /// with a concurrent removal of the network and with a concurrent allocation of the same address.
    pub attachments: Vec<Attachment>,
}

impl Network {
    /// Returns all subnets, once the first is allocated.
    pub fn subnets(&self) -> impl Iterator<Item = Subnet> {
        self.subnet.into_iter().chain(self.spec.additional_subnets().filter(|_| self.subnet.is_some()))
    }

    /// Returns the subnet that contains an address, or else the first.
    pub fn subnet_of(&self, address: Ipv4Addr) -> Option<Subnet> {
        self.subnets().find(|subnet| subnet.contains(address)).or(self.subnet)
    }

    /// Returns the user's settings for one of the subnets.
    pub fn pool_of(&self, subnet: Subnet) -> Option<&IpamPool> {
        let pools = &self.spec.ipam.pools;
        pools.iter().find(|pool| pool.subnet == Some(subnet)).or(pools.first())
    }

    /// Returns the gateway address in one of the subnets: the user's, or the first address.
    pub fn gateway_of(&self, subnet: Subnet) -> Option<Ipv4Addr> {
        let requested = self.pool_of(subnet).and_then(|pool| pool.gateway);
        requested.filter(|gateway| subnet.contains(*gateway)).or_else(|| subnet.nth(1))
    }
}

/// A predefined network that exists on every node and that services may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum PredefinedNetwork {
    /// The network namespace of the node.
    Host,
    /// The node's local bridge, which also gives every container its default route.
    Bridge,
}

impl PredefinedNetwork {
    /// Both predefined networks.
    pub const ALL: [Self; 2] = [Self::Host, Self::Bridge];

    /// Returns its name.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the id by which specs refer to it, the same in every cluster.
    pub fn id(self) -> NetworkId {
        let text = match self {
            Self::Host => "0000000000predefined0host",
            Self::Bridge => "00000000predefined0bridge",
        };
        text.parse().expect("25 digits below the highest id are an id")
    }

    /// Returns the predefined network with this id or name.
    pub fn find(target: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|network| network.name() == target || network.id().to_string() == target)
    }
}

/// The specification of a network.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkSpec {
    /// Unique in the cluster.
    pub name: String,
    pub labels: Labels,
    /// Empty means `overlay`.
    pub driver: String,
    /// Options of the driver.
    pub driver_opts: Labels,
    /// Isolates the network: its tasks have no default route.
    pub internal: bool,
    /// Allows standalone containers to attach.
    pub attachable: bool,
    /// Carries the traffic of the routing mesh; only one network does.
    pub ingress: bool,
    /// IP address management.
    pub ipam: Ipam,
    /// The name of the configuration-only network from which each node takes the settings; empty for none.
    pub config_from: String,
}

/// The IP address management (IPAM) of a network.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ipam {
    /// Empty means the built-in driver.
    pub driver: String,
    /// Options of the driver.
    pub options: Labels,
    /// The pools as specified by the user.
    pub pools: Vec<IpamPool>,
}

/// An address pool as specified by the user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct IpamPool {
    pub subnet: Option<Subnet>,
    /// The part of the subnet from which addresses are allocated.
    pub range: Option<Subnet>,
    pub gateway: Option<Ipv4Addr>,
    /// Addresses that are never allocated, by name.
    pub auxiliary: BTreeMap<String, Ipv4Addr>,
}

/// An IPv4 subnet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{base}/{prefix}")]
pub struct Subnet {
    /// The network address.
    pub base: Ipv4Addr,
    /// The prefix length, 0 to 32.
    pub prefix: u8,
}

impl Subnet {
    /// The addresses of the ingress network beyond its own subnet. No other network can have them, and the proxies of
    /// all format versions have a route to them.
    pub const INGRESS_OVERFLOW: Self = Self { base: Ipv4Addr::new(198, 19, 0, 0), prefix: 16 };

    /// Returns the prefix length of an address on a network whose subnet has `network_prefix`.
    pub fn prefix_of(address: Ipv4Addr, network_prefix: u8) -> u8 {
        if Self::INGRESS_OVERFLOW.contains(address) { Self::INGRESS_OVERFLOW.prefix } else { network_prefix }
    }

    /// Returns the subnet with this prefix length that contains `address`.
    pub fn containing(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        if prefix > 32 {
            return None;
        }
        let mask = u32::MAX.checked_shl(32 - u32::from(prefix)).unwrap_or(0);
        Some(Self { base: Ipv4Addr::from_bits(address.to_bits() & mask), prefix })
    }

    /// Returns the number of addresses.
    pub fn size(self) -> u64 {
        1 << (32 - u32::from(self.prefix))
    }

    /// Returns address number `n`, counted from the network address.
    pub fn nth(self, n: u64) -> Option<Ipv4Addr> {
        (n < self.size()).then(|| Ipv4Addr::from_bits(self.base.to_bits() + n as u32))
    }

    /// Returns `true` if the subnet contains the address.
    pub fn contains(self, address: Ipv4Addr) -> bool {
        Self::containing(address, self.prefix).is_some_and(|subnet| subnet.base == self.base)
    }

    /// Returns `true` if the address can be assigned to a host: it is neither the network address nor the broadcast
    /// address.
    pub fn has_host_address(self, address: Ipv4Addr) -> bool {
        self.contains(address) && address != self.base && Some(address) != self.nth(self.size() - 1)
    }

    /// Returns `true` if the subnets have a common address.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.base) || other.contains(self.base)
    }
}

/// The minimum prefix length of a network's subnet, which limits the memory of the allocator's bitmap.
const PREFIX_MIN: u8 = 8;
/// The maximum prefix length: beside the network, gateway and broadcast addresses, one is left to allocate.
const PREFIX_MAX: u8 = 30;
/// Address ranges that networks cannot use, each with the reason.
const UNUSABLE_RANGES: [(&str, Subnet); 4] = [
    ("is not an address of anybody", Subnet { base: Ipv4Addr::new(0, 0, 0, 0), prefix: 8 }),
    ("is a host's own", Subnet { base: Ipv4Addr::new(127, 0, 0, 0), prefix: 8 }),
    ("is for multicast and reserved", Subnet { base: Ipv4Addr::new(224, 0, 0, 0), prefix: 3 }),
    (
        "is where nodes have their addresses inside networks",
        Subnet { base: Ipv4Addr::new(198, 18, 0, 0), prefix: 15 },
    ),
];

/// Returns the reason why a subnet cannot be used, if there is one.
pub(crate) fn unusable_reason(subnet: Subnet) -> Option<String> {
    let (reason, reserved) = UNUSABLE_RANGES.iter().find(|(_, reserved)| reserved.overlaps(subnet))?;
    Some(format!("{reserved} {reason}"))
}

impl NetworkSpec {
    /// The driver option for the MTU, as in Docker.
    pub const MTU_OPTION: &str = "com.docker.network.driver.mtu";
    /// The driver option with which a user chooses the VNI.
    pub const VNI_OPTION: &str = "com.docker.network.driver.overlay.vxlanid_list";
    /// The IPAM option with which Swarm reports that released addresses are reused last.
    pub const SERIAL_OPTION: &str = "com.docker.network.ipam.serial";
    /// The driver option that requires an encrypted cluster.
    pub const ENCRYPTED_OPTION: &str = "encrypted";
    /// The reason for refusing a network that has both `config_from` and settings.
    pub const SETTINGS_BESIDE_CONFIG: &str =
        "a network with --config-from takes its addresses and options from the configuration network";

    /// Returns the driver options that have no effect on an overlay.
    pub fn ignored_options(&self) -> impl Iterator<Item = &str> {
        let options = self.driver_opts.keys().map(String::as_str).filter(|_| self.is_overlay());
        options
            .filter(|option| ![Self::MTU_OPTION, Self::VNI_OPTION, Self::ENCRYPTED_OPTION].contains(option))
    }

    /// Validates everything that does not depend on the state of the cluster.
    pub fn validate(&self) -> Result<(), Invalid> {
        check_name(&self.name)?;
        if self.ingress && !self.is_overlay() {
            return Err(Invalid::because("only overlay driver is currently supported for ingress network"));
        }
        if self.ingress && self.attachable {
            return Err(Invalid::because("ingress network cannot be attachable"));
        }
        let has_settings = !self.driver_opts.is_empty() || !self.ipam.pools.is_empty();
        if has_settings && !self.config_from.is_empty() {
            return Err(Invalid::because(Self::SETTINGS_BESIDE_CONFIG));
        }
        self.validate_pools()
    }

    fn validate_pools(&self) -> Result<(), Invalid> {
        /// Each container has a route to each subnet.
        const SUBNETS_MAX: usize = 64;
        let refuse = |reason: &str| Err(Invalid::because(format!("ipam configuration: {reason}")));
        let pools = &self.ipam.pools;
        if pools.len() > 1 && (self.ingress || !self.is_overlay()) {
            return refuse("an ingress, bridge or macvlan network has one subnet");
        }
        if pools.len() > SUBNETS_MAX {
            return refuse(&format!("an overlay has at most {SUBNETS_MAX} subnets"));
        }
        pools.iter().try_for_each(IpamPool::validate)?;
        let subnets = || pools.iter().filter_map(|pool| pool.subnet);
        for (index, subnet) in subnets().enumerate() {
            if let Some(other) = subnets().take(index).find(|other| other.overlaps(subnet)) {
                return refuse(&format!("subnet {subnet} overlaps with subnet {other}"));
            }
        }
        Ok(())
    }

    /// Returns the subnets after the first.
    pub fn additional_subnets(&self) -> impl Iterator<Item = Subnet> {
        self.ipam.pools.iter().skip(1).filter_map(|pool| pool.subnet)
    }

    /// Returns `true` if the cluster allocates the addresses of the network.
    pub fn is_overlay(&self) -> bool {
        matches!(self.driver.as_str(), "" | "overlay")
    }
}

impl IpamPool {
    fn validate(&self) -> Result<(), Invalid> {
        let Self { subnet, range, gateway, auxiliary } = self;
        let Some(subnet) = *subnet else {
            return Err(Invalid::because("ipam configuration: a range or an address needs a subnet"));
        };
        let refuse = |reason: String| Err(Invalid::because(format!("ipam configuration: {reason}")));
        if let Some(reason) = unusable_reason(subnet) {
            return refuse(format!("subnet {subnet} cannot be used: {reason}"));
        }
        if !(PREFIX_MIN..=PREFIX_MAX).contains(&subnet.prefix) {
            return refuse(format!(
                "subnet {subnet} cannot be used: its prefix must have from {PREFIX_MIN} to {PREFIX_MAX} bits"
            ));
        }
        if let Some(range) =
            range.filter(|range| range.prefix < subnet.prefix || !subnet.contains(range.base))
        {
            return refuse(format!("subnet {subnet} does not contain range {range}"));
        }
        if let Some(gateway) = gateway.filter(|gateway| !subnet.has_host_address(*gateway)) {
            return refuse(format!("subnet {subnet} does not contain gateway {gateway}"));
        }
        match auxiliary.iter().find(|(_, address)| !subnet.has_host_address(**address)) {
            Some((name, address)) => {
                refuse(format!("subnet {subnet} does not contain auxiliary address {name}: {address}"))
            }
            None => Ok(()),
        }
    }
}

impl FromStr for Subnet {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let refuse = || {
            Invalid::because(format!("invalid subnet {text}: expected ADDRESS/LENGTH such as 10.0.9.0/24"))
        };
        let (address, prefix) = text.split_once('/').ok_or_else(refuse)?;
        let address = address.parse().map_err(|_| refuse())?;
        Self::containing(address, prefix.parse().map_err(|_| refuse())?).ok_or_else(refuse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encrypted_is_not_an_ignored_option() {
        let driver_opts = ["encrypted", "parent"].map(|name| (name.to_owned(), String::new())).into();

        let spec = NetworkSpec { driver_opts, ..NetworkSpec::default() };

        assert_eq!(spec.ignored_options().collect::<Vec<_>>(), ["parent"]);
    }

    fn check(pool: &str) -> Result<(), String> {
        let mut spec = NetworkSpec { name: "net".into(), ..NetworkSpec::default() };
        let mut fields = pool.split(' ');
        let subnet =
            fields.next().filter(|subnet_text| !subnet_text.is_empty()).map(|word| word.parse().unwrap());
        let mut pool = IpamPool { subnet, ..IpamPool::default() };
        for field in fields {
            match field.split_once('=').unwrap() {
                ("range", text) => pool.range = Some(text.parse().unwrap()),
                ("gateway", text) => pool.gateway = Some(text.parse().unwrap()),
                (name, text) => drop(pool.auxiliary.insert(name.into(), text.parse().unwrap())),
            }
        }
        spec.ipam.pools.push(pool);
        spec.validate().map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn subnets_that_cannot_be_used_are_refused() {
        for valid in [
            "10.9.0.0/24",
            "10.0.0.0/8",
            "10.9.0.0/30",
            "10.9.0.0/24 range=10.9.0.128/25 gateway=10.9.0.1 a=10.9.0.2",
        ] {
            assert_eq!(check(valid), Ok(()), "{valid}");
        }
        for (bad, reason) in [
            ("", "a range or an address needs a subnet"),
            ("10.0.0.0/7", "its prefix must have from 8 to 30 bits"),
            ("10.9.0.0/31", "its prefix must have from 8 to 30 bits"),
            ("127.1.0.0/16", "127.0.0.0/8 is a host's own"),
            ("224.0.0.0/24", "multicast"),
            ("255.255.255.0/24", "reserved"),
            ("0.0.0.0/0", "0.0.0.0/8 is not an address of anybody"),
            ("198.19.3.0/24", "198.18.0.0/15 is where nodes have their addresses"),
            ("10.9.0.0/24 range=10.9.0.0/16", "does not contain range 10.9.0.0/16"),
            ("10.9.0.0/24 range=10.8.0.0/25", "does not contain range 10.8.0.0/25"),
            ("10.9.0.0/24 gateway=10.8.0.1", "does not contain gateway 10.8.0.1"),
            ("10.9.0.0/24 gateway=10.9.0.0", "does not contain gateway 10.9.0.0"),
            ("10.9.0.0/24 gateway=10.9.0.255", "does not contain gateway 10.9.0.255"),
            ("10.9.0.0/24 a=10.8.0.1", "does not contain auxiliary address a: 10.8.0.1"),
        ] {
            let error = check(bad).unwrap_err();

            assert!(error.starts_with("ipam configuration: ") && error.contains(reason), "{bad}: {error}");
        }
    }

    #[test]
    fn ingress_networks_must_be_non_attachable_overlays() {
        let ingress = |change: &dyn Fn(&mut NetworkSpec)| {
            let mut spec = NetworkSpec { name: "net".into(), ingress: true, ..NetworkSpec::default() };
            change(&mut spec);
            spec.validate().map_err(|invalid| invalid.to_string())
        };

        assert_eq!(ingress(&|_| {}), Ok(()));
        assert_eq!(
            ingress(&|spec| spec.attachable = true),
            Err("ingress network cannot be attachable".to_owned())
        );
        assert!(ingress(&|spec| spec.driver = "macvlan".into()).unwrap_err().contains("only overlay driver"));
        assert!(ingress(&|spec| spec.name = "a.b".into()).is_err());
    }

    #[test]
    fn predefined_networks_are_found_by_name_and_id() {
        for network in PredefinedNetwork::ALL {
            assert_eq!(PredefinedNetwork::find(network.name()), Some(network));
            assert_eq!(PredefinedNetwork::find(&network.id().to_string()), Some(network));
        }
        assert_eq!(PredefinedNetwork::find("none"), None);
    }

    #[test]
    fn subnet_parsing_containment_and_overlap_are_correct() {
        let subnet: Subnet = "10.0.9.7/24".parse().unwrap();

        assert_eq!(subnet.to_string(), "10.0.9.0/24");
        assert_eq!(subnet.nth(1), Some(Ipv4Addr::new(10, 0, 9, 1)));
        assert_eq!(subnet.nth(256), None);
        assert!(subnet.contains(Ipv4Addr::new(10, 0, 9, 255)));
        assert!(!subnet.contains(Ipv4Addr::new(10, 0, 10, 0)));
        assert!("0.0.0.0/0".parse::<Subnet>().unwrap().overlaps(subnet));
        for bad in ["", "10.0.0.0", "10.0.0.0/33", "x/8", "10.0.0/8"] {
            assert!(bad.parse::<Subnet>().is_err(), "{bad}");
        }
    }
}
