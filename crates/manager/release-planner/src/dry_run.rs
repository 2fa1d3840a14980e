//! The order of several writes, which is found by trying them on a copy of the state.

use std::sync::Arc;

use model::{Service, Timestamp};
use store::{Change, Object, View};

use crate::Error;

/// Returns the steps in the order in which they are accepted. A refused one is tried again after the others, which may
/// release its port or route. `waits` gets the accepted steps, and is ignored when no step could continue.
pub(crate) fn order_by_dry_run<T, E>(
    mut remaining: Vec<T>,
    mut waits: impl FnMut(&T, &[T]) -> bool,
    mut attempt: impl FnMut(&T) -> Result<(), E>,
) -> Result<Vec<T>, E> {
    let (mut ordered, mut breaks_cycle) = (Vec::new(), false);
    while !remaining.is_empty() {
        let (count, mut refusal) = (ordered.len(), None);
        for step in std::mem::take(&mut remaining) {
            if !breaks_cycle && waits(&step, &ordered) {
                remaining.push(step);
            } else if let Err(error) = attempt(&step) {
                refusal.get_or_insert(error);
                remaining.push(step);
            } else {
                ordered.push(step);
                breaks_cycle = false;
            }
        }
        if let Some(refusal) = refusal.filter(|_| breaks_cycle) {
            return Err(refusal);
        }
        breaks_cycle = ordered.len() == count;
    }
    Ok(ordered)
}

/// Applies the changes of a step, and releases the ports of the former specs as the leader would.
pub(crate) fn apply_dry_run(view: &mut View, now: Timestamp, mut changes: Vec<Change>) -> Result<(), Error> {
    written_services(&mut changes).for_each(|service| service.endpoint.ports.clear());
    Ok(view.apply(view.index() + 1, now, changes)?)
}

pub(crate) fn written_services(changes: &mut [Change]) -> impl Iterator<Item = &mut Service> {
    changes.iter_mut().filter_map(|change| {
        if let Change::Put(Object::Service(service)) = change { Some(Arc::make_mut(service)) } else { None }
    })
}
