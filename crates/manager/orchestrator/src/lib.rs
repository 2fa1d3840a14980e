//! The orchestrator: decides which tasks should exist, of which version, and which ones are deleted.
//!
//! * [`plan`]: creates tasks and changes their desired states. It also writes the update status of services, and the
//!   spec when a pending update starts or a failed update is rolled back.
//! * [`delayed_starts`]: returns the tasks whose start is delayed, and what each waits for.
//! * [`eligible_nodes`]: returns the nodes on which a global service may start tasks.
//! * [`start_blockers`], [`update_blockers`]: return the dependencies that a first start or an update waits for.
//! * [`awaited_image`]: returns the image that an update waits for.
//! * [`update_defaults`]: returns the meaning of the settings that a spec omits.
//! * [`users_of`]: returns the services for which a replica stays on a drained node.
//! * [`revision`]: the revisions of services and stacks, and the steps that restore one.
//!
//! It never chooses an address, and never writes observed states. `scheduler` chooses nodes, also for rebalancing. All
//! delays are derived from stored objects, so that a new leader continues where the previous one stopped.

mod automatic_rollback;
mod cutover;
mod delayed_start;
mod dependencies;
mod displacement;
mod eviction;
mod global;
mod graceful_drain;
mod incremental;
mod inheritance;
mod job;
mod node_loss;
mod node_return;
mod one_off;
mod overcommit;
mod overload;
mod readiness;
mod reaper;
mod rebalance;
mod replicated;
mod restart;
pub mod revision;
mod rollout;
mod scale;
mod scheduled_job;
mod scope;
mod service_plan;
mod sidecar;
mod slot_version;
mod slots;
mod template_labels;
mod unresponsive;

use std::collections::BTreeSet;

use model::{Mode, ServiceId, StopCause, TaskId, TaskState};
use store::{Draft, Env, Touched, View};

pub use crate::automatic_rollback::{AutomaticRollback, kept_image_note, spec_with_kept_image};
pub use crate::delayed_start::{DelayedStart, delayed_starts};
pub use crate::dependencies::{
    client_blockers, dependencies_in_stack, has_migration_with_image, interrupted_dependency,
    skipped_migration, start_blockers, update_blockers,
};
pub use crate::global::eligible_nodes;
pub use crate::graceful_drain::users_of;
pub use crate::job::{is_stopped_by_user, may_have_finished};
pub use crate::rollout::{
    AwaitedImage, Copies, FetchFailure, awaited_image, can_run_twice, enforces_verdict,
    has_other_project_files, has_unfinished_update, http_frontends, may_call, may_get_verdict, needs_verdict,
    running_since, update_defaults,
};
use crate::scope::Scope;
pub use crate::slots::age_order;

/// Plans the changes after which each service has its desired tasks.
pub fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    // These are planned with all their slots, whatever has changed.
    let mut whole = cutover::plan(draft, env);
    whole.extend(rollout::services_awaiting_placement(draft.view()));
    whole.extend(eviction::services_with_requested_addresses(draft.view()));
    let excess_tasks = overcommit::find_excess_tasks(draft.view(), touched);
    let mut services = affected_services(draft.view(), touched);
    services.extend(&whole);
    let waiting = dependencies::affected_waiting_services(draft.view(), &services);
    for id in services.difference(&waiting) {
        let scope =
            touched.only_slots(*id).filter(|_| !whole.contains(id)).map_or(Scope::All, Scope::Changed);
        plan_service(draft, *id, scope, &excess_tasks, env);
    }
    // Services that wait for dependencies come last, since the plans of other services may let them start.
    for id in waiting {
        dependencies::plan(draft, id, env.now);
        plan_service(draft, id, Scope::All, &excess_tasks, env);
    }
}

/// Returns the services that may need changes, including removed ones that still have tasks or specs.
fn affected_services(view: &View, touched: &Touched) -> BTreeSet<ServiceId> {
    match touched {
        Touched::Only { services, nodes, networks: _, cluster: false } => {
            let on_nodes = nodes.iter().flat_map(|node| view.tasks_on_node(*node)).map(|task| task.service);
            // A node that is new or available again has no tasks yet through which these services could be found.
            let spreading = if nodes.is_empty() { Vec::new() } else { view.services_following_nodes() };
            services
                .keys()
                .copied()
                .chain(on_nodes)
                .chain(services.keys().flat_map(|id| one_off::of_removed_service(view, *id)))
                .chain(spreading.iter().map(|service| service.id))
                .collect()
        }
        Touched::Everything | Touched::Only { cluster: true, .. } => {
            // Every task has a spec, so the specs also lead to removed services.
            let existing = view.services().map(|service| service.id);
            existing.chain(view.templates().map(|spec| spec.id.service)).collect()
        }
    }
}

fn plan_service(
    draft: &mut Draft,
    id: ServiceId,
    mut scope: Scope<'_>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    scheduled_job::drop_obsolete_status(draft, id);
    node_return::plan(draft, id, scope, env);
    match draft.view().service(id).cloned() {
        Some(service) if incremental::plan(draft, &service, scope, env) => {}
        Some(service) => {
            scope = Scope::All;
            match service.spec.mode {
                Mode::Replicated { .. } => replicated::plan(draft, service, excess_tasks, env),
                Mode::Global => global::plan(draft, service, excess_tasks, env),
                Mode::ReplicatedJob { .. } | Mode::GlobalJob if service.spec.schedule().is_some() => {
                    scheduled_job::plan(draft, &service, excess_tasks, env);
                }
                Mode::ReplicatedJob { .. } | Mode::GlobalJob => job::plan(draft, service, excess_tasks, env),
            }
        }
        None if one_off::plan(draft, id, env.now) => {}
        None => remove_tasks(draft, id, scope),
    }
    // A task that was stopped just now may have a replacement already.
    node_return::plan(draft, id, scope, env);
    node_loss::orphan_tasks(draft, id, scope, env.now);
    readiness::plan(draft, id, scope, env.now);
    reaper::plan(draft, id, scope, env.now);
    template_labels::plan(draft, id);
    template_labels::add_slot_volume(draft, id, scope);
    sidecar::plan(draft, id, scope);
}

fn remove_tasks(draft: &mut Draft, id: ServiceId, scope: Scope<'_>) {
    let tasks: Vec<_> = scope.tasks(draft.view(), id).cloned().collect();
    for task in
        tasks.into_iter().filter(|task| task.desired_state < TaskState::Remove || task.has_extended_drain())
    {
        let mut task = (*task).clone();
        task.request_stop(TaskState::Remove, StopCause::User);
        draft.put(task);
    }
}
