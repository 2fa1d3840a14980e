//! The packet filter of a container's namespace: redirection of DNS queries, load balancing of virtual IPs, and the
//! return path to the ingress proxy.

use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use netlink::nft::{self, VerifiedGeneration};
use netlink::{ChangeMonitor, Protocol, Socket, conntrack};
use packet_filter::dns_redirect::{self, DnsTarget};
use packet_filter::hostname_redirect::HostnameRedirect;
use packet_filter::return_path::ReturnPath;
use packet_filter::{AppliedBackends, BackendTable, balance};

use crate::drift::{Action, CheckResult, CheckScope, NamespaceSnapshot};
use crate::hostname_redirect::HostnameRedirectState;
use crate::namespace::{self, NamespaceHandle};
use crate::proxy_redirect::{ProxyRedirects, RedirectState};
use crate::return_path::ReturnPathState;
use crate::virtual_ips::select_addresses;
use crate::{Difference, Error};

/// The address of the resolver in containers, as in Docker.
pub const RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// The DNS settings of a container whose queries go to [`RESOLVER`], as stored in its record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resolver {
    /// The upstream servers chosen by the user, if any.
    pub servers: Vec<IpAddr>,
}

/// The sockets that receive a container's DNS queries.
#[derive(Debug)]
pub struct ResolverSockets {
    pub udp: UdpSocket,
    pub tcp: TcpListener,
}

/// The packet filter of one container's namespace.
#[derive(Debug)]
pub(crate) struct ContainerFilter {
    path: PathBuf,
    filter: Mutex<Filter>,
    /// The interfaces as last checked; locked before `filter`.
    pub(crate) interfaces: Mutex<Option<MonitoredInterfaces>>,
}

/// A snapshot of a container's interfaces, valid until the monitor reports a change.
#[derive(Debug)]
pub(crate) struct MonitoredInterfaces {
    pub(crate) monitor: ChangeMonitor,
    pub(crate) snapshot: NamespaceSnapshot,
}

#[derive(Debug)]
struct Filter {
    /// Opened on first use and then kept, as closing a netlink socket waits for the kernel.
    socket: Option<Socket>,
    balanced: BalanceState,
    dns_target: Option<DnsTarget>,
    return_path: ReturnPathState,
    hostname: HostnameRedirectState,
    redirect: RedirectState,
    verified: VerifiedTables,
}

/// The generation IDs of the ruleset at which each table was last found correct.
#[derive(Debug, Default)]
struct VerifiedTables {
    names: VerifiedGeneration,
    balance: VerifiedGeneration,
}

/// The table that a change was about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Touched {
    Names,
    BalanceInPart,
    BalanceAsAWhole,
}

#[derive(Debug)]
enum BalanceState {
    /// This process created the namespace; the table does not exist yet.
    Missing,
    /// An earlier process may have created the table. No check replaces it: until the overlays are applied, this process
    /// knows no virtual IP.
    Adopted,
    /// The contents are unknown, since a change has failed.
    Unknown,
    Applied(AppliedBackends),
}

impl ContainerFilter {
    /// Creates the handle for a new namespace.
    pub(crate) fn fresh(path: PathBuf) -> ContainerFilter {
        ContainerFilter::new(path, BalanceState::Missing, RedirectState::Absent)
    }

    /// Creates the handle for a namespace of an earlier process.
    pub(crate) fn found(path: PathBuf) -> ContainerFilter {
        ContainerFilter::new(path, BalanceState::Adopted, RedirectState::Unknown)
    }

    fn new(path: PathBuf, balanced: BalanceState, redirect: RedirectState) -> ContainerFilter {
        let filter = Filter {
            socket: None,
            balanced,
            dns_target: None,
            redirect,
            return_path: ReturnPathState::default(),
            hostname: HostnameRedirectState::default(),
            verified: VerifiedTables::default(),
        };
        ContainerFilter { path, filter: Mutex::new(filter), interfaces: Mutex::default() }
    }

    /// Redirects the container's DNS queries to sockets at the resolver's address: to those in `existing` or to
    /// new ones.
    pub(crate) fn open_resolver(&self, existing: Option<ResolverSockets>) -> Result<ResolverSockets, Error> {
        let mut filter = self.filter();
        let namespace = self.namespace()?;
        let open = || {
            let sockets = match existing {
                Some(existing) => existing,
                None => ResolverSockets {
                    udp: UdpSocket::bind((RESOLVER, 0))?,
                    tcp: TcpListener::bind((RESOLVER, 0))?,
                },
            };
            sockets.udp.set_nonblocking(true)?;
            sockets.tcp.set_nonblocking(true)?;
            let ports = (sockets.udp.local_addr()?.port(), sockets.tcp.local_addr()?.port());
            Ok((sockets, ports))
        };
        let opened = || open().map_err(Error::kernel("open a container's DNS sockets"));
        let (sockets, (udp, tcp)) = namespace::run_inside(&namespace, "open a container's resolver", opened)?;
        let dns_target = DnsTarget { address: RESOLVER, udp_port: udp, tcp_port: tcp };
        filter.socket(&namespace)?;
        filter.dns_target = Some(dns_target);
        filter.change(Touched::Names, |socket| dns_redirect::redirect_queries(socket, dns_target))?;
        Ok(sockets)
    }

    /// Updates the backends of virtual IPs. `desired` is called under the lock, so that it returns the latest
    /// state.
    pub(crate) fn balance(&self, desired: impl FnOnce() -> BackendTable) -> Result<(), Error> {
        let mut filter = self.filter();
        let desired = desired();
        let previous = match &filter.balanced {
            BalanceState::Missing if desired.is_empty() => return Ok(()),
            BalanceState::Missing | BalanceState::Adopted | BalanceState::Unknown => BackendTable::new(),
            BalanceState::Applied(applied) => applied.table().clone(),
        };
        if filter.try_update_backends(&previous, &desired) {
            return Ok(());
        }
        self.replace_backends(&mut filter, &previous, desired)
    }

    /// Does the same if only these addresses have changed, without visiting the others. `part` returns those that exist.
    pub(crate) fn balance_addresses(
        &self,
        addresses: &[Ipv4Addr],
        part: impl FnOnce() -> BackendTable,
        desired: impl FnOnce() -> BackendTable,
    ) -> Result<(), Error> {
        let mut filter = self.filter();
        let BalanceState::Applied(applied) = &filter.balanced else {
            drop(filter);
            return self.balance(desired);
        };
        let (previous, part) = (select_addresses(applied.table(), addresses), part());
        if previous == part || filter.try_update_backends(&previous, &part) {
            return Ok(());
        }
        self.replace_backends(&mut filter, &previous, desired())
    }

    /// Creates the table of virtual IPs, in place of any existing one.
    fn replace_backends(
        &self,
        filter: &mut Filter,
        previous: &BackendTable,
        desired: BackendTable,
    ) -> Result<(), Error> {
        let namespace = self.namespace()?;
        filter.socket(&namespace)?;
        filter.change(Touched::BalanceAsAWhole, |socket| balance::replace(socket, &desired))?;
        if let Err(error) = namespace::run_inside(&namespace, "set a sysctl", extend_close_wait) {
            tracing::warn!(%error, "half-closed connections to virtual IPs end after a minute of silence");
        }
        filter.end_stale_flows(previous, &desired);
        filter.balanced = BalanceState::Applied(AppliedBackends::new(desired));
        Ok(())
    }

    /// Returns the differences between the tables and their desired contents, and repairs them if `action` is
    /// to repair.
    pub(crate) fn reconcile(
        &self,
        action: Action,
        desired: impl FnOnce() -> BackendTable,
    ) -> Result<(Vec<Difference>, Result<(), Error>), Error> {
        let mut guard = self.filter();
        let filter = &mut *guard;
        let Some(socket) = &filter.socket else { return Ok((Vec::new(), Ok(()))) };
        let mut names = Vec::new();
        if let Some(dns_target) = filter.dns_target {
            names = dns_redirect::diff(socket, dns_target, &mut filter.verified.names)?;
        }
        let balance = match &filter.balanced {
            BalanceState::Applied(slots) => {
                balance::diff(socket, slots.table(), &mut filter.verified.balance)?
            }
            BalanceState::Missing | BalanceState::Adopted | BalanceState::Unknown => Vec::new(),
        };
        let (redirect, mut repaired) = filter.redirect.reconcile(action, socket)?;
        if let Some(dns_target) = filter.dns_target.filter(|_| action == Action::Repair && !names.is_empty())
        {
            repaired = repaired.and(
                filter.change(Touched::Names, |socket| dns_redirect::redirect_queries(socket, dns_target)),
            );
        }
        let is_unknown = matches!(filter.balanced, BalanceState::Unknown);
        if action == Action::Repair && (is_unknown || !balance.is_empty()) {
            filter.balanced = BalanceState::Unknown;
            drop(guard);
            repaired = repaired.and(self.balance(desired));
        }
        Ok(([names, balance, redirect].concat(), repaired))
    }

    /// Redirects connections to the proxied virtual IPs of these networks.
    pub(crate) fn redirect(&self, networks: &[&str], host: &ProxyRedirects) -> Result<(), Error> {
        let filter = &mut *self.filter();
        let Some(desired) = host.desired(networks).filter(|desired| !filter.redirect.is(desired)) else {
            return Ok(());
        };
        let namespace = self.namespace()?;
        filter.socket(&namespace)?;
        let socket = filter.socket.as_ref().expect("it was just opened");
        filter.redirect.set(desired, namespace, socket, host)
    }

    /// Installs a return path, unless the namespace has it already. `desired` is called under the lock, so that it
    /// returns the latest state.
    pub(crate) fn set_return_path(&self, desired: impl FnOnce() -> Option<ReturnPath>) -> Result<(), Error> {
        let mut filter = self.filter();
        let Some(desired) = desired().filter(|desired| !filter.return_path.is(desired)) else {
            return Ok(());
        };
        let (namespace, mut state) = (self.namespace()?, ReturnPathState::default());
        state.set(desired, &namespace, filter.socket(&namespace)?);
        filter.return_path = state;
        Ok(())
    }

    pub(crate) fn reconcile_return_path(
        &self,
        scope: CheckScope,
        action: Action,
    ) -> Result<CheckResult, Error> {
        let Filter { socket: Some(socket), return_path, .. } = &mut *self.filter() else {
            return Ok(CheckResult::default());
        };
        return_path.reconcile(scope, action, || self.namespace(), socket)
    }

    /// Installs the redirect to the host name, unless the namespace has it already.
    pub(crate) fn set_hostname_redirect(&self, desired: HostnameRedirect) -> Result<(), Error> {
        let mut filter = self.filter();
        if !filter.hostname.is(&desired) {
            let state = HostnameRedirectState::install(desired, filter.socket(&self.namespace()?)?);
            filter.hostname = state;
        }
        Ok(())
    }

    pub(crate) fn reconcile_hostname_redirect(&self, action: Action) -> Result<CheckResult, Error> {
        let Filter { socket: Some(socket), hostname, .. } = &mut *self.filter() else {
            return Ok(CheckResult::default());
        };
        hostname.reconcile(action, socket)
    }

    /// Lists the conntrack entries; none if the container has never had a table.
    pub(crate) fn flows(&self) -> Result<Vec<conntrack::Flow>, Error> {
        let flows = self.filter().socket.as_ref().map_or(Ok(Vec::new()), conntrack::flows);
        flows.map_err(Error::kernel("list the conntrack entries of a container"))
    }

    pub(crate) fn namespace(&self) -> Result<NamespaceHandle, Error> {
        let not_found = || Error::kernel("open a container's namespace")(std::io::ErrorKind::NotFound.into());
        NamespaceHandle::open(&self.path)?.ok_or_else(not_found)
    }

    fn filter(&self) -> MutexGuard<'_, Filter> {
        // After a panic, the contents are marked as unknown or have not changed.
        self.filter.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the translation of a half-closed connection for an hour, as kube-proxy does. The kernel forgets it after a
/// minute, and a later answer of the backend would be lost. A value that the user chose stays. The calling thread
/// must be in the container's namespace.
pub(crate) fn extend_close_wait() -> Result<(), Error> {
    const SYSCTL: &str = "net/netfilter/nf_conntrack_tcp_timeout_close_wait";
    const KERNEL_DEFAULT: &str = "60";
    match std::fs::read_to_string(format!("/proc/sys/{SYSCTL}")) {
        Ok(seconds) if seconds.trim() == KERNEL_DEFAULT => namespace::set_sysctl(SYSCTL, "3600"),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns `true` if there may be stale conntrack entries: for a removed backend, or for a virtual IP that
/// had no backend and has one now.
fn has_stale_entries(desired: &BackendTable, previous: &BackendTable) -> bool {
    // A client may learn a new address by its name before it is in force.
    if desired.keys().any(|address| !previous.contains_key(address)) {
        return true;
    }
    previous.iter().any(|(address, previous)| match desired.get(address) {
        Some(backends) if Arc::ptr_eq(backends, previous) => false,
        Some(backends) if previous.is_empty() => !backends.is_empty(),
        Some(backends) => {
            // Compares by index first, as nearly all backends keep theirs.
            let mut moved =
                previous.iter().zip(0..).filter(|(backend, slot)| backends.get(*slot) != Some(*backend));
            moved.any(|(backend, _)| !backends.contains(backend))
        }
        None => !previous.is_empty(),
    })
}

/// Deletes conntrack entries of UDP traffic to removed backends and of removed virtual IPs. Its sender would never
/// notice, and another container may get the backend's address. TCP connections are left alone, as their backend
/// may still be draining them.
fn delete_stale_udp_entries(
    socket: &Socket,
    desired: &BackendTable,
    previous: &BackendTable,
) -> Result<(), Error> {
    let mut stale_flows =
        conntrack::flows(socket).map_err(Error::kernel("list the conntrack entries of a container"))?;
    stale_flows.retain(|flow| {
        let virtual_ip = flow.original_destination.ip();
        let is_stale = match desired.get(virtual_ip) {
            Some(backends) => !backends.contains(flow.reply_source.ip()),
            None => previous.contains_key(virtual_ip),
        };
        i32::from(flow.protocol) == libc::IPPROTO_UDP && is_stale
    });
    conntrack::delete(socket, &stale_flows).map_err(Error::kernel("delete conntrack entries of a container"))
}

impl Filter {
    /// Replaces a part of the applied virtual IPs. Returns `false` if the table has to be created instead, and leaves its
    /// contents unknown.
    fn try_update_backends(&mut self, previous: &BackendTable, desired: &BackendTable) -> bool {
        let BalanceState::Applied(mut applied) = std::mem::replace(&mut self.balanced, BalanceState::Unknown)
        else {
            return false;
        };
        let update = |socket: &Socket| balance::update(socket, &mut applied, previous, desired);
        if let Err(error) = self.change(Touched::BalanceInPart, update) {
            tracing::warn!(%error, "creating the table again");
            return false;
        }
        if has_stale_entries(desired, previous) {
            self.end_stale_flows(previous, desired);
        }
        self.balanced = BalanceState::Applied(applied);
        true
    }

    fn end_stale_flows(&self, previous: &BackendTable, desired: &BackendTable) {
        if let Some(socket) = &self.socket
            && let Err(error) = delete_stale_udp_entries(socket, desired, previous)
        {
            tracing::warn!(%error, "UDP traffic may still go to former backends");
        }
    }

    /// Changes a table and updates the verified generation IDs. The socket must be open.
    fn change(
        &mut self,
        touched: Touched,
        change: impl FnOnce(&Socket) -> Result<(), netlink::Error>,
    ) -> Result<(), Error> {
        let closed =
            || Error::kernel("change a container's packet filter")(std::io::ErrorKind::NotConnected.into());
        let socket = self.socket.as_ref().ok_or_else(closed)?;
        let seen = std::mem::take(&mut self.verified);
        let ((), states) = nft::track_generation(socket, || change(socket))?;
        let Some((before, after)) = states else { return Ok(()) };
        let advance = |seen: VerifiedGeneration| seen.filter(|seen| *seen == before).map(|_| after);
        self.return_path.verified = advance(self.return_path.verified);
        self.hostname.verified = advance(self.hostname.verified);
        self.verified = match touched {
            Touched::Names => VerifiedTables { names: Some(after), balance: advance(seen.balance) },
            Touched::BalanceInPart => {
                VerifiedTables { names: advance(seen.names), balance: advance(seen.balance) }
            }
            Touched::BalanceAsAWhole => VerifiedTables { names: advance(seen.names), balance: Some(after) },
        };
        Ok(())
    }

    fn socket(&mut self, namespace: &NamespaceHandle) -> Result<&Socket, Error> {
        let socket = match self.socket.take() {
            Some(socket) => socket,
            None => namespace::run_inside(namespace, "open a socket in a container", || {
                Socket::open(Protocol::Netfilter).map_err(Error::kernel("open a socket in a container"))
            })?,
        };
        Ok(self.socket.insert(socket))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;
    use crate::namespace::{run_command, run_in_new};

    #[test]
    #[ignore = "needs root"]
    fn half_closed_connection_stays_translated_for_longer_than_a_minute() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        let [virtual_ip, backend] = [2, 5].map(|last| Ipv4Addr::new(10, 0, 1, last));
        let entry = run_in_new(|| {
            namespace::create(&path).unwrap();
            run_command(&format!("ip link set lo up; ip addr add {backend}/24 dev lo"));
            let table = BackendTable::from([(virtual_ip, Arc::from([backend]))]);
            ContainerFilter::fresh(path.clone()).balance(|| table).unwrap();
            let server = TcpListener::bind((backend, 80)).unwrap();
            let mut client = std::net::TcpStream::connect((virtual_ip, 80)).unwrap();
            client.shutdown(std::net::Shutdown::Write).unwrap();
            // The first part of the answer acknowledges the client's FIN.
            let (mut accepted, _) = server.accept().unwrap();
            accepted.read_to_end(&mut Vec::new()).unwrap();
            accepted.write_all(b"!").unwrap();
            client.read_exact(&mut [0]).unwrap();
            let entry = run_command("grep CLOSE_WAIT /proc/net/nf_conntrack");
            namespace::release(&path).unwrap();
            entry
        });

        let seconds_left: u32 = entry.split_whitespace().nth(4).unwrap().parse().unwrap();
        assert!(seconds_left > 3000, "{entry}");
    }

    #[test]
    #[ignore = "needs root"]
    fn datagrams_to_a_removed_virtual_ip_are_no_longer_translated() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        let [virtual_ip, backend] = [2, 5].map(|last| Ipv4Addr::new(10, 0, 1, last));
        run_in_new(|| {
            // The thread stays in the container's namespace.
            namespace::create(&path).unwrap();
            run_command(&format!("ip link set lo up; ip addr add {backend}/24 dev lo"));
            let filter = ContainerFilter::fresh(path.clone());
            let table = BackendTable::from([(virtual_ip, Arc::from([backend]))]);
            filter.balance(|| table).unwrap();
            let (server, client) =
                (UdpSocket::bind((backend, 53)).unwrap(), UdpSocket::bind("0.0.0.0:0").unwrap());
            server.set_read_timeout(Some(std::time::Duration::from_secs(10))).unwrap();
            client.send_to(b"?", (virtual_ip, 53)).unwrap();
            server.recv_from(&mut [0; 9]).unwrap();
            let socket = Socket::open(Protocol::Netfilter).unwrap();
            let is_translated = || {
                let flows = conntrack::flows(&socket).unwrap();
                flows.iter().any(|flow| *flow.original_destination.ip() == virtual_ip)
            };
            assert!(is_translated());

            filter.balance(BackendTable::new).unwrap();

            assert!(!is_translated());
            namespace::release(&path).unwrap();
        });
    }
}
