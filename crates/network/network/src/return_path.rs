//! The return path of connections that the ingress proxy opens with the address of their client. Without it, a container
//! would answer over its default route. [`packet_filter::return_path`] explains the rules; this adds the routes.

use std::net::Ipv4Addr;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use netlink::link::{self, links};
use netlink::neighbour::{self, neighbours};
use netlink::nft::{VerifiedGeneration, netmask};
use netlink::policy_routing::{self, Selector};
use netlink::{Batch, Differences, Protocol, Socket};
use nix::sched::{CloneFlags, unshare};
use packet_filter::hostname_redirect::HostnameRedirect;
use packet_filter::return_path::{ReturnPath, Side};

use crate::container::LOOPBACK_INDEX;
use crate::container_filter::{ContainerFilter, extend_close_wait};
use crate::controller::{ContainerEntry, ContainerResources, NetworkController};
use crate::drift::{Action, CheckResult, CheckScope};
use crate::namespace::{self, NamespaceHandle};
use crate::overlay::OverlayNamespace;
use crate::record::AttachmentRecord;
use crate::{Difference, Error, Ipv4Net, hostname_redirect, mac_of};

/// The routing table, and the priority of its rule.
const TABLE: u8 = 198;

/// Returns `true` if the kernel has all that a return path needs. The first call tries it in a new namespace.
pub fn supports_transparent_proxies() -> bool {
    static IS_SUPPORTED: OnceLock<bool> = OnceLock::new();
    *IS_SUPPORTED.get_or_init(|| {
        let result =
            std::thread::spawn(probe).join().unwrap_or(Err(Error::Thread { action: "test the kernel" }));
        let explain = |error: &Error| {
            let error = format::error_chain(error);
            tracing::info!(
                error,
                "tasks see the address of the ingress proxy: that of the client needs Linux 5.16"
            );
        };
        result.inspect_err(explain).is_ok()
    })
}

fn probe() -> Result<(), Error> {
    unshare(CloneFlags::CLONE_NEWNET).map_err(|errno| Error::kernel("create a namespace")(errno.into()))?;
    let netfilter = open(Protocol::Netfilter)?;
    let proxies = Ipv4Net::new(Ipv4Addr::LOCALHOST, 16).expect("16 is a prefix length");
    for side in [Side::Proxy, Side::Container { sources: vec![proxies], translated_proxies: None }] {
        ReturnPath { link: "lo".to_owned(), proxies, side }.replace(&netfilter)?;
    }
    policy_routing::has_rule(&open(Protocol::Route)?, TABLE)?;
    Ok(())
}

/// The return path that a namespace should have.
#[derive(Debug, Default)]
pub(crate) struct ReturnPathState {
    desired: Option<ReturnPath>,
    pub(crate) verified: VerifiedGeneration,
}

impl ReturnPathState {
    pub(crate) fn is(&self, desired: &ReturnPath) -> bool {
        self.desired.as_ref() == Some(desired)
    }

    /// Installs a return path. A failure is left to the next check: the proxy falls back to its own address meanwhile.
    pub(crate) fn set(&mut self, desired: ReturnPath, namespace: &NamespaceHandle, netfilter: &Socket) {
        if let Err(error) = install(&desired, namespace, netfilter) {
            tracing::warn!(
                error = format::error_chain(&error),
                "cannot set up the return path to the ingress proxy"
            );
        }
        *self = ReturnPathState { desired: Some(desired), verified: None };
    }

    /// Checks the tables, and in a full check also the routes.
    pub(crate) fn reconcile(
        &mut self,
        scope: CheckScope,
        action: Action,
        namespace: impl Fn() -> Result<NamespaceHandle, Error>,
        netfilter: &Socket,
    ) -> Result<CheckResult, Error> {
        let Some(desired) = &self.desired else { return Ok(CheckResult::default()) };
        let mut differences = desired.diff(netfilter, &mut self.verified)?;
        if scope == CheckScope::Full {
            differences.extend(namespace::run_inside(&namespace()?, "inspect a return path", || {
                diff_routes(desired)
            })?);
        }
        let needs_repair = action == Action::Repair && !differences.is_empty();
        let repaired = if needs_repair { install(desired, &namespace()?, netfilter) } else { Ok(()) };
        Ok(CheckResult { is_checked: false, differences, repaired })
    }
}

fn install(path: &ReturnPath, namespace: &NamespaceHandle, netfilter: &Socket) -> Result<(), Error> {
    path.replace(netfilter)?;
    namespace::run_inside(namespace, "set up a return path", || {
        let (socket, mut batch) = (open(Protocol::Route)?, Batch::default());
        match path.side {
            Side::Proxy => {
                // Otherwise the bridge would answer ARP requests for every address, once all of them are local.
                namespace::set_sysctl("net/ipv4/conf/all/arp_ignore", "1")?;
                batch.add_local_default_route(TABLE, LOOPBACK_INDEX);
                batch.add_rule(Selector::InputLink(&path.link), TABLE);
            }
            Side::Container { .. } => {
                // With its mark in the socket, a connection outlives its conntrack entry.
                namespace::set_sysctl("net/ipv4/tcp_fwmark_accept", "1")?;
                // Otherwise Linux 6.1 finds the socket before source NAT has separated two proxies' connections with the
                // same client address and port.
                namespace::set_sysctl("net/ipv4/ip_early_demux", "0")?;
                // A refusal has no socket, and without a default route it would find no way back.
                namespace::set_sysctl("net/ipv4/fwmark_reflect", "1")?;
                namespace::set_sysctl(&format!("net/ipv4/conf/{}/src_valid_mark", path.link), "1")?;
                // Longer than the proxy keeps a flow by default.
                namespace::set_sysctl_if_supported("net/netfilter/nf_conntrack_udp_timeout", "120")?;
                extend_close_wait()?;
                // The gateway stands for all proxies: its MAC address is replaced in each frame.
                let (link, gateway) = (link_index(&socket, &path.link)?, path.proxy_subnet());
                batch.put_neighbour("put a neighbour", neighbour::arp_entry(link, gateway, mac_of(gateway)));
                batch.add_onlink_default_route(TABLE, link, gateway);
                let [value, mask] = [gateway.octets(), netmask(path.proxies)].map(u32::from_ne_bytes);
                batch.add_rule(Selector::Mark { value, mask }, TABLE);
            }
        }
        Ok(batch.send(&socket, "the return path to the ingress proxy")?)
    })
}

/// The calling thread must be in the namespace.
fn diff_routes(path: &ReturnPath) -> Result<Vec<Difference>, Error> {
    let (socket, mut differences) = (open(Protocol::Route)?, Differences::default());
    if !policy_routing::has_rule(&socket, TABLE)? {
        differences.add_missing(format!("the routing rule for table {TABLE}"));
    }
    if !policy_routing::has_default_route(&socket, TABLE)? {
        differences.add_missing(format!("the default route of table {TABLE}"));
    }
    let gateway = path.proxy_subnet();
    if path.side != Side::Proxy
        && let Ok(link) = link_index(&socket, &path.link)
        && !neighbours(&socket, link)?.contains(&(gateway, mac_of(gateway)))
    {
        differences.add_missing(format!("the neighbour {gateway}"));
    }
    Ok(differences.into_vec())
}

fn link_index(socket: &Socket, name: &str) -> Result<u32, Error> {
    let not_found = || Error::kernel(format!("find {name}"))(std::io::ErrorKind::NotFound.into());
    link::find_by_name(&links(socket)?, name).map(|link| link.index).ok_or_else(not_found)
}

pub(crate) fn open(protocol: Protocol) -> Result<Socket, Error> {
    Socket::open(protocol).map_err(Error::kernel("open a netlink socket"))
}

impl NetworkController {
    /// Installs the return paths and redirects to host names that containers lack: of one that was just attached, or of all.
    pub(crate) fn update_return_paths(&self, only: Option<&str>) -> Result<(), Error> {
        let desired: Vec<(Arc<ContainerFilter>, ContainerLinks)> = {
            let state = self.state();
            let bound = only.map_or(Bound::Unbounded, Bound::Included);
            let selected = state.containers.range::<str, _>((bound, bound));
            let attached = selected.filter_map(|(_, entry)| match entry {
                ContainerEntry::Attached(resources) => {
                    Some((resources.filter.clone(), ContainerLinks::of(resources)))
                }
                ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
            });
            attached.collect()
        };
        let update = |(filter, links): (Arc<ContainerFilter>, ContainerLinks)| {
            if let Some(redirect) = links.hostname_redirect() {
                self.unless_detached(&filter, filter.set_hostname_redirect(redirect))?;
            }
            self.unless_detached(&filter, filter.set_return_path(|| links.return_path()))
        };
        desired.into_iter().map(update).fold(Ok(()), Result::and)
    }
}

/// The interfaces of a container, copied so that overlays can be asked without the lock of the host.
struct ContainerLinks {
    record: AttachmentRecord,
    overlays: Vec<Arc<OverlayNamespace>>,
}

impl ContainerLinks {
    fn of(resources: &ContainerResources) -> ContainerLinks {
        ContainerLinks { record: resources.record.clone(), overlays: resources.overlays.clone() }
    }

    fn hostname_redirect(&self) -> Option<HostnameRedirect> {
        let mut ingress_address = None;
        for endpoint in &self.record.overlays {
            let overlay = self.overlays.iter().find(|overlay| overlay.id() == endpoint.network_id)?;
            if overlay.attach_settings().ok()?.is_isolated {
                ingress_address = Some(endpoint.address);
            }
        }
        // That probe also tries the socket lookup of nftables.
        hostname_redirect::desired(&self.record, ingress_address).filter(|_| supports_transparent_proxies())
    }

    fn return_path(&self) -> Option<ReturnPath> {
        let (mut ingress, mut sources) = (None, Vec::new());
        for (position, endpoint) in self.record.overlays.iter().enumerate() {
            let overlay = self.overlays.iter().find(|overlay| overlay.id() == endpoint.network_id)?;
            let settings = overlay.attach_settings().ok()?;
            match settings.transparent_proxies {
                Some(proxies) => {
                    ingress = Some((format!("eth{position}"), proxies, settings.translated_proxies))
                }
                None => sources.extend(Ipv4Net::new(endpoint.address, endpoint.prefix)),
            }
        }
        sources.extend(self.record.bridge_address.and_then(|address| Ipv4Net::new(address, 0)));
        let (link, proxies, translated_proxies) = ingress?;
        Some(ReturnPath { link, proxies, side: Side::Container { sources, translated_proxies } })
    }
}
