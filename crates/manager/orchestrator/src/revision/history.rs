//! The revisions as users see them.

use std::sync::Arc;

use model::{
    Meta, Mode, PortSet, RegistryAuth, Revision, RevisionAction, RevisionId, RevisionState, Service,
    ServiceSpec, Timestamp,
};
use store::View;

use crate::revision::outcome;
use crate::scope::Scope;

/// Returns the revisions of a service, oldest first. There is at least one.
pub fn of_service(view: &View, service: &Service, now: Timestamp) -> Vec<Arc<Revision>> {
    let mut revisions: Vec<_> = view.revisions_of_service(service.id).cloned().collect();
    revisions.pop();
    revisions.push(latest(view, service, now));
    revisions
}

/// Returns the revisions of the present and the removed services of a stack, oldest first.
pub fn of_stack(view: &View, stack: &str, now: Timestamp) -> Vec<Arc<Revision>> {
    let removed =
        view.removals_of_stack(stack).flat_map(|removal| view.revisions_of_service(removal.id.service));
    let present = view.services_of_stack(stack).flat_map(|service| of_service(view, service, now));
    let mut revisions: Vec<_> = removed.cloned().chain(present).collect();
    revisions.sort_by_key(|revision| revision.stack_number);
    revisions
}

/// Returns the latest revision of a service, with its present outcome.
pub fn latest(view: &View, service: &Service, now: Timestamp) -> Arc<Revision> {
    let mut revision =
        view.latest_revision(service.id).cloned().unwrap_or_else(|| implicit(view, service).into());
    let state = outcome::next_state(view, service, &revision, Scope::All, now);
    if state != revision.state {
        Arc::make_mut(&mut revision).state = state;
    }
    revision
}

/// Returns the first revision of a service that has none stored. It is part of the first revision of its stack.
fn implicit(view: &View, service: &Service) -> Revision {
    let spec = service.requested_spec().clone();
    let is_original = service.requested_version().0 == 1;
    Revision {
        id: RevisionId { service: service.id, number: 1 },
        meta: Meta::default(),
        stack_number: spec.stack().is_some().into(),
        at: view
            .template(service.requested_template_id())
            .map_or(service.meta, |template| template.meta)
            .created_at,
        user: if is_original { service.created_by.clone() } else { String::new() },
        deployment: String::new(),
        action: if is_original { RevisionAction::Create } else { RevisionAction::Update },
        restored_stack_number: None,
        state: RevisionState::Waiting,
        spec,
        registry_auth: registry_auth(view, service),
        served_ports: PortSet::default(),
    }
}

/// Returns the credentials for the latest spec of a service.
pub(crate) fn registry_auth(view: &View, service: &Service) -> Option<RegistryAuth> {
    view.template(service.requested_template_id())?.registry_auth.clone()
}

/// Returns a spec with those values of `current` that are not part of a revision: scaling and restarts are no releases.
pub(crate) fn with_unrecorded_values(spec: &ServiceSpec, current: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    if let Some(replicas) = spec.replicas().and(current.replicas()) {
        spec.mode = Mode::Replicated { replicas };
    }
    if let (
        Mode::ReplicatedJob { total_completions, .. },
        Mode::ReplicatedJob { total_completions: present, .. },
    ) = (&mut spec.mode, &current.mode)
    {
        *total_completions = *present;
    }
    spec.task.force_update = current.task.force_update;
    // Managers derive these from the labels.
    spec.endpoint.route_format = current.endpoint.route_format;
    spec.endpoint.shares_middlewares = current.endpoint.shares_middlewares;
    // The docker client rewrites an absent window as 0.
    if let (Some(policy), Some(current)) = (&mut spec.task.restart, &current.task.restart)
        && policy.finite_window() == current.finite_window()
    {
        policy.window = current.window;
    }
    spec
}

/// Returns `true` if a change between the specs is no new revision.
pub fn is_same_revision(a: &ServiceSpec, b: &ServiceSpec) -> bool {
    with_unrecorded_values(a, b) == *b
}

/// Returns `true` for a job that runs whenever it is written.
pub(crate) fn is_unscheduled_job(spec: &ServiceSpec) -> bool {
    spec.mode.is_job() && spec.schedule().is_none()
}

/// Returns `true` if the requested revision of a job starts no further task.
pub(crate) fn is_cancelled(view: &View, job: &Service) -> bool {
    view.latest_revision(job.id).is_some_and(|revision| revision.state.stops_job())
}
