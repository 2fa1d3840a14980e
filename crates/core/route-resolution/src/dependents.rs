//! The services whose routes change with a definition.

use std::collections::BTreeSet;

use model::{Definitions, ServiceId};
use route::{BoundSet, Reference};
use store::{Object, View};

use crate::members::chains;

/// The definitions of an object, and what decides who may use them: its stack, and whether it shares them.
fn definitions(object: &Object) -> Option<(&Definitions, Option<&str>, bool)> {
    if let Object::Cluster(cluster) = object {
        return Some((&cluster.spec.labels.extensions().option_sets, None, true));
    }
    let Object::Service(service) = object else { return None };
    Some((service.spec.middlewares(), service.spec.stack(), service.spec.endpoint.shares_middlewares))
}

/// Returns the references whose meaning the write of an object may change.
pub fn changed_definitions<'o>(
    before: Option<&'o Object>,
    after: Option<&'o Object>,
) -> impl Iterator<Item = &'o Reference> {
    let sides = [before, after].map(|object| object.and_then(definitions));
    let [old_chains, new_chains] = [before, after].map(|object| {
        if let Some(Object::Service(service)) = object { chains(&service.spec) } else { Vec::new() }
    });
    let has_other_chains = old_chains != new_chains;
    let pending = [before, after].map(|object| {
        let Some(Object::Service(service)) = object else { return None };
        service.revisions.pending().map(|update| (update.spec.middlewares(), update.spec.stack()))
    });
    let pending = pending.into_iter().flatten().filter(move |_| pending[0] != pending[1]);
    let current = sides.into_iter().flatten().flat_map(|(all, ..)| all.keys()).filter(move |name| {
        let [before, after] =
            sides.map(|side| side.map(|(all, stack, is_shared)| (all.get(*name), stack, is_shared)));
        has_other_chains || before != after
    });
    current.chain(pending.flat_map(|(all, _)| all.keys()))
}

/// Returns the services that may use these references, also through chains.
pub fn dependents<'v>(
    view: &'v View,
    references: impl Iterator<Item = &'v Reference>,
) -> BTreeSet<ServiceId> {
    let mut pending: Vec<&Reference> = references.collect();
    let (mut visited, mut services) = (BTreeSet::new(), BTreeSet::new());
    let mut definers = BTreeSet::new();
    while let Some(reference) = pending.pop() {
        if !visited.insert(reference) {
            continue;
        }
        // A chain has no reference to a member of the same service, but conflicts with other definitions of it.
        for definer in view.services_defining(reference).filter(|definer| definers.insert(definer.id)) {
            if definer.spec.middlewares().keys().any(|name| view.services_referring_to(name).next().is_some())
            {
                pending.extend(chains(&definer.spec).into_iter().map(|(chain, _)| chain));
            }
        }
        for service in view.services_referring_to(reference).filter(|service| services.insert(service.id)) {
            pending.extend(service.spec.middlewares().keys());
        }
    }
    services
}

/// Returns the services on the hosts whose bound sets the write of an object changes.
pub fn dependents_of_bound_sets(
    view: &View,
    before: Option<&Object>,
    after: Option<&Object>,
) -> Vec<ServiceId> {
    let (old, new) = (bound_sets(before), bound_sets(after));
    if old == new {
        return Vec::new();
    }
    let changed = old.iter().chain(new).filter(|set| !old.contains(set) || !new.contains(set));
    view.services_with_routes_on(changed.flat_map(|set| &set.hosts)).iter().map(|it| it.id).collect()
}

fn bound_sets(object: Option<&Object>) -> &[BoundSet] {
    let Some(Object::Cluster(cluster)) = object else { return &[] };
    &cluster.spec.labels.extensions().bound_sets
}
