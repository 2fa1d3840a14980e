//! The addresses of a node, and their choice.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

use serde::{Deserialize, Serialize};

use super::error::AddressError;
use super::state_dir::UnknownFields;

/// The default port of managers, as in Swarm.
pub const PORT_DEFAULT: u16 = model::DaemonPorts::MANAGER_DEFAULT;
/// The default listen address of managers.
pub const LISTEN_DEFAULT: &str = "0.0.0.0:2377";
/// Interfaces whose addresses are never advertised, since they lead to containers or into the tunnel.
const INTERNAL_LINKS: [&str; 5] = ["drover0", "drover1", "dwg0", "docker0", "docker_gwbridge"];
const OWN_BRIDGES: [&str; 2] = ["drover0", "drover1"];
/// An address that is reserved for documentation, so that a lookup finds the default route.
const BEYOND_DEFAULT_ROUTE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);

/// The addresses of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// The address on which the manager listens.
    pub listen: SocketAddr,
    /// The address at which other nodes reach this one.
    pub advertise: SocketAddr,
    /// The address of this host that carries the traffic of containers.
    pub data_path: IpAddr,
    /// The address that NAT translates to `data_path`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    public_data_path: Option<IpAddr>,
    /// Fields written by a later version.
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// The data path address of a node, on both sides of NAT. Without NAT, they are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataPathAddress {
    /// The address of this host.
    pub local: IpAddr,
    /// The address to which other nodes send.
    pub public: IpAddr,
}

/// The addresses that a user requests; empty ones are chosen automatically.
#[derive(Debug, Clone, Copy)]
pub struct AddressOptions<'a> {
    /// `ADDRESS[:PORT]` or `INTERFACE[:PORT]`.
    pub listen: &'a str,
    /// `ADDRESS[:PORT]` or `INTERFACE[:PORT]`.
    pub advertise: &'a str,
    /// `ADDRESS` or `INTERFACE`.
    pub data_path: &'a str,
    /// The manager to join. The source address of the route to it is advertised.
    pub remote: Option<&'a str>,
}

/// Returns `true` for `HOST:PORT`.
pub fn has_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']'))
    })
}

impl Addresses {
    /// Chooses addresses from the user's request and the interfaces of this host.
    pub fn choose(options: AddressOptions<'_>) -> Result<Self, AddressError> {
        let interfaces = interfaces();
        let listen = if options.listen.is_empty() { LISTEN_DEFAULT } else { options.listen };
        let mut listen = resolve(listen, PORT_DEFAULT, &interfaces, "listen")?;
        let advertise = if !options.advertise.is_empty() {
            resolve(options.advertise, listen.port(), &interfaces, "advertise")?
        } else if !listen.ip().is_unspecified() {
            listen
        } else {
            SocketAddr::new(default_advertise_address(options.remote, &interfaces)?, listen.port())
        };
        check_routable(advertise.ip(), "advertise")?;
        // Clients send 0.0.0.0 if the user gives no listen address.
        if advertise.is_ipv6() && listen.ip().is_unspecified() {
            listen.set_ip(Ipv6Addr::UNSPECIFIED.into());
        }
        let public = match options.data_path {
            "" => advertise.ip(),
            text => resolve(text, 0, &interfaces, "data path")?.ip(),
        };
        check_routable(public, "data path")?;
        let data_path = if is_on_host(public) {
            public
        } else if options.data_path.is_empty() {
            // Only the user knows whether containers are to use the private network or the public one.
            return Err(AddressError::NotOnHost(public));
        } else {
            address_behind_nat(public, listen.ip())?
        };
        let public_data_path = (public != data_path).then_some(public);
        Ok(Self { listen, advertise, data_path, public_data_path, unknown: UnknownFields::default() })
    }

    /// Chooses the addresses for `swarm init` and `swarm join`, to which installers give only an address to advertise.
    pub fn choose_for_new_node(options: AddressOptions<'_>) -> Result<Self, AddressError> {
        let chosen = match Self::choose(options) {
            Err(AddressError::NotOnHost(public)) => {
                tracing::warn!(%public, "this host lacks the advertised address: assuming that NAT translates it");
                return Self::choose(AddressOptions { data_path: &public.to_string(), ..options });
            }
            result => result?,
        };
        // Installers skip Docker's bridges by their names, and mistake those of Drover for a private network.
        let is_mistaken = options.data_path.is_empty()
            && chosen.listen.ip().is_unspecified()
            && chosen.link().is_some_and(|link| {
                OWN_BRIDGES.contains(&link.as_str()) && !options.advertise.starts_with(&link)
            });
        if !is_mistaken {
            return Ok(chosen);
        }
        let of_host = default_advertise_address(options.remote, &interfaces()).ok();
        let Some(address) = of_host.or_else(|| source_to((BEYOND_DEFAULT_ROUTE, PORT_DEFAULT))) else {
            return Ok(chosen);
        };
        tracing::warn!(requested = options.advertise, %address, "other hosts cannot reach a bridge: advertising the host's address");
        let advertise = SocketAddr::new(address, chosen.advertise.port()).to_string();
        Self::choose(AddressOptions { advertise: &advertise, ..options })
    }

    /// Returns the data path address on both sides of NAT.
    pub fn data_path_address(&self) -> DataPathAddress {
        DataPathAddress { local: self.data_path, public: self.public_data_path.unwrap_or(self.data_path) }
    }

    /// Returns the local data path address if NAT translates another one to it.
    pub(crate) fn translated(&self) -> Option<IpAddr> {
        self.public_data_path.map(|_| self.data_path)
    }

    /// Returns the address at which this host reaches its own manager.
    pub fn own_manager(&self) -> SocketAddr {
        let is_local = self.advertise.ip() == self.data_path || is_on_host(self.advertise.ip());
        let is_listening = self.advertise.port() == self.listen.port()
            && (self.listen.ip().is_unspecified() || self.listen.ip() == self.advertise.ip());
        if is_local && is_listening {
            return self.advertise;
        }
        match self.listen.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, self.listen.port()).into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv6Addr::LOCALHOST, self.listen.port()).into(),
            _ => self.listen,
        }
    }

    /// Chooses addresses for a manager that is restarted at another location. Addresses that the user does not give
    /// stay as they are, unless this host no longer has them.
    pub fn with_changes(&self, options: AddressOptions<'_>) -> Result<Self, AddressError> {
        let has_it = is_on_host(self.data_path);
        let is_separate = self.advertise.ip() != self.data_path;
        let listen = match options.listen {
            // Docker's client always sends its default.
            "" | LISTEN_DEFAULT if self.listen.ip().is_unspecified() || is_on_host(self.listen.ip()) => {
                self.listen.to_string()
            }
            "" | LISTEN_DEFAULT => format!("0.0.0.0:{}", self.listen.port()),
            text => text.to_owned(),
        };
        let advertise = match options.advertise {
            "" if is_separate || has_it => self.advertise.to_string(),
            text => text.to_owned(),
        };
        let data_path = match (options.data_path, self.public_data_path) {
            ("", Some(public)) if options.advertise.is_empty() => public.to_string(),
            ("", None) if has_it && (is_separate || options.advertise.is_empty()) => {
                self.data_path.to_string()
            }
            (text, _) => text.to_owned(),
        };
        let addresses = Self::choose(AddressOptions {
            listen: &listen,
            advertise: &advertise,
            data_path: &data_path,
            remote: None,
        })?;
        Ok(Self { unknown: self.unknown.clone(), ..addresses })
    }

    /// Returns the addresses of a node whose interface has another IP address now, as after a new DHCP lease. Returns
    /// `None` while the former address is present, or while it is not clear which one replaces it.
    pub fn after_address_change(&self, link: &str, interfaces: &[Interface]) -> Option<Self> {
        let has_it = interfaces.iter().any(|(_, address)| *address == self.data_path);
        if has_it || self.data_path.is_loopback() || self.data_path.is_ipv6() {
            return None;
        }
        // Hosts assign themselves a link-local address while no DHCP server responds.
        let is_assigned =
            |address: &IpAddr| matches!(address, IpAddr::V4(address) if !address.is_link_local());
        let on_link = interfaces.iter().filter(|(name, address)| name == link && is_assigned(address));
        let [(_, new_address)] = on_link.collect::<Vec<_>>()[..] else { return None };
        let with_new_address = |address: SocketAddr| match address.ip() == self.data_path {
            true => SocketAddr::new(*new_address, address.port()),
            false => address,
        };
        let (listen, advertise) = (with_new_address(self.listen), with_new_address(self.advertise));
        Some(Self { listen, advertise, data_path: *new_address, ..self.clone() })
    }

    /// Returns `true` if this host still has the data path address. This is much cheaper than listing all addresses.
    pub fn are_on_host(&self) -> bool {
        is_on_host(self.data_path)
    }

    /// Returns the interface that has the data path address.
    pub fn link(&self) -> Option<String> {
        let interface = interfaces().into_iter().find(|(_, address)| *address == self.data_path);
        interface.map(|(link, _)| link)
    }
}

/// Refuses an address that cannot identify a node to others.
fn check_routable(address: IpAddr, purpose: &'static str) -> Result<(), AddressError> {
    if address.is_unspecified() {
        return Err(AddressError::Unspecified { purpose });
    }
    let is_special = match address {
        IpAddr::V4(address) => address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local() || address.to_ipv4_mapped().is_some(),
    };
    if is_special || address.is_multicast() {
        return Err(AddressError::NotRoutable { purpose, address });
    }
    Ok(())
}

/// Returns the address of this host to which NAT translates a public one.
fn address_behind_nat(public: IpAddr, listen: IpAddr) -> Result<IpAddr, AddressError> {
    if listen.is_ipv4() == public.is_ipv4() && !listen.is_loopback() && is_on_host(listen) {
        return Ok(listen);
    }
    source_to((public, PORT_DEFAULT)).ok_or(AddressError::NoRoute(public))
}

/// Returns whether this host has an address now. Binding to it says nothing where `net.ipv4.ip_nonlocal_bind` is set.
fn is_on_host(address: IpAddr) -> bool {
    // The kernel sends from an address to itself, except from a secondary one, which the list has.
    // The list comes last, since its cost grows with the number of containers.
    address.is_loopback()
        || source_to((address, PORT_DEFAULT)) == Some(address)
        || interfaces().iter().any(|(_, own)| *own == address)
}

/// The name of an interface, and one of its addresses.
pub type Interface = (String, IpAddr);

/// Returns the addresses of this host's interfaces, except loopback addresses and link-local ones of IPv6.
pub fn interfaces() -> Vec<Interface> {
    let Ok(addresses) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    addresses
        .filter(|interface| interface.flags.contains(nix::net::if_::InterfaceFlags::IFF_UP))
        .filter_map(|interface| {
            let address = interface.address?;
            let ipv4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
            let ipv6 = address.as_sockaddr_in6().map(|address| address.ip());
            let ipv6 = ipv6.filter(|address| !address.is_unicast_link_local()).map(IpAddr::V6);
            Some((interface.interface_name, ipv4.or(ipv6)?))
        })
        .filter(|(_, address)| !address.is_loopback())
        .collect()
}

/// Returns the IPv4 addresses of the selected interfaces or, if they have none, the IPv6 addresses.
fn candidates(interfaces: &[Interface], is_selected: impl Fn(&str) -> bool) -> Vec<&Interface> {
    let selected = interfaces.iter().filter(|(name, _)| is_selected(name));
    let (ipv4, ipv6): (Vec<_>, Vec<_>) = selected.partition(|(_, address)| address.is_ipv4());
    if ipv4.is_empty() { ipv6 } else { ipv4 }
}

/// Parses `ADDRESS[:PORT]` or `INTERFACE[:PORT]`.
fn resolve(
    text: &str,
    port: u16,
    interfaces: &[Interface],
    purpose: &'static str,
) -> Result<SocketAddr, AddressError> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(address);
    }
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SocketAddr::new(address, port));
    }
    let (name, port) = match text.rsplit_once(':') {
        Some((name, digits)) => {
            let port = digits.parse().map_err(|_| AddressError::InvalidPort {
                purpose,
                text: text.to_owned(),
                port: digits.to_owned(),
            })?;
            (name, port)
        }
        None => (text, port),
    };
    match candidates(interfaces, |interface| interface == name)[..] {
        [(_, address)] => Ok(SocketAddr::new(*address, port)),
        [_, _, ..] => Err(AddressError::AmbiguousInterface { purpose, name: name.to_owned() }),
        [] => Err(AddressError::Unknown { purpose, text: text.to_owned() }),
    }
}

/// Chooses the address to advertise: the source address of the route to `remote`, or the only candidate.
fn default_advertise_address(remote: Option<&str>, interfaces: &[Interface]) -> Result<IpAddr, AddressError> {
    if let Some(address) = remote.and_then(source_to) {
        return Ok(address);
    }
    match candidates(interfaces, |name| !INTERNAL_LINKS.contains(&name))[..] {
        [(_, address)] => Ok(*address),
        [] => Err(AddressError::NoCandidate),
        ref several => {
            let choices: Vec<String> =
                several.iter().map(|(name, address)| format!("{address} on {name}")).collect();
            Err(AddressError::SeveralCandidates(choices))
        }
    }
}

/// Returns this host's address on the way to another, preferably over IPv4; nothing is sent.
fn source_to(remote: impl ToSocketAddrs) -> Option<IpAddr> {
    remote.to_socket_addrs().ok()?.filter_map(source_of_route).min_by_key(IpAddr::is_ipv6)
}

fn source_of_route(remote: SocketAddr) -> Option<IpAddr> {
    let unspecified = match remote {
        SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((unspecified, 0)).ok()?;
    socket.connect(remote).ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_unspecified()).then_some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interfaces() -> Vec<Interface> {
        vec![("eth0".into(), "192.0.2.7".parse().unwrap()), ("eth1".into(), "198.51.100.7".parse().unwrap())]
    }

    #[test]
    fn listen_address_may_be_empty() {
        let options = AddressOptions { listen: "", advertise: "127.0.0.1", data_path: "", remote: None };

        assert_eq!(Addresses::choose(options).unwrap().listen.to_string(), LISTEN_DEFAULT);
    }

    #[test]
    fn own_manager_is_reached_where_it_listens() {
        for (listen, expected) in [
            ("0.0.0.0:2377", "192.0.2.7:2377"),
            ("0.0.0.0:2477", "127.0.0.1:2477"),
            ("192.0.2.7:2477", "192.0.2.7:2477"),
            ("192.0.2.8:2377", "192.0.2.8:2377"),
        ] {
            let addresses = Addresses {
                listen: listen.parse().unwrap(),
                advertise: "192.0.2.7:2377".parse().unwrap(),
                data_path: [192, 0, 2, 7].into(),
                public_data_path: None,
                unknown: UnknownFields::default(),
            };

            assert_eq!(addresses.own_manager().to_string(), expected);
        }
    }

    #[test]
    fn addresses_may_be_interfaces() {
        let cases = [
            ("192.0.2.1", Some("192.0.2.1:2377")),
            ("192.0.2.1:99", Some("192.0.2.1:99")),
            ("eth1", Some("198.51.100.7:2377")),
            ("eth1:99", Some("198.51.100.7:99")),
            ("eth9", None),
            ("eth1:x", None),
        ];

        for (text, expected) in cases {
            let resolved =
                resolve(text, 2377, &interfaces(), "advertise").ok().map(|address| address.to_string());
            assert_eq!(resolved.as_deref(), expected, "{text}");
        }
    }

    /// Runs a test in a new network namespace, whose link `v0` has these addresses.
    fn on_host_with(addresses: &'static str, test: fn()) {
        let thread = std::thread::spawn(move || {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
            let script = format!(
                "ip link add v0 type veth peer name v1; ip link set v0 up; ip link set v1 up; ip link set lo up
                 for address in {addresses}; do ip addr add $address dev v0 nodad; done
                 ip route add 203.0.113.0/24 dev v0"
            );
            assert!(
                std::process::Command::new("sh").args(["-ec", &script]).output().unwrap().status.success()
            );
            test();
        });
        thread.join().unwrap();
    }

    const AUTOMATIC: AddressOptions<'static> =
        AddressOptions { listen: LISTEN_DEFAULT, advertise: "", data_path: "", remote: None };

    /// Such as a floating address of keepalived.
    #[test]
    #[ignore = "needs root"]
    fn secondary_addresses_belong_to_the_host() {
        on_host_with("192.0.2.1/24 192.0.2.2/24", || {
            let found =
                ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(|address| is_on_host(address.parse().unwrap()));

            assert_eq!(found, [true, true, false]);
        });
    }

    #[test]
    #[ignore = "needs root"]
    fn ipv6_is_chosen_if_the_user_the_manager_or_the_host_needs_it() {
        fn choose(advertise: &str, remote: Option<&str>) -> String {
            let chosen = Addresses::choose(AddressOptions { advertise, remote, ..AUTOMATIC }).unwrap();
            format!("{} {}", chosen.listen, chosen.data_path)
        }

        on_host_with("192.0.2.1/24 fd00::1/64", || {
            assert_eq!([choose("", None), choose("v0", None)], ["0.0.0.0:2377 192.0.2.1"; 2]);
            assert_eq!(
                [choose("fd00::1", None), choose("", Some("[fd00::2]:2377"))],
                ["[::]:2377 fd00::1"; 2]
            );
        });
        on_host_with("fd00::1/64", || {
            assert_eq!([choose("", None), choose("v0", None)], ["[::]:2377 fd00::1"; 2])
        });
    }

    #[test]
    fn node_follows_the_address_of_its_link() {
        let addresses_with = |advertise: &str, data_path: &str| Addresses {
            listen: "0.0.0.0:2377".parse().unwrap(),
            advertise: advertise.parse().unwrap(),
            data_path: data_path.parse().unwrap(),
            public_data_path: None,
            unknown: UnknownFields::default(),
        };
        let parse_interfaces = |words: &[&str]| -> Vec<Interface> {
            let split = |word: &&str| {
                word.split_once(' ').map(|(name, address)| (name.into(), address.parse().unwrap()))
            };
            words.iter().filter_map(split).collect()
        };
        let current = addresses_with("192.0.2.7:2377", "192.0.2.7");
        let cases = [
            (
                &current,
                vec!["eth0 192.0.2.9", "eth0 fd00::9", "eth1 198.51.100.7"],
                Some(addresses_with("192.0.2.9:2377", "192.0.2.9")),
            ),
            // The address is still present, or on another interface.
            (&current, vec!["eth0 192.0.2.7", "eth0 192.0.2.9"], None),
            (&current, vec!["eth0 192.0.2.9", "bond0 192.0.2.7"], None),
            // It is not known yet which address replaces it.
            (&current, vec!["eth1 198.51.100.7"], None),
            (&current, vec!["eth0 169.254.3.4"], None),
            (&current, vec!["eth0 192.0.2.8", "eth0 192.0.2.9"], None),
            // Other nodes use an address that is translated elsewhere (NAT).
            (
                &addresses_with("203.0.113.1:2377", "192.0.2.7"),
                vec!["eth0 192.0.2.9"],
                Some(addresses_with("203.0.113.1:2377", "192.0.2.9")),
            ),
            (&addresses_with("127.0.0.1:2377", "127.0.0.1"), vec!["eth0 192.0.2.9"], None),
        ];

        for (addresses, present, expected) in cases {
            assert_eq!(
                addresses.after_address_change("eth0", &parse_interfaces(&present)),
                expected,
                "{present:?}"
            );
        }
    }

    #[test]
    fn address_change_keeps_unspecified_settings() {
        let original = Addresses {
            listen: "0.0.0.0:99".parse().unwrap(),
            advertise: "192.0.2.1:99".parse().unwrap(),
            data_path: "192.0.2.1".parse().unwrap(),
            public_data_path: None,
            unknown: UnknownFields::default(),
        };
        let local = Addresses { data_path: "127.0.0.1".parse().unwrap(), ..original.clone() };
        let options =
            |advertise| AddressOptions { listen: LISTEN_DEFAULT, advertise, data_path: "", remote: None };

        let moved = original.with_changes(options("127.0.0.2")).unwrap();
        let stayed = local.with_changes(options("")).unwrap();

        assert_eq!(moved.listen, original.listen);
        assert_eq!(
            (moved.advertise, moved.data_path),
            ("127.0.0.2:99".parse().unwrap(), "127.0.0.2".parse().unwrap())
        );
        assert_eq!(stayed, local);
    }

    #[test]
    #[ignore = "needs root"]
    fn public_address_is_kept_beside_the_local_one() {
        on_host_with("192.0.2.1/24 192.0.2.2/24", || {
            let options =
                AddressOptions { advertise: "203.0.113.1:99", data_path: "203.0.113.1", ..AUTOMATIC };
            let behind_nat =
                |host| DataPathAddress { local: [192, 0, 2, host].into(), public: [203, 0, 113, 1].into() };

            let chosen = Addresses::choose(options).unwrap();
            let named = Addresses::choose(AddressOptions { listen: "192.0.2.2", ..options }).unwrap();
            let renewed = chosen.after_address_change("eth0", &interfaces()).unwrap();

            assert_eq!(
                [&chosen, &named, &renewed].map(Addresses::data_path_address),
                [1, 2, 7].map(behind_nat)
            );
            assert_eq!(
                [&chosen, &named].map(|it| it.own_manager().to_string()),
                ["127.0.0.1:2377", "192.0.2.2:2377"]
            );
            assert_eq!(chosen.with_changes(AUTOMATIC).unwrap(), chosen);
        });
    }

    #[test]
    #[ignore = "needs root"]
    fn addresses_that_other_nodes_cannot_use_are_refused() {
        on_host_with("192.0.2.1/24 fe80::1/64", || {
            for (advertise, data_path, expected) in [
                ("203.0.113.1", "", "--data-path-addr 203.0.113.1"),
                ("", "2001:db8::1", "no route"),
                ("fe80::1", "", "not a routable"),
                ("::ffff:192.0.2.1", "", "not a routable"),
                ("", "224.0.0.1", "not a routable"),
                ("", "::", "non-zero"),
            ] {
                let error =
                    Addresses::choose(AddressOptions { advertise, data_path, ..AUTOMATIC }).unwrap_err();

                assert!(error.to_string().contains(expected), "{error}");
            }
        });
    }

    #[test]
    fn several_addresses_are_listed_when_none_can_be_chosen() {
        let error = default_advertise_address(None, &interfaces()).unwrap_err();

        assert!(error.to_string().contains("192.0.2.7 on eth0 and 198.51.100.7 on eth1"), "{error}");
    }

    #[test]
    fn default_advertise_address_ignores_own_bridges() {
        let mut interfaces = interfaces();
        interfaces[1].0 = "drover0".into();

        assert_eq!(default_advertise_address(None, &interfaces), Ok("192.0.2.7".parse().unwrap()));
    }
}
