//! Removed services whose clients move to another service, as after a change of the name. They are removed last.

use std::sync::Arc;

use model::{Release, ReleaseStep, Service, ServiceSpec, Timestamp};
use store::{Change, View};

use crate::step;

/// Returns `true` if the service of a removal has to serve until the other steps have succeeded.
pub(crate) fn is_removed_last(view: &View, release: &Release, removal: &ReleaseStep) -> bool {
    let Some(old) = step::current(view, &release.stack, removal) else { return false };
    let moves_clients = |spec: &ServiceSpec| {
        let (name, spec) = (&old.spec.name, route_resolution::with_format(view, spec));
        let was_client =
            view.service_by_name(&spec.name).is_some_and(|present| present.spec.depends_on(name));
        spec.shares_entry_point(&old.spec) || was_client && spec.is_proxied() && !spec.depends_on(name)
    };
    // The client asks for early removals by not letting them wait for migrations.
    removal.awaits_migrations
        && release.steps.iter().filter_map(ReleaseStep::spec).any(moves_clients)
        && is_serving(view, old)
        && orchestrator::can_run_twice(view, old)
}

fn is_serving(view: &View, service: &Service) -> bool {
    !service.spec.mode.is_job()
        && !service.is_version_rejected(service.spec_version)
        && view.tasks_of_service(service.id).any(|task| task.is_ready())
}

/// Returns the state against which the next step is checked. Final removals have freed their routes and ports in it.
pub(crate) fn view_for_step(view: &View, release: &Release) -> View {
    let mut after = view.clone();
    if !has_only_final_removals(release) {
        for service in replaced_services(view, release) {
            after.apply_unchecked(&Change::Delete(service.id.into(), service.meta.version));
        }
    }
    after
}

pub(crate) fn has_only_final_removals(release: &Release) -> bool {
    release.final_removals().len() == release.steps.len()
}

/// Returns `true` if a service of a release has its image but no place for any task, and would get one from the replicas of
/// the `others`. With a place for one task, the new version has to succeed first.
pub(crate) fn needs_room(view: &View, release: &Release, others: &[&Arc<Service>], now: Timestamp) -> bool {
    let written = release.services.iter().filter(|result| result.action.writes_spec());
    written.filter_map(|result| view.service(result.revision.service)).any(|service| {
        let live = view.tasks_of_service(service.id).filter(|task| task.is_live());
        let mut new = live.filter(|task| task.spec_version == service.spec_version).peekable();
        let has_no_place = new.peek().is_some() && new.all(|task| task.is_unschedulable());
        if !has_no_place || orchestrator::awaited_image(view, service).is_some() {
            return false;
        }
        let others = others.iter().filter(|other| other.id != service.id);
        let old: Vec<_> =
            others.flat_map(|other| view.tasks_of_service(other.id)).filter(|old| old.is_ready()).collect();
        scheduler::irreplaceable_tasks(view, service.template_id(), &old, now).len() < old.len()
    })
}

/// Returns `true` while an earlier replica of a proxied service finishes its requests, which may need a replaced service.
pub(crate) fn has_draining_client(view: &View, release: &Release) -> bool {
    let services = release.services.iter().filter_map(|result| view.service(result.revision.service));
    let mut tasks = services
        .filter(|service| service.spec.is_proxied())
        .flat_map(|service| view.tasks_of_service(service.id));
    tasks.any(|task| {
        task.is_stopping() && task.is_ready() && task.node.is_some_and(|node| view.is_node_up(node))
    })
}

pub(crate) fn replaced_services<'a>(view: &'a View, release: &'a Release) -> Vec<&'a Arc<Service>> {
    release
        .final_removals()
        .iter()
        .filter_map(|removal| step::current(view, &release.stack, removal))
        .collect()
}
