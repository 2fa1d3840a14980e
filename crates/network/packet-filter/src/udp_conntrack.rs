//! Removes stale conntrack entries of UDP traffic to published ports.
//!
//! Conntrack sends all datagrams of a sender to where the first one went, for as long as they keep coming:
//! even to a removed container, and past one that was started later.

use std::net::{Ipv4Addr, SocketAddrV6};
use std::sync::Arc;

use netlink::conntrack::{self, Flow};
use netlink::route::addresses;
use netlink::{Error, Socket};

use crate::{Endpoint, Ipv6Port, Protocol, PublishedPort};

/// A published port and its present target, if any.
type PortTarget = (PublishedPort, Option<Endpoint>);

/// The conntrack table of the host.
#[derive(Debug)]
pub struct Conntrack {
    /// The socket for conntrack requests.
    flows: Socket,
    /// The socket that lists the addresses of the host.
    socket: Arc<Socket>,
}

impl Conntrack {
    pub fn new(flows: Socket, socket: Arc<Socket>) -> Conntrack {
        Conntrack { flows, socket }
    }

    /// Deletes conntrack entries that do not match the present targets of these ports.
    fn delete_stale_udp_entries(&self, ports: impl IntoIterator<Item = PortTarget>) {
        let ports: Vec<PortTarget> =
            ports.into_iter().filter(|(published, _)| published.protocol == Protocol::Udp).collect();
        if ports.is_empty() {
            return;
        }
        if let Err(error) = self.delete_stale_entries(&ports) {
            let error: &dyn std::error::Error = &error;
            tracing::warn!(error, "UDP traffic to published ports may still go to former containers");
        }
    }

    /// Deletes the stale conntrack entries of a container whose published ports changed.
    pub fn update_udp_entries(&self, before: Vec<PublishedPort>, after: Vec<(PublishedPort, Endpoint)>) {
        let removed = before.into_iter().filter(|port| !after.iter().any(|(published, _)| published == port));
        let removed: Vec<PortTarget> = removed.map(|port| (port, None)).collect();
        self.delete_stale_udp_entries(after.into_iter().map(|(port, end)| (port, Some(end))).chain(removed));
    }

    /// Deletes the conntrack entries of UDP traffic to these ports, which would keep going to the former target.
    pub fn delete_stale_ipv6_flows(&self, ports: &[Ipv6Port]) {
        let ports: Vec<_> = ports.iter().filter(|port| port.protocol == Protocol::Udp).collect();
        if ports.is_empty() {
            return;
        }
        let result = addresses(&self.socket).and_then(|own| {
            let is_stale = |protocol: u8, to: SocketAddrV6| {
                protocol == Protocol::Udp.number()
                    && ports
                        .iter()
                        .any(|port| port.port == to.port() && port.address.is_none_or(|at| at == *to.ip()))
                    && own.iter().any(|found| found.address == *to.ip())
            };
            conntrack::delete_ipv6(&self.flows, is_stale)
                .map_err(Error::during("delete conntrack entries of this host"))
        });
        if let Err(error) = result {
            tracing::warn!(%error, "UDP traffic to published IPv6 ports may still go to former containers");
        }
    }

    fn delete_stale_entries(&self, ports: &[PortTarget]) -> Result<(), Error> {
        let mut stale_flows = conntrack::flows(&self.flows)
            .map_err(Error::during("list the conntrack entries of this host"))?;
        if stale_flows.is_empty() {
            return Ok(());
        }
        let own: Vec<Ipv4Addr> =
            addresses(&self.socket)?.iter().filter_map(|found| Some(found.v4()?.address())).collect();
        stale_flows.retain(
            |Flow { protocol, original_destination: to, reply_source: answered_by, .. }| {
                *protocol == Protocol::Udp.number()
                    && ports.iter().any(|port| is_stale((*to, *answered_by), port, &own))
            },
        );
        conntrack::delete(&self.flows, &stale_flows)
            .map_err(Error::during("delete conntrack entries of this host"))
    }
}

/// Returns `true` if the entry is for the published port but has another target; `own` are the host's
/// addresses.
fn is_stale(
    (to, answered_by): (Endpoint, Endpoint),
    (published, end): &PortTarget,
    own: &[Ipv4Addr],
) -> bool {
    let is_at = |address: &Ipv4Addr| match &published.address {
        Some(published) => published == address,
        None => address.is_loopback() || own.contains(address),
    };
    // Without a target, datagrams arrive at the host itself.
    to.port() == published.port && is_at(to.ip()) && answered_by != end.unwrap_or(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flows_of_changed_ports_are_astray_and_no_others() {
        let own = [Ipv4Addr::new(192, 0, 2, 1)];
        let published = |address: Option<&str>| PublishedPort {
            address: address.map(|address| address.parse().unwrap()),
            protocol: Protocol::Udp,
            port: 53,
        };
        let end = Some("172.17.0.2:5300".parse().unwrap());
        for (to, answered_by, port, expected) in [
            ("192.0.2.1:53", "172.17.0.2:5300", (published(None), end), false),
            ("192.0.2.1:53", "172.17.0.9:5300", (published(None), end), true),
            ("192.0.2.1:53", "172.17.0.2:5301", (published(None), end), true),
            ("192.0.2.1:53", "192.0.2.1:53", (published(None), end), true),
            ("127.0.0.1:53", "127.0.0.1:53", (published(None), end), true),
            ("192.0.2.1:53", "172.17.0.2:5300", (published(None), None), true),
            ("192.0.2.1:53", "192.0.2.1:53", (published(None), None), false),
            // Another port or another host.
            ("192.0.2.1:54", "192.0.2.1:54", (published(None), end), false),
            ("198.51.100.1:53", "198.51.100.1:53", (published(None), end), false),
            ("192.0.2.1:53", "192.0.2.1:53", (published(Some("192.0.2.1")), end), true),
            ("192.0.2.1:53", "192.0.2.1:53", (published(Some("127.0.0.1")), end), false),
        ] {
            let flow = (to.parse().unwrap(), answered_by.parse().unwrap());

            assert_eq!(is_stale(flow, &port, &own), expected, "{to} {answered_by} {port:?}");
        }
    }
}
