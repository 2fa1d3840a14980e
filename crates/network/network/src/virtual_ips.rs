//! Synchronizes the virtual IPs in containers' namespaces with their overlays.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use packet_filter::BackendTable;

use crate::container_filter::{ContainerFilter, Resolver, ResolverSockets};
use crate::controller::{ContainerEntry, ContainerResources, NetworkController};
use crate::overlay::OverlayNamespace;
use crate::{Error, ProxiedDestinations, namespace};

/// A container's packet filter, and the overlays that the container is attached to.
type FilterAndOverlays = (Arc<ContainerFilter>, Vec<Arc<OverlayNamespace>>);

impl NetworkController {
    /// Updates the virtual IPs in all containers, even if some fail, and returns the first error.
    pub(crate) fn update_all_virtual_ips(&self) -> Result<(), Error> {
        self.update_containers(apply_virtual_ips)
    }

    /// Does the same if only these addresses have changed.
    pub(crate) fn update_addresses(&self, addresses: &[Ipv4Addr]) -> Result<(), Error> {
        self.update_containers(|(inside, overlays)| {
            let part = || merge(overlays, |overlay| overlay.virtual_ips_among(addresses));
            inside.balance_addresses(addresses, part, || merge(overlays, OverlayNamespace::virtual_ips))
        })
    }

    /// Does the same for the redirects to the proxy.
    pub(crate) fn set_proxied(
        &self,
        destinations: BTreeMap<String, ProxiedDestinations>,
    ) -> Result<(), Error> {
        self.redirects.set(destinations);
        self.update_containers(|entry| self.apply_redirect(entry))
    }

    fn update_containers(
        &self,
        update: impl Fn(&FilterAndOverlays) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let containers = self.containers_on_overlays();
        containers.iter().map(|entry| self.unless_detached(&entry.0, update(entry))).fold(Ok(()), Result::and)
    }

    /// Drops the error of an operation on a container that has been detached since it was listed.
    pub(crate) fn unless_detached<T: Default>(
        &self,
        filter: &Arc<ContainerFilter>,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        let is_same = |entry: &ContainerEntry| matches!(entry, ContainerEntry::Attached(it) if Arc::ptr_eq(&it.filter, filter));
        result.or_else(|error| {
            if self.state().containers.values().any(is_same) { Err(error) } else { Ok(T::default()) }
        })
    }

    fn apply_redirect(&self, (inside, overlays): &FilterAndOverlays) -> Result<(), Error> {
        let networks: Vec<&str> = overlays.iter().map(|overlay| overlay.id()).collect();
        inside.redirect(&networks, &self.redirects)
    }

    pub(crate) fn containers_on_overlays(&self) -> Vec<FilterAndOverlays> {
        let state = self.state();
        let attached = state.containers.values().filter_map(|slot| match slot {
            ContainerEntry::Attached(resources) => Some(filter_and_overlays(resources)),
            ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
        });
        attached.filter(|(_, overlays)| !overlays.is_empty()).collect()
    }

    /// Updates the virtual IPs in one container.
    pub(crate) fn update_virtual_ips(&self, id: &str) -> Result<(), Error> {
        self.filter_and_overlays_of(id)
            .map_or(Ok(()), |entry| self.apply_redirect(&entry).and(apply_virtual_ips(&entry)))
    }

    pub(crate) fn open_resolver(
        &self,
        id: &str,
        resolver: &Resolver,
        existing: Option<ResolverSockets>,
    ) -> Result<ResolverSockets, Error> {
        namespace::path(&self.paths.namespaces, id)?;
        let (inside, _) =
            self.filter_and_overlays_of(id).ok_or_else(|| Error::NotAttached { container: id.to_owned() })?;
        let sockets = inside.open_resolver(existing)?;
        let record = match self.state().containers.get_mut(id) {
            Some(ContainerEntry::Attached(resources)) => {
                resources.record.resolver = Some(resolver.clone());
                resources.record.clone()
            }
            Some(ContainerEntry::Busy | ContainerEntry::Unreadable(_)) | None => {
                return Err(Error::Busy { container: id.to_owned() });
            }
        };
        record.write(&self.paths.records.join(id))?;
        Ok(sockets)
    }

    fn filter_and_overlays_of(&self, id: &str) -> Option<FilterAndOverlays> {
        match self.state().containers.get(id)? {
            ContainerEntry::Attached(resources) => Some(filter_and_overlays(resources)),
            ContainerEntry::Busy | ContainerEntry::Unreadable(_) => None,
        }
    }
}

fn filter_and_overlays(resources: &ContainerResources) -> FilterAndOverlays {
    (resources.filter.clone(), resources.overlays.clone())
}

fn apply_virtual_ips((inside, overlays): &FilterAndOverlays) -> Result<(), Error> {
    inside.balance(|| merge(overlays, OverlayNamespace::virtual_ips))
}

/// Returns the virtual IPs of several overlays. If their subnets overlap, the last one takes precedence.
fn merge(
    overlays: &[Arc<OverlayNamespace>],
    table: impl Fn(&OverlayNamespace) -> BackendTable,
) -> BackendTable {
    let mut all = BackendTable::new();
    overlays.iter().for_each(|overlay| all.extend(table(overlay)));
    all
}

pub(crate) fn select_addresses(table: &BackendTable, addresses: &[Ipv4Addr]) -> BackendTable {
    addresses.iter().filter_map(|address| Some((*address, table.get(address)?.clone()))).collect()
}
