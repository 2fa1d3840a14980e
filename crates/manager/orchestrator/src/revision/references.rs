//! The revisions to which a service refers.

use model::{FormatVersion, RevisionId, RevisionNumbers, Service, ServiceSpec};
use store::View;

use crate::revision::history::is_same_revision;

/// Returns the revision of the spec that clients read and edit. It is the latest one, and may not be stored yet.
pub fn requested(view: &View, service: &Service) -> RevisionId {
    view.latest_revision(service.id).map_or(RevisionId { service: service.id, number: 1 }, |latest| latest.id)
}

/// Returns the revisions of the specs of a service. Format 4 stores no numbers, so there they are found by the specs.
pub fn numbers(view: &View, service: &Service) -> RevisionNumbers {
    if service.revisions.requested().is_some() {
        return service.revisions;
    }
    let latest = Some(requested(view, service).number);
    let started = || view.revisions_of_service(service.id).rev().skip(service.pending.iter().count());
    let find = |spec: &ServiceSpec| started().find(|it| is_same_revision(&it.spec, spec));
    // The running spec may have been tuned while an update was pending.
    let running = || {
        let tuned = || started().find(|it| it.spec.task.container == service.spec.task.container);
        find(&service.spec).or_else(tuned).map(|it| it.id.number)
    };
    RevisionNumbers {
        active: if service.pending.is_some() { running() } else { latest },
        pending: service.pending.as_ref().and(latest),
        previous: service.previous.as_ref().and_then(|target| find(&target.0)).map(|it| it.id.number),
        fallback: service.fallback.as_ref().and_then(|target| find(&target.0)).map(|it| it.id.number),
    }
}

/// Lets the requested spec of a service refer to a revision.
pub fn refer_to(service: &mut Service, number: u32) {
    let numbers = &mut service.revisions;
    match service.pending {
        Some(_) => numbers.pending = Some(number),
        None => (numbers.active, numbers.pending) = (Some(number), None),
    }
}

/// Returns `true` if the active format stores references, and all states of revisions.
pub(crate) fn are_stored(view: &View) -> bool {
    view.format() >= FormatVersion::V5
}
