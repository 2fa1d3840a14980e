//! The ports that revisions have served. They outlast their tasks, which an update may stop before it starts others.

use model::{PortSet, Revision, RevisionId, RevisionState, Service, ServiceId};
use store::{Draft, View};

use crate::scope::Scope;
use crate::{readiness, rollout};

/// Adds the target ports on which tasks of the spec in effect listen to its revision. A service without any is reached
/// through its frontends, on ports that nothing declares.
pub(super) fn record(draft: &mut Draft, id: ServiceId, scope: Scope<'_>) {
    let view = draft.view();
    let Some(service) = view.service(id) else { return };
    let Some(number) = service.revisions.active else { return };
    let Some(revision) = view.revision(RevisionId { service: id, number }) else { return };
    let targets = service.spec.target_ports();
    if !targets.is_empty() && targets.intersection(&revision.served_ports) == targets {
        return;
    }
    let tasks = scope.tasks(view, id).filter(|task| task.spec_version == service.spec_version);
    let listeners = tasks.filter(|task| task.is_ready()).filter_map(|task| task.status.listeners.as_ref());
    let open: PortSet = listeners.flat_map(|listeners| listeners.open.iter()).collect();
    let used =
        if targets.is_empty() { readiness::without_ephemeral(&open) } else { open.intersection(&targets) };
    let served_ports = revision.served_ports.union(&used);
    if served_ports != revision.served_ports && (!targets.is_empty() || has_frontend(view, service)) {
        let revision = Revision { served_ports, ..Revision::clone(revision) };
        draft.put(revision);
    }
}

/// Returns the ports that the last good revision has served, and to which an unfinished update still sends clients.
/// A port that the update moves counts with its new number.
pub(crate) fn before_update(view: &View, service: &Service) -> PortSet {
    if !service.is_rolling_out() {
        return PortSet::default();
    }
    let last_good =
        |id| view.revisions_of_service(id).rfind(|revision| revision.state == RevisionState::Succeeded);
    let revision = last_good(service.id).or_else(|| last_good(view.replaced_service(service)?.id));
    let served = revision.map(|revision| revision.served_ports.clone()).unwrap_or_default();
    let targets = service.spec.target_ports();
    if targets.is_empty() && rollout::is_check_enabled(service) && has_frontend(view, service) {
        return served;
    }
    let moved: PortSet = view.port_moves(service).iter().map(|it| it.target).collect();
    served.intersection(&targets).union(&moved)
}

fn has_frontend(view: &View, service: &Service) -> bool {
    !rollout::frontends(view, service).is_empty()
}
