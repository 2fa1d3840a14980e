//! The revisions to which a service refers.

use model::{RevisionId, Service, ServiceRevisions, ServiceSpec};
use store::View;

use crate::revision::history::is_same_revision;

/// Returns the revision of the spec that clients read and edit. It is the latest one, and may not be stored yet.
pub fn requested(view: &View, service: &Service) -> RevisionId {
    view.latest_revision(service.id).map_or(RevisionId { service: service.id, number: 1 }, |latest| latest.id)
}

/// Returns the revisions of a service with their numbers. One that was stored in format 4 has none, so they are found
/// by the specs.
pub(crate) fn numbered(view: &View, service: &Service) -> ServiceRevisions {
    let mut revisions = service.revisions.clone();
    if revisions.requested().is_some() {
        return revisions;
    }
    let latest = Some(requested(view, service).number);
    let started = || view.revisions_of_service(service.id).rev().skip(service.has_pending_update().into());
    let find = |spec: &ServiceSpec| started().find(|it| is_same_revision(&it.spec, spec));
    // The running spec may have been tuned while an update was pending.
    let running = || {
        let tuned = || started().find(|it| it.spec.task.container == service.spec.task.container);
        find(&service.spec).or_else(tuned).map(|it| it.id.number)
    };
    revisions.active = if service.has_pending_update() { running() } else { latest };
    if let Some(pending) = revisions.pending_mut() {
        pending.number = latest;
    }
    for earlier in revisions.previous.iter_mut().chain(&mut revisions.last_good) {
        earlier.number = find(&earlier.spec).map(|revision| revision.id.number);
    }
    revisions
}

/// Lets the requested spec of a service refer to a revision.
pub(super) fn refer_to(service: &mut Service, number: u32) {
    match service.revisions.pending_mut() {
        Some(pending) => pending.number = Some(number),
        None => service.revisions.active = Some(number),
    }
}
