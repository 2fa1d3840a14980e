//! Reconciliation: compares the kernel's state of this host's networks with the desired state, and repairs
//! differences.
//!
//! Repairs use the same steps as the creation, in dependency order: bridges before their ports, and
//! interfaces before the packet filter. Only namespaces with change notifications are checked, so an idle
//! host costs a few system calls per container.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::SystemTime;

use netlink::link::{self, Link, links};
use netlink::route::{addresses, routes};
use netlink::{Batch, ChangeMonitor, Differences, MonitorScope, Socket};
use packet_filter::BackendTable;

use crate::bridge::{self, desired_bridge};
use crate::container::{self, Interface, InterfacePeer, NamespaceBuilder};
use crate::container_filter::{ContainerFilter, MonitoredInterfaces};
use crate::controller::{ContainerEntry, NetworkController};
use crate::drift::{self, Action, CheckResult, CheckScope, NamespaceSnapshot, Subject};
use crate::ipv6::interface::Ipv6Snapshot;
use crate::namespace::{self, NamespaceHandle};
use crate::overlay::OverlayNamespace;
use crate::record::AttachmentRecord;
use crate::report::{ReconcileResult, RepairHistory, Report};
use crate::{Bridge, Difference, Error};

/// One in this many checks is a full one, in case a notification was missed.
const CHECKS_PER_FULL_ONE: u32 = 24;

/// The state kept between checks.
#[derive(Debug, Default)]
pub(crate) struct Reconciler {
    /// Opened by the first check.
    monitor: Option<ChangeMonitor>,
    check_count: u32,
    /// `true` after all networks were removed for good.
    is_stopped: bool,
    history: BTreeMap<Subject, RepairHistory>,
}

/// A container as it was at the start of a check.
struct ContainerSnapshot {
    id: String,
    path: PathBuf,
    record: AttachmentRecord,
    inside: Arc<ContainerFilter>,
    overlays: Vec<Arc<OverlayNamespace>>,
}

/// One check, and the links it has listed so far.
struct Check {
    scope: CheckScope,
    action: Action,
    /// The links of the namespaces with the containers' bridge ports, by overlay; `None` is the host.
    outside: BTreeMap<Option<String>, LinkListing>,
    results: Vec<(Subject, CheckResult)>,
}

struct LinkListing {
    links: Vec<Link>,
    /// `true` if the links may have changed.
    has_changed: bool,
}

impl NetworkController {
    /// Checks the namespaces that may have changed, and repairs differences.
    pub(crate) fn reconcile(&self) -> Result<ReconcileResult, Error> {
        let _applying = self.lock_overlays();
        let mut reconciler = self.lock_reconciler();
        let scope = if reconciler.check_count.is_multiple_of(CHECKS_PER_FULL_ONE) {
            CheckScope::Full
        } else {
            CheckScope::Changed
        };
        reconciler.check_count = reconciler.check_count.wrapping_add(1);
        let results = self.check(&mut reconciler, scope, Action::Repair)?;
        let mut reconcile_result = ReconcileResult::default();
        let now = SystemTime::now();
        reconciler.history.retain(|subject, _| self.has_subject(subject));
        for (subject, check_result) in
            results.into_iter().filter(|(_, check_result)| check_result.has_findings())
        {
            let history = reconciler.history.entry(subject.clone()).or_default();
            history.note(&subject, &check_result, now);
            reconcile_result.add(subject, check_result);
        }
        Ok(reconcile_result)
    }

    /// Checks everything and repairs nothing.
    pub(crate) fn report(&self) -> Result<Vec<Report>, Error> {
        // The measurement waits for other nodes, so it holds no lock.
        let mut misconfigured = self.oversized_overlays();
        misconfigured.extend(self.overlapping_bridges()?);
        let bip = bridge::bip_difference(&self.settings, self.bridge_address(Bridge::Open));
        misconfigured.extend(bip.map(|difference| (Subject::Host, difference)));
        let _applying = self.lock_overlays();
        let mut reconciler = self.lock_reconciler();
        let results = self.check(&mut reconciler, CheckScope::Full, Action::Report)?;
        let mut reports: BTreeMap<Subject, Report> = BTreeMap::new();
        let overlays: Vec<String> = self.state().overlays.keys().cloned().collect();
        let locals = self.locals.user_networks().into_iter().map(|network| network.id);
        let networks = overlays.into_iter().chain(locals).map(Subject::Network);
        let containers = self.attached().into_keys().map(Subject::Container);
        for subject in networks.chain(containers).chain([Subject::Host]) {
            let history = reconciler.history.get(&subject).cloned().unwrap_or_default();
            reports.insert(subject.clone(), Report::new(subject, history));
        }
        for (subject, check_result) in results {
            if let Some(report) = reports.get_mut(&subject) {
                report.differences.extend(check_result.differences);
                report.differences.extend(check_result.repaired.err().as_ref().map(failed_check));
            }
        }
        for (subject, difference) in misconfigured {
            reports.entry(subject).and_modify(|report| report.differences.push(difference));
        }
        for (id, difference) in self.unreadable() {
            let subject = Subject::Container(id);
            let none = Report::new(subject.clone(), RepairHistory::default());
            reports.entry(subject).or_insert(none).differences.push(difference);
        }
        Ok(reports.into_values().collect())
    }

    /// Gives containers the MTUs of their overlays, which is no repair. The next check retries and reports failures.
    pub(crate) fn update_container_interfaces(&self) {
        let (scope, action) = (CheckScope::Full, Action::Repair);
        let mut check = Check { scope, action, outside: BTreeMap::new(), results: Vec::new() };
        for container in self.container_snapshots().iter().filter(|it| !it.overlays.is_empty()) {
            let _ = self.check_container(&mut check, container, bridge::is_bridge_netfilter_on());
        }
    }

    /// Records and logs a result obtained outside of a full check.
    pub(crate) fn record_result(&self, subject: Subject, check_result: &CheckResult) {
        if check_result.has_findings() {
            let mut reconciler = self.lock_reconciler();
            reconciler.history.entry(subject.clone()).or_default().note(
                &subject,
                check_result,
                SystemTime::now(),
            );
        }
    }

    /// Makes all later checks do nothing.
    pub(crate) fn stop_reconciling(&self) {
        self.lock_reconciler().is_stopped = true;
    }

    fn has_subject(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Host => true,
            Subject::Network(id) => self.locals.contains(id) || self.state().overlays.contains_key(id),
            Subject::Container(id) => self.state().containers.contains_key(id),
        }
    }

    fn check(
        &self,
        reconciler: &mut Reconciler,
        scope: CheckScope,
        action: Action,
    ) -> Result<Vec<(Subject, CheckResult)>, Error> {
        if reconciler.is_stopped {
            return Ok(Vec::new());
        }
        let mut check = Check { scope, action, outside: BTreeMap::new(), results: Vec::new() };
        let watch = match &mut reconciler.monitor {
            Some(watch) => watch,
            none => none.insert(
                ChangeMonitor::open(MonitorScope::Routing).map_err(Error::kernel("subscribe to changes"))?,
            ),
        };
        let host = self.check_host(&mut check, watch).unwrap_or_else(CheckResult::failed);
        let tunnel = self.reconcile_tunnel(&host, action);
        check.results.push((Subject::Host, host.and(tunnel)));
        let overlays: Vec<_> = {
            let state = self.state();
            state.overlays.iter().map(|(id, overlay)| (id.clone(), overlay.clone())).collect()
        };
        for (id, overlay) in &overlays {
            let check_result =
                overlay.reconcile(scope, action, &self.socket).unwrap_or_else(CheckResult::failed);
            let check_result = check_result.and(overlay.reconcile_return_path(scope, action));
            if check_result.is_checked
                && let Ok(links) = links(overlay.socket())
            {
                check.outside.insert(Some(id.clone()), LinkListing { links, has_changed: true });
            }
            check.results.push((Subject::Network(id.clone()), check_result));
        }
        let is_filtered = bridge::is_bridge_netfilter_on();
        for container in self.container_snapshots() {
            let check_result = self.check_container(&mut check, &container, is_filtered);
            // The container may have been removed meanwhile.
            if self.is_attached(&container) {
                let check_result = check_result.unwrap_or_else(CheckResult::failed);
                check.results.push((Subject::Container(container.id), check_result));
            }
        }
        Ok(check.results)
    }

    fn check_host(&self, check: &mut Check, watch: &mut ChangeMonitor) -> Result<CheckResult, Error> {
        let mut all = CheckResult::default();
        for table in [&self.table, &self.locals.table] {
            let differences = table.diff()?;
            if check.action == Action::Repair && !differences.is_empty() {
                all.repaired = all.repaired.and(table.recreate().map_err(Error::from));
                self.conntrack.update_udp_entries(Vec::new(), table.published());
            }
            all.differences.extend(differences);
        }
        let differences = self.transparent_proxy.diff()?;
        if check.action == Action::Repair && !differences.is_empty() {
            all.repaired = all.repaired.and(self.transparent_proxy.recreate().map_err(Error::from));
        }
        all.differences.extend(differences);
        let ipv6 = self.reconcile_ipv6(check.action)?;
        all.differences.extend(ipv6.differences);
        all.repaired = all.repaired.and(ipv6.repaired);
        let (dropped, opened) =
            self.reconcile_firewall(check.action).unwrap_or_else(|error| (Vec::new(), Err(error)));
        all.differences.extend(dropped);
        all.repaired = all.repaired.and(opened);
        for option in bridge::incorrect_sysctls(&self.locals.bridges()) {
            let mut wrong = Differences::default();
            wrong.push(format!("the sysctl {option}"), Some("1".into()), Some("0".into()));
            all.differences.extend(wrong.into_vec());
            if check.action == Action::Repair {
                all.repaired = all.repaired.and(namespace::set_sysctl(&option, "1"));
            }
        }
        if watch.has_changes() || check.scope == CheckScope::Full {
            all.is_checked = true;
            self.refresh_host_networks()?;
            let ipv6 =
                Ipv6Snapshot::take(&self.socket, self.locals.ipv6_bridges().iter().map(String::as_str))?;
            let host_snapshot = NamespaceSnapshot { ipv6, ..snapshot(&self.socket)? };
            let mut is_correct = true;
            for bridge in Bridge::ALL {
                let desired = desired_bridge(
                    bridge,
                    self.bridge_address(bridge),
                    self.default_ipv6.as_ref(),
                    self.bridge_mtu,
                );
                let differences = drift::diff_bridge(&desired, &host_snapshot);
                is_correct &= differences.is_empty();
                if check.action == Action::Repair && !differences.is_empty() {
                    let restored = bridge::reconcile(&self.socket, &desired).map(|index| {
                        self.bridges.of(bridge).store(index, Ordering::Relaxed);
                    });
                    all.repaired = all.repaired.and(restored);
                }
                all.differences.extend(differences);
            }
            let locals = self.reconcile_locals(check.action, &host_snapshot);
            is_correct &= locals.as_ref().is_some_and(|locals| {
                locals.iter().all(|(_, check_result)| check_result.differences.is_empty())
            });
            check.results.extend(locals.into_iter().flatten());
            if is_correct {
                watch.mark_checked();
            }
            let listing = LinkListing { links: links(&self.socket)?, has_changed: true };
            check.outside.insert(None, listing);
        }
        Ok(all)
    }

    fn container_snapshots(&self) -> Vec<ContainerSnapshot> {
        let state = self.state();
        let attached = state.containers.iter().filter_map(|(id, slot)| match slot {
            ContainerEntry::Attached(resources) => Some(ContainerSnapshot {
                id: id.clone(),
                path: self.paths.namespaces.join(id),
                record: resources.record.clone(),
                inside: resources.filter.clone(),
                overlays: resources.overlays.clone(),
            }),
            ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
        });
        attached.collect()
    }

    fn is_attached(&self, container: &ContainerSnapshot) -> bool {
        match self.state().containers.get(&container.id) {
            Some(ContainerEntry::Attached(resources)) => Arc::ptr_eq(&resources.filter, &container.inside),
            Some(ContainerEntry::Busy | ContainerEntry::Unreadable(_)) | None => false,
        }
    }

    fn check_container(
        &self,
        check: &mut Check,
        container: &ContainerSnapshot,
        is_filtered: bool,
    ) -> Result<CheckResult, Error> {
        let ContainerSnapshot { id, path, record, inside, overlays } = container;
        let (mut differences, filter_repaired) = inside.reconcile(check.action, || {
            let mut all = BackendTable::new();
            overlays.iter().for_each(|overlay| all.extend(overlay.virtual_ips()));
            all
        })?;
        // Attachments that are being changed are checked the next time.
        let still = self.locals.try_lock_exclusive();
        let joined = still.as_ref().and_then(|_| self.joined_interfaces(id, is_filtered));
        // After a restart, overlays must be applied before the interfaces on them are known. Overlays joined
        // while running come in addition to those of the record.
        let is_complete = joined.is_some() && overlays.len() >= record.overlays.len();
        let joined = joined.unwrap_or_default();
        let build = NamespaceBuilder { joined, ..self.build_of(id, path, record, overlays, is_filtered) };
        let interfaces = build.interfaces().ok().filter(|_| is_complete);
        let Some(interfaces) = interfaces else {
            return Ok(CheckResult { is_checked: false, differences, repaired: filter_repaired });
        };
        let wired = self.check_interfaces(check, inside, &build, &interfaces)?;
        // An interface that was down or missing has lost its routes.
        let scope = if wired.differences.is_empty() { check.scope } else { CheckScope::Full };
        differences.extend(wired.differences);
        let result = CheckResult {
            is_checked: wired.is_checked,
            differences,
            repaired: filter_repaired.and(wired.repaired),
        };
        let result = result.and(inside.reconcile_hostname_redirect(check.action));
        Ok(result.and(inside.reconcile_return_path(scope, check.action)))
    }

    fn check_interfaces(
        &self,
        check: &mut Check,
        inside: &ContainerFilter,
        build: &NamespaceBuilder<'_>,
        interfaces: &[Interface],
    ) -> Result<CheckResult, Error> {
        let mut monitored = inside.interfaces.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = monitored.as_mut().is_none_or(|monitored| monitored.monitor.has_changes());
        let outside_names = build.outside_names();
        let has_news_outside = outside_names
            .iter()
            .any(|name| check.outside.get(name).is_some_and(|listing| listing.has_changed));
        if !is_due && !has_news_outside && check.scope == CheckScope::Changed {
            return Ok(CheckResult::default());
        }
        for name in &outside_names {
            check.list_outside(name, build)?;
        }
        let namespace = inside.namespace()?;
        if is_due || check.scope == CheckScope::Full {
            let previous = monitored.take();
            *monitored = Some(namespace::run_inside(&namespace, "inspect a container", || {
                let watch = previous.map_or_else(
                    || {
                        ChangeMonitor::open(MonitorScope::Routing)
                            .map_err(Error::kernel("subscribe to changes in a container"))
                    },
                    |previous| Ok(previous.monitor),
                );
                Ok(MonitoredInterfaces {
                    monitor: watch?,
                    snapshot: container_snapshot(&build.socket()?, interfaces)?,
                })
            })?);
        }
        let Some(monitored) = monitored.as_mut() else { return Ok(CheckResult::default()) };
        let mut all = Vec::new();
        let mut wrong = Vec::new();
        if monitored.snapshot.links.iter().any(|link| link.index == container::LOOPBACK_INDEX && !link.is_up)
        {
            let mut down = Differences::default();
            down.push("the loopback", Some("up".into()), Some("down".into()));
            all.extend(down.into_vec());
        }
        for (interface, outside) in interfaces.iter().zip(&outside_names) {
            let links = check.outside.get(outside).map_or(&[][..], |listing| &listing.links);
            let mut differences = drift::diff_interface(interface, &monitored.snapshot, links);
            if !differences.is_empty() {
                // The shared listing may be older than the container, or have skipped a link while another was removed.
                let links = link::links(build.outside_socket(outside))?;
                differences = drift::diff_interface(interface, &monitored.snapshot, &links);
            }
            if !differences.is_empty() {
                wrong.push(interface.clone());
            }
            all.extend(differences);
        }
        let mut repaired = Ok(());
        if all.is_empty() {
            monitored.monitor.mark_checked();
        } else if check.action == Action::Repair {
            repaired = namespace::run_inside(&namespace, "repair a container's interfaces", || {
                repair_interfaces(build, &namespace, wrong)
            });
        }
        Ok(CheckResult { is_checked: true, differences: all, repaired })
    }

    fn lock_reconciler(&self) -> MutexGuard<'_, Reconciler> {
        // A check that panicked is repeated by the next one.
        self.reconciler.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Check {
    /// Lists the links of a namespace with containers' bridge ports, unless already listed.
    fn list_outside(&mut self, name: &Option<String>, build: &NamespaceBuilder<'_>) -> Result<(), Error> {
        if !self.outside.contains_key(name) {
            let listing = LinkListing { links: links(build.outside_socket(name))?, has_changed: false };
            self.outside.insert(name.clone(), listing);
        }
        Ok(())
    }
}

/// Describes a check that failed, so that the subject does not count as correct.
fn failed_check(error: &Error) -> Difference {
    Difference {
        item: "the state in the kernel".to_owned(),
        desired: Some("readable".to_owned()),
        found: Some(format!("unreadable ({})", format::error_chain(error))),
    }
}

/// Repairs interfaces of a container. The calling thread must be in its namespace.
fn repair_interfaces(
    build: &NamespaceBuilder<'_>,
    namespace: &NamespaceHandle,
    wrong: Vec<Interface>,
) -> Result<(), Error> {
    let socket = build.socket()?;
    let present = container_snapshot(&socket, &wrong)?;
    // A default route that a program inside the container set is left alone.
    let has_default = present.routes.iter().any(|route| route.net.prefix() == 0);
    let mut interfaces = wrong;
    for interface in &mut interfaces {
        let near_link = link::find_by_name(&present.links, &interface.name);
        let outside = links(build.peer_namespace(interface).0)?;
        let peer_link =
            near_link.and_then(|near_link| outside.iter().find(|link| near_link.peer == Some(link.index)));
        match (near_link, peer_link, interface.peer) {
            (Some(_), Some(peer_link), InterfacePeer::BridgePort(port)) => {
                build.repair_bridge_port(interface, port, peer_link)?
            }
            (Some(_), _, InterfacePeer::ParentLink(_)) => {}
            (near_link, _, _) => {
                if near_link.is_some() {
                    let mut batch = Batch::default();
                    batch.remove_link("remove an interface without its peer", link::by_name(&interface.name));
                    batch.send(&socket, &build.description())?;
                }
                build.make(interface, namespace)?;
            }
        }
        if has_default {
            interface.gateway = None;
        }
        if let Some(ipv6) = interface.ipv6.as_mut().filter(|_| present.ipv6.has_default_route()) {
            ipv6.gateway = None;
        }
        if present.ipv6.is_disabled(&interface.name) {
            interface.ipv6 = None;
            interface.options.link_local.retain(std::net::IpAddr::is_ipv4);
        }
    }
    build.configure(&interfaces, &socket)?;
    remove_wider_routes(&interfaces, &present).send(&socket, &build.description())?;
    Ok(())
}

/// Returns the requests that remove the routes of isolated interfaces which narrower ones replace. Through those, a
/// container of an earlier daemon could send to the overflow subnet.
fn remove_wider_routes(interfaces: &[Interface], present: &NamespaceSnapshot) -> Batch {
    let mut batch = Batch::default();
    for interface in interfaces.iter().filter(|it| it.reachability == container::Reachability::RoutesOnly) {
        let Some(link) = link::find_by_name(&present.links, &interface.name) else { continue };
        for route in present.routes.iter().filter(|route| route.is_on_link(link.index, route.net)) {
            if interface
                .routes
                .iter()
                .any(|net| route.net.overlaps(*net) && route.net.prefix() < net.prefix())
            {
                batch.remove_route(link.index, route.net);
            }
        }
    }
    batch
}

/// Lists what the namespace of a socket has.
pub(crate) fn snapshot(socket: &Socket) -> Result<NamespaceSnapshot, Error> {
    Ok(NamespaceSnapshot {
        links: links(socket)?,
        addresses: addresses(socket)?,
        routes: routes(socket)?,
        ipv6: Ipv6Snapshot::default(),
    })
}

/// Lists what a container with these interfaces has. The calling thread must be in its namespace.
fn container_snapshot(socket: &Socket, interfaces: &[Interface]) -> Result<NamespaceSnapshot, Error> {
    let names =
        interfaces.iter().filter(|interface| interface.uses_ipv6()).map(|interface| interface.name.as_str());
    Ok(NamespaceSnapshot { ipv6: Ipv6Snapshot::take(socket, names)?, ..snapshot(socket)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::{run_command, run_in_new};
    use crate::{Attachment, Config, Network};

    #[test]
    #[ignore = "needs root"]
    fn container_that_cannot_be_checked_does_not_count_as_correct() {
        let directory = tempfile::tempdir().unwrap();
        let differences = run_in_new(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let network = Network::open(Config::new(directory.path(), None)).unwrap();
            let attachment = Attachment { egress: true, ..Attachment::default() };
            let attached = runtime.block_on(network.attach("a", &attachment)).unwrap();

            run_command(&format!("umount {}", attached.namespace.display()));

            let mut reports = runtime.block_on(network.report()).unwrap();
            reports.retain(|report| report.subject == Subject::Container("a".to_owned()));
            runtime.block_on(network.destroy()).unwrap();
            reports.pop().unwrap().differences
        });

        let [difference] = &differences[..] else { panic!("{differences:?}") };
        assert!(difference.to_string().starts_with("the state in the kernel is unreadable"), "{difference}");
    }
}
