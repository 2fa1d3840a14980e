//! A container's interfaces on local networks, and its default route.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use netlink::link::{self, Macvlan, Veth, links};
use netlink::{Batch, Protocol, Socket};

use crate::ipv6::enable_ipv6;
use crate::namespace::{self, NamespaceHandle};
use crate::{Error, InterfaceOptions, Ipv4Net, LocalDriver, LocalEndpoint, LocalInterface, LocalNetwork};

/// The namespace with the bridge or parent link of a container's interface.
pub(crate) struct LinkNamespace<'a> {
    pub(crate) socket: &'a Socket,
    /// The MTU of networks that do not set one.
    pub(crate) mtu: u32,
    /// `true` if bridged frames pass through the packet filter.
    pub(crate) is_bridge_netfilter_on: bool,
    /// The counter for unique names of veth ends.
    pub(crate) names: &'a AtomicU32,
}

/// A container's namespace, open for changes.
pub(crate) struct ContainerNamespace<'a> {
    id: &'a str,
    namespace: NamespaceHandle,
    socket: Socket,
}

impl ContainerNamespace<'_> {
    /// Opens a netlink socket in a container's namespace. The calling thread returns to `host`, except after an error.
    pub(crate) fn open<'a>(
        id: &'a str,
        namespace: NamespaceHandle,
        host: &NamespaceHandle,
    ) -> Result<ContainerNamespace<'a>, Error> {
        namespace.enter().map_err(Error::kernel("enter a namespace"))?;
        let socket = Socket::open(Protocol::Route);
        host.enter().map_err(Error::kernel("enter the host's namespace"))?;
        let socket = socket.map_err(Error::kernel("open a socket in the container"))?;
        Ok(ContainerNamespace { id, namespace, socket })
    }

    /// Returns the names of the interfaces of further endpoints: the requested ones, or unused ones such as `eth1`.
    pub(crate) fn interface_names(&self, endpoints: &[&LocalEndpoint]) -> Result<Vec<String>, Error> {
        let mut taken: BTreeSet<String> = links(&self.socket)?.into_iter().map(|link| link.name).collect();
        for name in endpoints.iter().filter_map(|endpoint| endpoint.name.as_ref()) {
            if !taken.insert(name.clone()) {
                return Err(Error::InterfaceExists { name: name.clone() });
            }
        }
        let mut free = (0..).map(|number: u32| format!("eth{number}")).filter(|name| !taken.contains(name));
        Ok(endpoints.iter().filter_map(|endpoint| endpoint.name.clone().or_else(|| free.next())).collect())
    }

    /// Creates an interface with its address, and waits until it passes frames.
    pub(crate) fn add_interface(
        &self,
        outside: &LinkNamespace<'_>,
        network: &LocalNetwork,
        interface: &LocalInterface,
    ) -> Result<(), Error> {
        let port = match &network.driver {
            LocalDriver::Bridge { link, is_isolated, .. } => {
                Some((link, self.make_pair(outside, network, interface, link, *is_isolated)?))
            }
            LocalDriver::Macvlan { parent } => {
                self.make_macvlan(outside, network, interface, parent)?;
                None
            }
        };
        if interface.options != InterfaceOptions::default() || interface.ipv6.is_some() {
            let set_sysctls = || {
                if interface.ipv6.is_some() {
                    enable_ipv6(&interface.name)?;
                }
                interface.options.set_sysctls(&interface.name)
            };
            namespace::run_inside(&self.namespace, "set the sysctls of an interface", set_sysctls)?;
        }
        let index = self.index_of(&interface.name)?;
        let address = Ipv4Net::new(interface.address, interface.prefix)
            .expect("the length is that of the network's range");
        let mut batch = Batch::default();
        batch.add_address(index, address);
        batch.set_link("bring up an interface", link::up(index));
        batch.send(&self.socket, &self.description())?;
        if let Some((bridge, port)) = port {
            link::wait_until_up(outside.socket, &port)?;
            // A bridge goes up with its first port.
            link::wait_until_up(outside.socket, bridge)?;
        }
        let mut batch = Batch::default();
        interface.options.add_addresses(&mut batch, index);
        interface.ipv6.iter().for_each(|ipv6| ipv6.add_address(&mut batch, index));
        Ok(batch.send(&self.socket, &self.description())?)
    }

    /// Adds routes without a gateway to an interface.
    pub(crate) fn add_routes(&self, name: &str, routes: &[Ipv4Net]) -> Result<(), Error> {
        let index = self.index_of(name)?;
        let mut batch = Batch::default();
        routes.iter().for_each(|net| batch.add_link_route(index, *net));
        Ok(batch.send(&self.socket, &self.description())?)
    }

    /// Creates a veth pair with one end in the container, and returns the name of the end on the bridge.
    fn make_pair(
        &self,
        outside: &LinkNamespace<'_>,
        network: &LocalNetwork,
        interface: &LocalInterface,
        bridge: &str,
        is_network_isolated: bool,
    ) -> Result<String, Error> {
        let port = format!("dv{:08x}", outside.names.fetch_add(1, Ordering::Relaxed));
        let bridge_index = link::index_of(outside.socket, bridge)?
            .ok_or_else(|| Error::UnknownLocalNetwork { network: network.id.clone() })?;
        let veth = Veth {
            name: &port,
            bridge: bridge_index,
            mtu: network.mtu.unwrap_or(outside.mtu),
            inside_name: &interface.name,
            inside_mac: interface.mac,
            inside: self.namespace.fd(),
        };
        let mut batch = Batch::default();
        batch.add_link("make an interface", veth.message());
        let is_isolated = is_network_isolated && !outside.is_bridge_netfilter_on;
        // Hairpin mode lets a container use its own published port.
        batch.set_link("set the flags of a bridge port", link::bridge_port(&port, is_isolated, !is_isolated));
        batch.send(outside.socket, &format!("{} on {bridge}", self.description()))?;
        Ok(port)
    }

    fn make_macvlan(
        &self,
        outside: &LinkNamespace<'_>,
        network: &LocalNetwork,
        interface: &LocalInterface,
        parent: &str,
    ) -> Result<(), Error> {
        let found = links(outside.socket)?;
        let parent = link::find_by_name(&found, parent)
            .ok_or_else(|| Error::UnknownParentLink { link: parent.to_owned() })?;
        let macvlan = Macvlan {
            name: &interface.name,
            parent: parent.index,
            mac: interface.mac,
            mtu: network.mtu.unwrap_or(parent.mtu).min(parent.mtu),
            inside: self.namespace.fd(),
        };
        macvlan.create(
            outside.socket,
            &self.socket,
            &format!("{} on {}", self.description(), parent.name),
        )?;
        Ok(())
    }

    /// Removes interfaces; idempotent.
    pub(crate) fn remove_interfaces<'n>(&self, names: impl Iterator<Item = &'n str>) -> Result<(), Error> {
        let mut batch = Batch::default();
        for name in names {
            batch.remove_link("remove an interface", link::by_name(name));
        }
        batch.send(&self.socket, &self.description())?;
        Ok(())
    }

    /// Sets the default route to the gateway of an interface, or removes it.
    pub(crate) fn set_default_route(
        &self,
        previous: Option<&LocalInterface>,
        desired: Option<&LocalInterface>,
    ) -> Result<(), Error> {
        let mut batch = Batch::default();
        match (previous, desired) {
            (_, Some(desired)) => batch.add_default_route(self.index_of(&desired.name)?, desired.gateway),
            (Some(previous), None) => batch.remove_default_route(previous.gateway),
            (None, None) => {}
        }
        batch.send(&self.socket, &self.description())?;
        Ok(())
    }

    /// Sets the default route of IPv6 to the gateway of an interface. It is removed with the interface.
    pub(crate) fn set_ipv6_default_route(&self, interface: Option<&LocalInterface>) -> Result<(), Error> {
        let Some((name, gateway)) =
            interface.and_then(|interface| Some((&interface.name, interface.ipv6?.gateway?)))
        else {
            return Ok(());
        };
        let set = || {
            // A program in the container may have turned IPv6 off.
            if namespace::is_sysctl(&format!("net/ipv6/conf/{name}/disable_ipv6"), "1") {
                return Ok(());
            }
            let mut batch = Batch::default();
            batch.add_ipv6_default_route(self.index_of(name)?, gateway);
            Ok(batch.send(&self.socket, &self.description())?)
        };
        namespace::run_inside(&self.namespace, "set the default route of a container", set)
    }

    fn index_of(&self, name: &str) -> Result<u32, Error> {
        let not_found = || Error::kernel(format!("find {name}"))(std::io::ErrorKind::NotFound.into());
        link::index_of(&self.socket, name)?.ok_or_else(not_found)
    }

    fn description(&self) -> String {
        format!("container {}", self.id)
    }
}
