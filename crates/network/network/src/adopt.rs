//! Opens a host's networks: takes over what an earlier process created, and creates what is missing.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, Hasher};
use std::path::Path;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex};

use netlink::link::links;
use netlink::{Protocol, Socket};
use packet_filter::{
    Conntrack, Firewall, ForwardPolicy, HostRules, Table, TableRules, TransparentProxyTable,
};

use crate::container_filter::ContainerFilter;
use crate::controller::{
    ContainerEntry, ContainerResources, HostPaths, NetworkController, State, port_targets,
};
use crate::data_path::DataPathFilter;
use crate::firewall::HostFirewall;
use crate::host_port::Reservation;
use crate::ipv6_proxy::Ipv6Proxy;
use crate::local::networks::Locals;
use crate::namespace::{self, NamespaceHandle};
use crate::overlay::OverlayNamespace;
use crate::proxy_redirect::ProxyRedirects;
use crate::record::AttachmentRecord;
use crate::{Bridge, Config, Error, bridge, firewall, ipv6, underlay};

/// Returns a random number, so that interface names hardly collide with those of an earlier process.
pub(crate) fn any_number() -> u32 {
    std::collections::hash_map::RandomState::new().build_hasher().finish() as u32
}

impl NetworkController {
    /// Opens the host whose network namespace the calling thread is in.
    pub(crate) fn open(config: Config) -> Result<NetworkController, Error> {
        let Config { run_directory, underlay, settings, local_subnets: _, tunnel } = &config;
        let paths = HostPaths::make(run_directory)?;
        let open = |protocol| {
            Socket::open(protocol).map_err(Error::kernel("open a netlink socket (root is needed)"))
        };
        let socket = Arc::new(open(Protocol::Route)?);
        // Read before the bridges turn forwarding on.
        let policy = firewall::forward_policy(&paths.forwarding_was_off, firewall::IPV4_FORWARDING)?;
        let forward_policy = if settings.ip_forward_no_drop { ForwardPolicy::Accept } else { policy };
        let rules = HostRules { subnets: Vec::new(), forward_policy, icc: settings.icc };
        let table = Arc::new(Table::new(open(Protocol::Netfilter)?, TableRules::Host(rules.clone())));
        // Checked before anything is created: an invalid address must leave nothing behind.
        let underlay = underlay.map(|address| underlay::find(&socket, address)).transpose()?;
        let mtu = settings.mtu.map_or_else(|| bridge::outside_mtu(&socket, &links(&socket)?), Ok)?;
        let default_ipv6 = ipv6::bridge::choose_default_subnet(&socket, settings)?;
        let (bridges, pools) = bridge::ensure(&socket, &config, default_ipv6.as_ref(), mtu)?.unzip();
        let locals = Arc::new(Locals::open(&pools, default_ipv6.as_ref(), settings)?);
        let firewall =
            HostFirewall::new(Firewall::new(open(Protocol::Netfilter)?), socket.clone(), locals.clone());
        let sources = settings.data_path_sources.clone();
        let data_path = DataPathFilter::new(paths.data_path.clone(), sources, table.clone(), locals.clone());
        let conntrack = Conntrack::new(open(Protocol::Netfilter)?, socket.clone());
        let controller = NetworkController {
            paths,
            namespace: NamespaceHandle::of_this_thread()?,
            socket,
            table,
            transparent_proxy: TransparentProxyTable::new(open(Protocol::Netfilter)?),
            firewall,
            data_path,
            tunnel: Mutex::new(crate::tunnel::Tunnel::open(tunnel.clone())?),
            conntrack,
            bridges,
            bridge_mtu: mtu,
            default_ipv6,
            settings: settings.clone(),
            host_networks: Mutex::default(),
            interface_names: AtomicU32::new(any_number()),
            redirects: ProxyRedirects::default(),
            ipv6_proxy: Ipv6Proxy::default(),
            locals,
            overlay_lock: Mutex::default(),
            log_index: AtomicU64::default(),
            reconciler: Mutex::default(),
            state: Mutex::new(State {
                pools,
                underlay,
                carrier: None,
                path_limits: BTreeMap::new(),
                overlays: BTreeMap::new(),
                containers: BTreeMap::new(),
            }),
        };
        controller.data_path.adopt()?;
        controller.table.set_confined(controller.paths.confined.exists())?;
        controller.adopt(rules)?;
        controller.refresh_host_networks()?;
        controller.open_firewall();
        Ok(controller)
    }

    /// Takes over overlays, containers and ports of an earlier process, and removes incomplete ones.
    fn adopt(&self, rules: HostRules) -> Result<(), Error> {
        for id in namespace::names(&self.paths.overlays)? {
            self.adopt_overlay(&id)?;
        }
        for id in namespace::names(&self.paths.namespaces)? {
            self.adopt_container(&id)?;
        }
        for id in namespace::names(&self.paths.records)? {
            if !self.state().containers.contains_key(&id) {
                AttachmentRecord::remove(&self.paths.records.join(&id))?;
            }
        }
        let (subnets, ports) = {
            let state = self.state();
            let records = state.containers.values().filter_map(|slot| match slot {
                ContainerEntry::Attached(resources) => Some(port_targets(&resources.record)),
                ContainerEntry::Unreadable(unreadable) => Some(unreadable.redirects()),
                ContainerEntry::Busy => None,
            });
            let subnets = Bridge::ALL.map(|bridge| (bridge, state.pools.of(bridge).subnet()));
            (subnets, records.flatten().collect::<Vec<_>>())
        };
        self.table.replace(TableRules::Host(HostRules { subnets: subnets.to_vec(), ..rules }), &ports)?;
        Ok(())
    }

    fn adopt_overlay(&self, id: &str) -> Result<(), Error> {
        let path = self.paths.overlays.join(id);
        let Some(namespace) = NamespaceHandle::open(&path)? else {
            return namespace::release(&path);
        };
        let inside = namespace.try_clone()?;
        let adopt = || OverlayNamespace::adopt(id, path, namespace);
        let overlay = namespace::run_inside(&inside, "take over an overlay", adopt)?;
        self.state().overlays.insert(id.to_owned(), Arc::new(overlay));
        Ok(())
    }

    fn adopt_container(&self, id: &str) -> Result<(), Error> {
        let path = self.paths.namespaces.join(id);
        let Some(namespace) = NamespaceHandle::open(&path)? else { return namespace::release(&path) };
        let record = match AttachmentRecord::read(&self.paths.records.join(id)) {
            Ok(Some(record)) => record,
            // It is written last: nothing runs there yet.
            Ok(None) => return namespace::release(&path),
            Err(error) => return self.adopt_unreadable(id, &namespace, &error),
        };
        let mut reservations = Vec::new();
        for (_, host_port) in &record.host_ports {
            match Reservation::reserve(host_port) {
                Ok((reservation, _)) => reservations.push(reservation),
                // The container keeps its port in the packet filter, as its clients still use it.
                Err(error) => tracing::warn!(container = id, %error, "port was taken during downtime"),
            }
        }
        let ipv6_proxies = self.start_ipv6_proxies(record.bridge_address, &mut reservations);
        let mut state = self.state();
        if let Some(address) = record.bridge_address {
            state.pools.of_mut(record.uplink.bridge).adopt(address);
        }
        let ids = record.overlays.iter().map(|endpoint| &endpoint.network_id);
        let overlays: Vec<_> = ids.filter_map(|id| state.overlays.get(id).cloned()).collect();
        overlays.iter().for_each(|overlay| overlay.add_container());
        let inside = Arc::new(ContainerFilter::found(path));
        let resources = ContainerResources {
            record,
            _reservations: reservations,
            _ipv6_proxies: ipv6_proxies,
            overlays,
            filter: inside,
        };
        state.containers.insert(id.to_owned(), ContainerEntry::Attached(Box::new(resources)));
        Ok(())
    }
}

impl HostPaths {
    fn make(run: &Path) -> Result<HostPaths, Error> {
        let subdir = |name: &str| run.join(name);
        let paths = HostPaths {
            namespaces: subdir("netns"),
            overlays: subdir("overlays"),
            records: subdir("attached"),
            locals: subdir("local"),
            data_path: subdir("data-path"),
            confined: subdir("confined"),
            forwarding_was_off: subdir("no-router"),
            ipv6_forwarding_was_off: subdir("no-ipv6-router"),
        };
        for dir in [&paths.namespaces, &paths.overlays, &paths.records, &paths.locals] {
            fs::create_dir_all(dir).map_err(Error::file("create", dir))?;
        }
        Ok(paths)
    }
}
