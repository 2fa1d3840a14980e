//! Incremental planning of the changed slots of a service.

use std::sync::Arc;

use model::{Mode, Service};
use store::{Draft, Env};

use crate::scope::Scope;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{delayed_start, eviction, overload, readiness, restart, rollout, scale};

/// Plans only the slots that changed, so that the cost of a failed task is independent of the size of the service.
/// Returns `true` if this was sufficient. Otherwise the whole service has to be planned, on top of the changes made
/// here.
///
/// The changes of a slot follow from its own tasks, unless slots depend on each other: during an update, while tasks
/// are evicted, overloaded or rebalanced, while the number of slots is wrong, and in a singleton, which may wait for a removed slot.
pub(crate) fn plan(draft: &mut Draft, service: &Arc<Service>, scope: Scope<'_>, env: &mut Env<'_>) -> bool {
    let Scope::Changed(changed) = scope else { return false };
    if service.has_update_in_progress()
        || rollout::is_singleton(service)
        || service.running_rebalance().is_some()
        || !matches!(service.spec.mode, Mode::Replicated { .. })
    {
        return false;
    }
    let mut service_plan = ServicePlan::with_scope(draft, Arc::clone(service), scope, env);
    let slot = |number: &u32| service_plan.slots.get(SlotKey::Slot(*number));
    if changed
        .iter()
        .any(|(number, started)| slot(number).is_some_and(|slot| affects_other_slots(slot, *started)))
    {
        return false;
    }
    let leaving = eviction::find_evictions(
        service_plan.view(),
        &service_plan.service,
        &service_plan.slots,
        &Default::default(),
    );
    if !leaving.is_empty() || overload::has_failed_check(&service_plan) {
        return false;
    }
    restart::plan(&mut service_plan);
    if !scale::is_scaled(&service_plan) || rollout::needs_update(&service_plan) {
        return false;
    }
    rollout::plan(&mut service_plan);
    delayed_start::plan(&mut service_plan);
    true
}

/// Returns `true` if other slots may have waited for the change: the slot has a task that replaces a stopped one and
/// does not run yet, or did not run until it `started`.
fn affects_other_slots(slot: &Slot, started: bool) -> bool {
    let mut starting_tasks =
        slot.desired_tasks().filter(|task| started || readiness::is_starting(slot, task));
    starting_tasks.any(|task| {
        let previous = slot.before(task.id).first();
        // The replaced task may have exited by itself after the request to stop it.
        previous.is_some_and(|previous| {
            !previous.status.state.is_unrequested_end() || previous.meta.updated_at > task.meta.created_at
        })
    })
}
