//! The order of several writes, which is found by trying them on a copy of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Service, ServiceSpec, Timestamp};
use store::{Change, Conflict, Object, View};

use crate::queue::dependencies;

/// The result of [`order_by_dry_run`].
pub struct Order<T, E> {
    pub accepted: Vec<T>,
    /// The writes that are refused even after all accepted ones.
    pub refused: Vec<(T, E)>,
}

impl<T, E> Order<T, E> {
    /// Returns all writes, or the first refusal.
    pub fn into_result(self) -> Result<Vec<T>, E> {
        match self.refused.into_iter().next() {
            Some((_, error)) => Err(error),
            None => Ok(self.accepted),
        }
    }
}

/// Tries writes in the given order. A refused one is tried again after the others, which may release its port or route.
///
/// A write for which `spec_of` returns a spec follows those of its dependencies, since an update waits only for the
/// changes that it sees. That rule is ignored when no write could continue.
pub fn order_by_dry_run<T, E>(
    mut remaining: Vec<T>,
    spec_of: impl Fn(&T) -> Option<&ServiceSpec>,
    mut attempt: impl FnMut(&T) -> Result<(), E>,
) -> Order<T, E> {
    let mut awaited: BTreeSet<String> =
        remaining.iter().filter_map(|write| Some(spec_of(write)?.name.clone())).collect();
    // After a pass without progress, the next one accepts one write regardless of its dependencies.
    let (mut accepted, mut breaks_cycle) = (Vec::new(), false);
    while !remaining.is_empty() {
        let (count, mut errors) = (accepted.len(), Vec::new());
        for write in std::mem::take(&mut remaining) {
            let waits = spec_of(&write).into_iter().flat_map(dependencies).any(|name| awaited.contains(name));
            if waits && !breaks_cycle {
                remaining.push(write);
            } else if let Err(error) = attempt(&write) {
                errors.push(error);
                remaining.push(write);
            } else {
                if let Some(spec) = spec_of(&write) {
                    awaited.remove(&spec.name);
                }
                accepted.push(write);
                breaks_cycle = false;
            }
        }
        if breaks_cycle {
            return Order { accepted, refused: remaining.into_iter().zip(errors).collect() };
        }
        breaks_cycle = accepted.len() == count;
    }
    Order { accepted, refused: Vec::new() }
}

/// Applies the changes of a step, and releases the ports of the former specs as the leader would.
pub fn apply_dry_run(view: &mut View, now: Timestamp, mut changes: Vec<Change>) -> Result<(), Conflict> {
    written_services(&mut changes).for_each(|service| service.endpoint.ports.clear());
    view.apply(view.index() + 1, now, changes)
}

/// Returns the services that changes create or update.
pub fn written_services(changes: &mut [Change]) -> impl Iterator<Item = &mut Service> {
    changes.iter_mut().filter_map(|change| {
        if let Change::Put(Object::Service(service)) = change { Some(Arc::make_mut(service)) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_follows_its_dependencies_and_is_tried_again_after_a_refusal() {
        // In `name<other`, the write is refused until the other one is accepted.
        for (services, needs, expected) in [
            ("web after=db | db", "", "db web |"),
            ("a after=b | b after=a", "", "a b |"),
            ("new | old", "new<old", "old new |"),
            ("web after=db | db", "db<web", "web db |"),
            ("web after=db | db | a", "db<none", "a web | db"),
        ] {
            let specs: Vec<ServiceSpec> =
                services.split(" | ").map(|words| testkit::notation::service(words).spec).collect();
            let mut written: Vec<String> = Vec::new();
            let attempt = |spec: &ServiceSpec| {
                let needed = needs.strip_prefix(&format!("{}<", spec.name));
                if needed.is_some_and(|name| !written.iter().any(|it| it == name)) {
                    return Err(spec.name.clone());
                }
                written.push(spec.name.clone());
                Ok(())
            };

            let order = order_by_dry_run(specs, |spec| Some(spec), attempt);

            let mut names: Vec<&str> = order.accepted.iter().map(|spec| spec.name.as_str()).collect();
            names.push("|");
            names.extend(order.refused.iter().map(|(_, name)| name.as_str()));
            assert_eq!(names.join(" "), expected, "{services}");
        }
    }
}
