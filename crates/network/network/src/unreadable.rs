//! Containers whose records cannot be read, such as those of a later version. They keep their networks and published
//! ports, as far as these can be read from the kernel.

use std::net::Ipv4Addr;

use netlink::{Protocol, Socket};
use packet_filter::{Endpoint, PublishedPort, Table};

use crate::controller::{ContainerEntry, NetworkController};
use crate::drift::NamespaceSnapshot;
use crate::local::ports::PortReservations;
use crate::local::record::LocalRecord;
use crate::namespace::{self, NamespaceHandle};
use crate::reconcile::snapshot;
use crate::{
    Bridge, DEFAULT_NETWORK, Difference, Error, GATEWAY_NETWORK, HostPort, InterfaceOptions, Ipv6Interface,
    LocalAttachmentStatus, LocalInterface,
};

/// The known state of a container whose record cannot be read.
#[derive(Debug)]
pub(crate) struct Unreadable {
    reason: String,
    /// The ports of this host that lead to it.
    redirects: Vec<(PublishedPort, Endpoint)>,
    _ports: PortReservations,
}

impl Unreadable {
    pub(crate) fn redirects(&self) -> Vec<(PublishedPort, Endpoint)> {
        self.redirects.clone()
    }

    pub(crate) fn published(&self) -> Vec<PublishedPort> {
        self.redirects.iter().map(|(published, _)| *published).collect()
    }

    fn difference(&self) -> Difference {
        Difference {
            item: "the record of its network".to_owned(),
            desired: Some("rewritten: restart the container".to_owned()),
            found: Some(format!("unreadable ({})", self.reason)),
        }
    }
}

impl NetworkController {
    /// Takes over a container whose record cannot be read.
    pub(crate) fn adopt_unreadable(
        &self,
        id: &str,
        namespace: &NamespaceHandle,
        error: &Error,
    ) -> Result<(), Error> {
        let reason = format::error_chain(error);
        tracing::error!(
            container = id,
            reason,
            "a container keeps its network as it is, but no names are answered there: restart the container"
        );
        let addresses = addresses(&look_into(namespace)?);
        let mut state = self.state();
        for bridge in Bridge::ALL {
            let pool = state.pools.of_mut(bridge);
            let subnet = pool.subnet();
            // They stay taken until the next start: another record of the container may give them back.
            addresses.iter().filter(|address| subnet.contains(**address)).for_each(|own| pool.adopt(*own));
        }
        drop(state);
        let redirects = redirects_to(&self.table, &addresses)?;
        let ports = self.hold_redirected(id, &redirects);
        let unreadable = Unreadable { reason, redirects, _ports: ports };
        self.state().containers.insert(id.to_owned(), ContainerEntry::Unreadable(Box::new(unreadable)));
        Ok(())
    }

    fn hold_redirected(&self, id: &str, redirects: &[(PublishedPort, Endpoint)]) -> PortReservations {
        let Some((_, end)) = redirects.first() else { return PortReservations::default() };
        let ports: Vec<_> = redirects.iter().map(|(from, to)| HostPort::redirected(from, to)).collect();
        self.reserve_same_ports(&ports, *end.ip()).unwrap_or_else(|error| {
            tracing::warn!(container = id, %error, "a published port was taken during downtime");
            PortReservations::default()
        })
    }

    /// Returns which containers have records that cannot be read, and why.
    pub(crate) fn unreadable(&self) -> Vec<(String, Difference)> {
        let difference = |(id, slot): (&String, &ContainerEntry)| match slot {
            ContainerEntry::Unreadable(unreadable) => Some((id.clone(), unreadable.difference())),
            ContainerEntry::Attached(_) | ContainerEntry::Busy => None,
        };
        self.state().containers.iter().filter_map(difference).collect()
    }

    /// Finds out from the kernel what a container has on networks of this host, as its record cannot be read.
    pub(crate) fn recover_places(
        &self,
        id: &str,
        namespace: &NamespaceHandle,
        error: &Error,
    ) -> Result<LocalRecord, Error> {
        let reason = format::error_chain(error);
        tracing::warn!(
            container = id,
            reason,
            "what a container has on networks of this host is read from the kernel"
        );
        let snapshot = look_into(namespace)?;
        let own = [DEFAULT_NETWORK, GATEWAY_NETWORK].into_iter().filter_map(|id| self.parent_link_of(id));
        let networks: Vec<_> =
            self.locals.user_networks().into_iter().chain(own.map(|(network, _)| network)).collect();
        let interfaces = snapshot.addresses.iter().filter_map(|found| {
            let net = found.v4()?;
            let link = snapshot.links.iter().find(|link| link.index == found.link)?;
            let network = networks.iter().find(|network| network.subnet.network() == net.network())?;
            let ipv6 = network.ipv6.as_ref().and_then(|config| {
                let of_link = snapshot.addresses.iter().filter(|other| other.link == link.index);
                let address =
                    of_link.filter_map(|other| other.v6()).find(|net| net.trunc() == config.subnet)?;
                Some(Ipv6Interface { address, gateway: (!network.is_internal).then_some(config.gateway) })
            });
            Some(LocalInterface {
                network: network.id.clone(),
                name: link.name.clone(),
                address: net.address(),
                prefix: net.prefix(),
                gateway: network.gateway,
                ipv6,
                mac: link.mac?,
                options: InterfaceOptions::default(),
            })
        });
        let interfaces: Vec<_> = interfaces.collect();
        let default_route = snapshot.routes.iter().find(|route| route.net.prefix() == 0);
        let default_route_network = interfaces
            .iter()
            .find(|interface| default_route.is_some_and(|route| route.gateway == Some(interface.gateway)));
        let default_route_network = default_route_network.map(|interface| interface.network.clone());
        let redirects = redirects_to(&self.locals.table, &addresses(&snapshot))?;
        let host_ports: Vec<_> = redirects.iter().map(|(from, to)| HostPort::redirected(from, to)).collect();
        let requested_ports = host_ports.clone();
        Ok(LocalRecord {
            attachment: LocalAttachmentStatus { interfaces, default_route_network, host_ports },
            requested_ports,
        })
    }
}

fn look_into(namespace: &NamespaceHandle) -> Result<NamespaceSnapshot, Error> {
    namespace::run_inside(namespace, "look into a container", || {
        let socket = Socket::open(Protocol::Route);
        snapshot(&socket.map_err(Error::kernel("open a socket in a container"))?)
    })
}

fn addresses(snapshot: &NamespaceSnapshot) -> Vec<Ipv4Addr> {
    snapshot.addresses.iter().filter_map(|found| Some(found.v4()?.address())).collect()
}

fn redirects_to(table: &Table, addresses: &[Ipv4Addr]) -> Result<Vec<(PublishedPort, Endpoint)>, Error> {
    let mut redirects = table.present()?;
    redirects.retain(|(_, end)| addresses.contains(end.ip()));
    Ok(redirects)
}
