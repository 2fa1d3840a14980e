//! The order of the services in a dry run and in a release. Dependencies come first, since a service waits only for the
//! changes that precede its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use engine_json::ServiceLabels;

use super::prepare::ServiceChange;
use super::{middleware_order, port_transfer, shared_volumes};

/// The position of a service in the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Set if the service, or one of its dependencies, takes a port from another service.
    awaits_port: bool,
    /// The length of its longest chain of dependencies.
    depth: usize,
}

/// Returns the services in their order.
pub(super) fn sorted(changes: &[ServiceChange]) -> impl Iterator<Item = &ServiceChange> {
    let specs: Vec<_> = changes.iter().map(|change| &change.spec).collect();
    let by_volumes: BTreeMap<usize, usize> =
        shared_volumes::write_order(&specs).into_iter().zip(0..).collect();
    let by_middlewares = middleware_order::priorities(&specs);
    let mut batches: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, rank) in ranks(changes).into_iter().enumerate() {
        let (priority, position) =
            by_volumes.get(&index).map_or((by_middlewares[index], usize::MAX), |at| (0, *at));
        batches.entry((rank, Reverse(priority), position)).or_default().push(&changes[index]);
    }
    batches.into_values().flatten()
}

fn ranks(changes: &[ServiceChange]) -> Vec<Rank> {
    let mut ranks: Vec<_> = changes
        .iter()
        .map(|change| Rank { awaits_port: !change.transferred_ports.is_empty(), depth: 0 })
        .collect();
    // New services also wait for dependencies that do not exist yet, so shared volumes alone determine their order.
    if !changes.iter().any(|change| change.current.is_some() && change.is_written()) {
        return ranks;
    }
    let edges = dependencies(changes);
    // The limit ends a cycle.
    for _ in changes {
        let before = ranks.clone();
        for &(dependent, dependency) in &edges {
            let Rank { awaits_port, depth } = ranks[dependency];
            let awaits_port = awaits_port && !port_transfer::releases_port(&changes[dependent]);
            ranks[dependent] = ranks[dependent].max(Rank { awaits_port, depth: depth + 1 });
        }
        if ranks == before {
            break;
        }
    }
    ranks
}

/// Returns the indexes of each service and each of its dependencies.
pub(super) fn dependencies(changes: &[ServiceChange]) -> Vec<(usize, usize)> {
    let indexes: BTreeMap<&String, usize> = changes.iter().map(|change| &change.spec.name).zip(0..).collect();
    let mut edges = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        let labels = ServiceLabels::from(change.spec.labels.clone());
        edges.extend(
            labels
                .extensions()
                .dependencies
                .iter()
                .filter_map(|it| Some((index, *indexes.get(&it.service)?))),
        );
    }
    edges
}
