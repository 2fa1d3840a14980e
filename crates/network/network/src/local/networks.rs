//! Local networks, created by users of this host, and the containers attached to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};

use netlink::link::{self, Link, links};
use netlink::{Batch, Protocol, Socket};
use packet_filter::{Endpoint, Ipv6Table, LocalBridge, PublishedPort, Table, TableRules};

use crate::bridge::PerBridge;
use crate::controller::NetworkController;
use crate::drift::BridgeConfig;
use crate::ipv6::pool::Ipv6Pool;
use crate::local::ports::PortReservations;
use crate::local::record::LocalRecord;
use crate::local::vlan;
use crate::namespace::{self, NamespaceHandle};
use crate::pool::AddressPool;
use crate::{
    Bridge, DEFAULT_NETWORK, Error, GATEWAY_NETWORK, Ipv4Net, Ipv6Interface, Ipv6Net, Ipv6Request,
    Ipv6Subnet, LocalAttachmentStatus, LocalDriver, LocalInterface, LocalNetwork, Settings, bridge, mac_of,
};

/// The state of all local networks.
#[derive(Debug)]
pub(crate) struct Locals {
    pub(crate) table: Table,
    pub(crate) ipv6_table: Ipv6Table,
    state: Mutex<State>,
    /// Locked shared by calls that change networks or attachments, and exclusively by checks.
    change_lock: RwLock<()>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    networks: BTreeMap<String, NetworkEntry>,
    pub(super) containers: BTreeMap<String, LocalContainer>,
    /// The containers that a call is changing.
    pub(super) busy: BTreeSet<String>,
}

#[derive(Debug)]
struct NetworkEntry {
    network: LocalNetwork,
    /// `None` for the host's own bridges, whose pools are shared with other containers.
    pool: Option<AddressPool>,
    ipv6_pool: Option<Ipv6Pool>,
    /// `None` for the host's own bridges, and while the link does not exist.
    parent_link: Option<ParentLink>,
}

impl NetworkEntry {
    fn new(
        network: LocalNetwork,
        pool: Option<AddressPool>,
        parent_link: Option<ParentLink>,
    ) -> NetworkEntry {
        NetworkEntry { ipv6_pool: network.ipv6.clone().map(Ipv6Pool::new), network, pool, parent_link }
    }
}

/// The bridge or parent link of a network, as last seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ParentLink {
    pub(crate) index: u32,
    pub(crate) mtu: u32,
}

impl ParentLink {
    pub(crate) fn of(link: &Link) -> ParentLink {
        ParentLink { index: link.index, mtu: link.mtu }
    }
}

/// The resources of one container.
#[derive(Debug, Default)]
pub(super) struct LocalContainer {
    pub(super) record: LocalRecord,
    pub(super) ports: PortReservations,
}

impl LocalContainer {
    pub(super) fn redirects(&self) -> Vec<(PublishedPort, Endpoint)> {
        let attachment = &self.record.attachment;
        let Some(address) = attachment.published_address() else { return Vec::new() };
        let ports = attachment.host_ports.iter();
        ports.filter_map(|host_port| host_port.redirect_to(address)).collect()
    }

    pub(super) fn published(&self) -> Vec<PublishedPort> {
        self.redirects().into_iter().map(|(published, _)| published).collect()
    }
}

impl Locals {
    /// Creates the state with the host's own bridges only.
    pub(crate) fn open(
        pools: &PerBridge<AddressPool>,
        default_ipv6: Option<&Ipv6Subnet>,
        settings: &Settings,
    ) -> Result<Locals, Error> {
        let socket = || Socket::open(Protocol::Netfilter).map_err(Error::kernel("open a netlink socket"));
        let networks = Bridge::ALL.map(|bridge| {
            let ipv6 = default_ipv6.filter(|_| bridge == Bridge::Open).cloned();
            let network = LocalNetwork { ipv6, ..own_network(bridge, pools.of(bridge), settings) };
            (network.id.clone(), NetworkEntry::new(network, None, None))
        });
        Ok(Locals {
            table: Table::new(socket()?, TableRules::Local(Vec::new())),
            ipv6_table: Ipv6Table::new(socket()?),
            state: Mutex::new(State { networks: networks.into(), ..State::default() }),
            change_lock: RwLock::default(),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        // The state is valid after a panic: each change is a single operation.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn lock_shared(&self) -> RwLockReadGuard<'_, ()> {
        // The lock guards no data, so it is valid after a panic.
        self.change_lock.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks all changes while the guard is held; returns `None` if one is in progress. It does not wait, as
    /// the call in progress may be waiting for the caller.
    pub(crate) fn try_lock_exclusive(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        match self.change_lock.try_write() {
            Ok(still) => Some(still),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Returns the networks that users created.
    pub(crate) fn user_networks(&self) -> Vec<LocalNetwork> {
        self.state().user_networks().cloned().collect()
    }

    /// Returns the names of these networks' bridges.
    pub(crate) fn bridges(&self) -> Vec<String> {
        let state = self.state();
        let bridges =
            state.user_networks().filter(|network| matches!(network.driver, LocalDriver::Bridge { .. }));
        bridges.map(|network| network.link().to_owned()).collect()
    }

    /// Returns the names of the host's own bridges, and of those of local networks.
    pub(crate) fn container_bridges(&self) -> Vec<String> {
        let own = Bridge::ALL.map(|bridge| bridge.name().to_owned());
        own.into_iter().chain(self.bridges()).collect()
    }

    /// Returns the names of the bridges with IPv6, including the default one.
    pub(crate) fn ipv6_bridges(&self) -> Vec<String> {
        let state = self.state();
        let networks = state.networks().filter(|network| network.ipv6.is_some());
        networks.filter_map(LocalNetwork::local_bridge).map(|bridge| bridge.link).collect()
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.state().networks.contains_key(id)
    }

    /// Returns the present attachment of a container.
    pub(crate) fn attachment_of(&self, id: &str) -> Option<LocalAttachmentStatus> {
        Some(self.state().containers.get(id)?.record.attachment.clone())
    }

    /// Returns the attachments of all containers to local networks.
    pub(crate) fn attachments(&self) -> BTreeMap<String, LocalAttachmentStatus> {
        let state = self.state();
        state
            .containers
            .iter()
            .map(|(id, local_container)| (id.clone(), local_container.record.attachment.clone()))
            .collect()
    }

    /// Passes the IPv6 address of an interface, if it has one, to an operation on the pool of its network.
    pub(super) fn with_ipv6_pool(
        &self,
        interface: &LocalInterface,
        operation: fn(&mut Ipv6Pool, std::net::Ipv6Addr),
    ) {
        let mut state = self.state();
        let pool = state.networks.get_mut(&interface.network).and_then(|entry| entry.ipv6_pool.as_mut());
        if let Some((pool, ipv6)) = pool.zip(interface.ipv6) {
            operation(pool, ipv6.address.addr());
        }
    }

    pub(crate) fn interfaces_on(&self, network: &str) -> Vec<(String, LocalInterface)> {
        let state = self.state();
        let found = state.containers.iter().filter_map(|(id, container)| {
            let mut interfaces = container.record.attachment.interfaces.iter();
            interfaces
                .find(|interface| interface.network == network)
                .map(|interface| (id.clone(), interface.clone()))
        });
        found.collect()
    }

    /// Records the bridge or parent link of a network.
    pub(crate) fn set_parent_link(&self, id: &str, parent_link: Option<ParentLink>) {
        if let Some(entry) = self.state().networks.get_mut(id) {
            entry.parent_link = parent_link;
        }
    }
}

/// Returns one of the host's own bridges as a local network.
fn own_network(bridge: Bridge, pool: &AddressPool, settings: &Settings) -> LocalNetwork {
    let link = bridge.name().to_owned();
    LocalNetwork {
        id: own_id(bridge).to_owned(),
        driver: LocalDriver::Bridge { link, is_isolated: settings.isolates(bridge), is_masqueraded: true },
        subnet: pool.subnet(),
        gateway: pool.gateway(),
        range: pool.subnet(),
        reserved: Vec::new(),
        ipv6: None,
        mtu: None,
        is_internal: false,
    }
}

fn own_id(bridge: Bridge) -> &'static str {
    match bridge {
        Bridge::Isolated => GATEWAY_NETWORK,
        Bridge::Open => DEFAULT_NETWORK,
    }
}

fn own_bridge(id: &str) -> Option<Bridge> {
    Bridge::ALL.into_iter().find(|bridge| own_id(*bridge) == id)
}

impl State {
    /// Returns all networks, including the host's own bridges.
    pub(crate) fn networks(&self) -> impl Iterator<Item = &LocalNetwork> {
        self.networks.values().map(|entry| &entry.network)
    }

    pub(crate) fn attachments(&self) -> impl Iterator<Item = &LocalAttachmentStatus> {
        self.containers.values().map(|container| &container.record.attachment)
    }

    /// Returns the networks that users created. The rules of the host's own bridges are in another table.
    fn user_networks(&self) -> impl Iterator<Item = &LocalNetwork> {
        self.networks.values().filter(|entry| entry.pool.is_some()).map(|entry| &entry.network)
    }

    /// Allocates an IPv6 address on a network, if it has IPv6.
    pub(super) fn allocate_ipv6(
        &mut self,
        id: &str,
        request: Ipv6Request,
    ) -> Result<Option<Ipv6Interface>, Error> {
        let Some(NetworkEntry { network, ipv6_pool, .. }) = self.networks.get_mut(id) else {
            return Ok(None);
        };
        let (Some(pool), Some(config)) = (ipv6_pool, &network.ipv6) else { return Ok(None) };
        Ok(pool.allocate(request)?.map(|address| Ipv6Interface {
            address: Ipv6Net::new_assert(address, config.subnet.prefix_len()),
            gateway: (!network.is_internal).then_some(config.gateway),
        }))
    }

    pub(super) fn network(&self, id: &str) -> Result<&LocalNetwork, Error> {
        let entry =
            self.networks.get(id).ok_or_else(|| Error::UnknownLocalNetwork { network: id.to_owned() })?;
        Ok(&entry.network)
    }
}

impl NetworkController {
    /// Restores stored networks and the containers attached to them, and returns the networks that failed.
    pub(crate) fn restore_locals(&self, networks: Vec<LocalNetwork>) -> Result<Vec<(String, Error)>, Error> {
        let _changing = self.locals.lock_shared();
        let mut failed = Vec::new();
        for network in networks {
            // A link that cannot be created or does not exist yet is looked up again by each check.
            let result = self.reconcile_link(&network, ExistingLink::Own);
            let parent_link = result.map_err(|error| failed.push((network.id.clone(), error))).ok();
            self.hold(network, parent_link);
        }
        for id in namespace::names(&self.paths.locals)? {
            self.adopt_attachment(&id)?;
        }
        self.apply_local_rules()?;
        // Removes the table of an earlier process if it is not needed any more; fails on kernels without IPv6.
        let _ = self.locals.ipv6_table.recreate();
        Ok(failed)
    }

    /// Replaces the rules and published ports of all local networks in the packet filter.
    fn apply_local_rules(&self) -> Result<(), Error> {
        let state = self.locals.state();
        let bridges: Vec<LocalBridge> =
            state.user_networks().filter_map(LocalNetwork::local_bridge).collect();
        let ports: Vec<_> = state.containers.values().flat_map(LocalContainer::redirects).collect();
        self.locals.table.replace(TableRules::Local(bridges), &ports)?;
        let ipv6 = self.apply_ipv6_rules(&state);
        drop(state);
        ipv6.and(self.data_path.filter_container_bridges())
    }

    /// Takes over the attachments of a container from an earlier process.
    fn adopt_attachment(&self, id: &str) -> Result<(), Error> {
        let path = self.paths.locals.join(id);
        let Some(namespace) = NamespaceHandle::open(&self.paths.namespaces.join(id))? else {
            return crate::record::AttachmentRecord::remove(&path);
        };
        let record = match LocalRecord::read(&path) {
            Ok(record) => record.unwrap_or_default(),
            Err(error) => self.recover_places(id, &namespace, &error)?,
        };
        for interface in &record.attachment.interfaces {
            self.with_pool(&interface.network, |pool| pool.adopt(interface.address));
            self.locals.with_ipv6_pool(interface, Ipv6Pool::adopt);
        }
        let ports = record.attachment.published_address().map(|address| {
            self.reserve_same_ports(&record.attachment.host_ports, address).unwrap_or_else(|error| {
                // The container keeps its port in the packet filter, as its clients still use it.
                tracing::warn!(container = id, %error, "a published port was taken during downtime");
                PortReservations::default()
            })
        });
        self.set_overlays(id, &record.attachment);
        let local_container = LocalContainer { record, ports: ports.unwrap_or_default() };
        self.locals.state().containers.insert(id.to_owned(), local_container);
        Ok(())
    }

    pub(crate) fn make_local(&self, network: &LocalNetwork) -> Result<(), Error> {
        namespace::path(&self.paths.locals, &network.id)?;
        let _changing = self.locals.lock_shared();
        let parent_link = self.reconcile_link(network, ExistingLink::Foreign)?;
        self.hold(network.clone(), Some(parent_link));
        self.apply_local_rules().inspect_err(|_| {
            let _ = self.remove_held(&network.id);
        })
    }

    fn hold(&self, network: LocalNetwork, parent_link: Option<ParentLink>) {
        let LocalNetwork { subnet, gateway, range, ref reserved, .. } = network;
        let pool = Some(AddressPool::with_range(subnet, gateway, range, reserved.clone()));
        self.locals
            .state()
            .networks
            .insert(network.id.clone(), NetworkEntry::new(network, pool, parent_link));
    }

    /// Removes a network without containers; idempotent.
    pub(crate) fn remove_local(&self, id: &str) -> Result<(), Error> {
        let _changing = self.locals.lock_shared();
        self.remove_held(id)
    }

    fn remove_held(&self, id: &str) -> Result<(), Error> {
        let entry = {
            let mut state = self.locals.state();
            let is_attached = |local_container: &LocalContainer| {
                local_container.record.attachment.interfaces.iter().any(|interface| interface.network == id)
            };
            let on = state.containers.iter().filter(|(_, local_container)| is_attached(local_container));
            let containers: Vec<String> = on.map(|(container, _)| container.clone()).collect();
            if !containers.is_empty() {
                return Err(Error::LocalNetworkInUse { network: id.to_owned(), containers });
            }
            // From here on, no container can join the network.
            state.networks.remove(id)
        };
        let Some(entry) = entry else { return Ok(()) };
        if let LocalDriver::Macvlan { parent } = &entry.network.driver
            && self.locals.user_networks().iter().all(|other| other.link() != parent.as_str())
            && let Err(error) = vlan::remove_own(&self.socket, parent)
        {
            tracing::warn!(network = id, %error, "cannot remove the VLAN link of a network");
        }
        let mut batch = Batch::default();
        if let LocalDriver::Bridge { link, .. } = &entry.network.driver {
            batch.remove_link("remove the bridge", link::by_name(link));
        }
        let removed = batch.send(&self.socket, &format!("network {id}")).map_err(Error::from);
        if removed.is_ok() {
            self.firewall.remove_network(&entry.network);
        } else {
            self.locals.state().networks.insert(id.to_owned(), entry);
        }
        removed.and(self.apply_local_rules())
    }

    /// Creates or repairs the bridge of a network, or finds or creates its parent link.
    pub(crate) fn reconcile_link(
        &self,
        network: &LocalNetwork,
        found: ExistingLink,
    ) -> Result<ParentLink, Error> {
        let links = links(&self.socket)?;
        let name = match &network.driver {
            LocalDriver::Bridge { link, .. } => link,
            LocalDriver::Macvlan { parent } => {
                return Ok(ParentLink::of(&vlan::find_or_create(&self.socket, &links, parent)?));
            }
        };
        let exists = link::find_by_name(&links, name).is_some();
        if exists && found == ExistingLink::Foreign {
            return Err(Error::LinkExists { link: name.clone() });
        }
        let desired = self.desired_local_bridge(network, name);
        let restored = bridge::reconcile(&self.socket, &desired).inspect_err(|_| {
            if !exists {
                let mut batch = Batch::default();
                batch.remove_link("remove the bridge", link::by_name(name));
                let _ = batch.send(&self.socket, &format!("network {}", network.id));
            }
        });
        Ok(ParentLink { index: restored?, mtu: desired.mtu })
    }

    /// Returns the desired bridge of a network. Its subnet may overlap with other routes of the host if the
    /// user chose it.
    pub(crate) fn desired_local_bridge<'n>(&self, network: &LocalNetwork, name: &'n str) -> BridgeConfig<'n> {
        let net = Ipv4Net::new(network.gateway, network.subnet.prefix())
            .expect("the length comes from a valid range");
        let mtu = network.mtu.unwrap_or(self.bridge_mtu);
        let ipv6 = network.ipv6.as_ref().map(Ipv6Subnet::gateway_address);
        BridgeConfig { name, net, ipv6, mac: mac_of(network.gateway), mtu, owns_subnet: false }
    }

    /// Removes all local networks and the attachments to them.
    pub(crate) fn destroy_locals(&self) -> Result<(), Error> {
        let containers: Vec<String> = self.locals.state().containers.keys().cloned().collect();
        let mut result = containers.iter().map(|id| self.detach_local(id)).fold(Ok(()), Result::and);
        let networks: Vec<String> = {
            let state = self.locals.state();
            let created = state.networks.iter().filter(|(_, entry)| entry.pool.is_some());
            created.map(|(id, _)| id.clone()).collect()
        };
        result = networks.iter().map(|id| self.remove_local(id)).fold(result, Result::and);
        result = result.and(self.locals.table.remove().map_err(Error::from));
        match fs::remove_dir_all(&self.paths.locals) {
            Err(source) => result.and(Err(Error::file("remove", Path::new(&self.paths.locals))(source))),
            Ok(()) => result,
        }
    }

    /// Returns a network and its bridge or parent link; `None` if either does not exist.
    pub(crate) fn parent_link_of(&self, id: &str) -> Option<(LocalNetwork, ParentLink)> {
        let state = self.locals.state();
        let NetworkEntry { network, pool, parent_link, .. } = state.networks.get(id)?;
        let parent_link = match own_bridge(id) {
            Some(bridge) if pool.is_none() => {
                ParentLink { index: self.bridges.of(bridge).load(Ordering::Relaxed), mtu: self.bridge_mtu }
            }
            Some(_) | None => (*parent_link)?,
        };
        Some((network.clone(), parent_link))
    }

    pub(super) fn with_pool<R>(
        &self,
        network: &str,
        operation: impl FnOnce(&mut AddressPool) -> R,
    ) -> Option<R> {
        let mut locals = self.locals.state();
        match &mut locals.networks.get_mut(network)?.pool {
            Some(pool) => Some(operation(pool)),
            None => Some(operation(self.state().pools.of_mut(own_bridge(network)?))),
        }
    }
}

/// The meaning of a link that exists before its network is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExistingLink {
    /// The link belongs to the network.
    Own,
    /// The link belongs to something else.
    Foreign,
}
