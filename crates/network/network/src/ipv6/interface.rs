//! The IPv6 addresses and routes of an interface: their creation and their differences.

use std::collections::BTreeSet;

use netlink::link::Link;
use netlink::route::{Ipv6Route, ipv6_routes};
use netlink::{Batch, Differences, Socket};

use crate::drift::NamespaceSnapshot;
use crate::namespace::is_sysctl;
use crate::{Error, Ipv6Interface, Ipv6Net};

/// The IPv6 state of a namespace, apart from its addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ipv6Snapshot {
    routes: Vec<Ipv6Route>,
    /// The names of the interfaces on which IPv6 is turned off.
    disabled: BTreeSet<String>,
}

impl Ipv6Snapshot {
    /// Reads the state of the calling thread's namespace, in which the socket must be, for these interfaces. Costs
    /// nothing without any.
    pub(crate) fn take<'n>(
        socket: &Socket,
        interfaces: impl Iterator<Item = &'n str>,
    ) -> Result<Ipv6Snapshot, Error> {
        let mut interfaces = interfaces.peekable();
        if interfaces.peek().is_none() {
            return Ok(Ipv6Snapshot::default());
        }
        let disabled =
            interfaces.filter(|name| is_sysctl(&format!("net/ipv6/conf/{name}/disable_ipv6"), "1"));
        Ok(Ipv6Snapshot { routes: ipv6_routes(socket)?, disabled: disabled.map(str::to_owned).collect() })
    }

    /// Returns `true` if IPv6 is turned off on an interface. In a container that is the decision of its programs: VPN
    /// clients do so to keep traffic from bypassing their tunnel.
    pub(crate) fn is_disabled(&self, interface: &str) -> bool {
        self.disabled.contains(interface)
    }

    pub(crate) fn has_default_route(&self) -> bool {
        self.routes.iter().any(|route| route.net.prefix_len() == 0)
    }
}

impl Ipv6Interface {
    /// Adds the address to an interface that is up, with the route to its subnet.
    pub(crate) fn add_address(&self, batch: &mut Batch, link: u32) {
        batch.add_ipv6_address(link, self.address);
        batch.add_ipv6_subnet_route(link, self.address);
    }
}

/// Adds the differences of a link that should have an address, and the route to its subnet.
pub(crate) fn diff_address(
    all: &mut Differences,
    link: &Link,
    address: Ipv6Net,
    snapshot: &NamespaceSnapshot,
) {
    if !snapshot.addresses.iter().any(|found| found.link == link.index && found.v6() == Some(address)) {
        all.add_missing(format!("the address {address} of {}", link.name));
    }
    if !snapshot.ipv6.routes.contains(&Ipv6Route { net: address.trunc(), link: Some(link.index) }) {
        all.add_missing(format!("the route to {} over {}", address.trunc(), link.name));
    }
}
