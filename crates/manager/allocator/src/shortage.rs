//! Networks that are short of addresses.
//!
//! A task gets its addresses before its node. Replicas that fit on no node must not use up a network in this way, and a
//! start-first update must not wait forever for the address of its own old task.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{
    Constraint, EndpointMode, Meta, Network, StatusText, StopCause, Task, TaskAddress, TaskId, TaskState,
    TaskStatus, TaskTemplateId, Version,
};
use store::{Draft, Env, View};

use crate::address::AddressPools;

/// The specs whose additional replicas get no addresses, each with the reason why one of them finds no node.
pub(crate) type DeferredSpecs = BTreeMap<TaskTemplateId, StatusText>;

/// Replaces the additional replicas that find no node by tasks without addresses, if a network has too few for all of them.
/// One task of each spec stays: once it gets a node, the others get addresses again.
pub(crate) fn defer_unschedulable(
    draft: &mut Draft,
    pools: &mut AddressPools,
    env: &mut Env<'_>,
) -> DeferredSpecs {
    let view = draft.view().clone();
    let pending: Vec<&Arc<Task>> = view.pending_tasks().collect();
    let new_count = pending.iter().filter(|task| task.status.state == TaskState::New).count();
    let (mut deferred, mut replaced) = (DeferredSpecs::new(), Vec::<&Arc<Task>>::new());
    for tasks in pending.chunk_by(|a, b| a.template_id() == b.template_id()) {
        let mut unschedulable = tasks.iter().filter(|task| {
            !task.addresses.is_empty() && task.is_unschedulable() && is_interchangeable(&view, task)
        });
        let Some(first) = unschedulable.next() else { continue };
        let mut networks = first.addresses.iter().filter_map(|held| view.network(held.network));
        if networks.any(|network| pools.is_scarce(&view, network, new_count)) {
            deferred.insert(first.template_id(), first.status.err.clone());
            replaced.extend(unschedulable);
        }
    }
    // The state of a task never goes back.
    for task in replaced {
        replace_by_new(draft, pools, task, env);
    }
    deferred
}

fn replace_by_new(draft: &mut Draft, pools: &mut AddressPools, task: &Task, env: &mut Env<'_>) {
    task.addresses.iter().for_each(|held| pools.release(held.network, held.address));
    draft.delete(task.id);
    draft.put(Task {
        id: TaskId::from_bits((env.next_id)()),
        meta: Meta { version: Version(0), created_at: env.now, updated_at: env.now },
        addresses: Box::default(),
        status: TaskStatus::new(TaskState::New, env.now, "created"),
        ..task.clone()
    });
}

/// Returns `true` for a pending replica that fits on the same nodes as any other additional one of its spec.
pub(crate) fn is_interchangeable(view: &View, task: &Task) -> bool {
    task.node.is_none()
        && view.service(task.service).is_some_and(|service| !view.binds_replicas(&service.spec))
        && view.predecessor(task).is_none()
}

/// Returns the old task of a start-first update, stopped, if only its addresses can let the new task continue.
pub(crate) fn preempt(view: &View, new: &Task, networks: &[Arc<Network>]) -> Option<Task> {
    let service = view.service(new.service)?;
    if !service.has_update_in_progress() {
        return None;
    }
    let old = view.predecessor(new).filter(|old| old.is_live() && old.spec_version != new.spec_version)?;
    if !fits_in_place_of(view, new, old)? {
        return None;
    }
    let has_address = |network: &Arc<Network>| old.addresses.iter().any(|held| held.network == network.id);
    let holders: Vec<&Arc<Task>> = view
        .tasks_of_service(service.id)
        .filter(|task| !task.addresses.is_empty() && (task.is_live() || will_release_addresses(view, task)))
        .collect();
    let is_overlap = |pair: &[&Arc<Task>]| pair[0].slot != 0 && pair[0].slot == pair[1].slot;
    let will_have_address =
        holders.iter().any(|task| task.is_stopping()) || holders.windows(2).any(is_overlap);
    (networks.iter().all(has_address) && !will_have_address).then(|| {
        let mut old = Task::clone(old);
        old.request_stop(TaskState::Shutdown, StopCause::User);
        old
    })
}

/// Returns whether the node of the old task certainly accepts the new one instead.
fn fits_in_place_of(view: &View, new: &Task, old: &Task) -> Option<bool> {
    let (before, after) = (&view.template(old.template_id())?.task, &view.template(new.template_id())?.task);
    let [held, needed] = [before, after].map(|spec| spec.reservations().cloned().unwrap_or_default());
    let [old_rules, rules] = [before, after].map(|spec| spec.placement.clone().unwrap_or_default());
    let node = view.node(old.node?)?;
    Some(
        needed.excess_over(&held).is_empty()
            && (rules.max_replicas, &rules.platforms) == (old_rules.max_replicas, &old_rules.platforms)
            && rules.constraints.iter().all(|text| text.parse().is_ok_and(|it: Constraint| it.matches(node))),
    )
}

/// Returns `true` if a task is stopping on a node that can report its end.
pub(crate) fn will_release_addresses(view: &View, task: &Task) -> bool {
    task.is_stopping() && task.may_be_running() && task.node.is_some_and(|node| view.is_node_up(node))
}

/// Marks the addresses that ended tasks have left for new ones as used, and returns them.
pub(crate) fn reserve_inherited(view: &View, pools: &mut AddressPools) -> Vec<TaskAddress> {
    if view.services_awaiting_endpoints().is_empty() {
        return Vec::new();
    }
    let needs_vip = |task: &Task| {
        view.service(task.service).is_none_or(|service| {
            service.endpoint.virtual_ips.is_empty() && service.spec.endpoint.mode == EndpointMode::Vip
        })
    };
    let new = view.pending_tasks().filter(|task| task.status.state == TaskState::New && !needs_vip(task));
    let ended = new.filter_map(|task| view.predecessor(task)).filter(|old| old.has_released_place());
    ended.flat_map(|old| &old.addresses).filter(|held| pools.reserve(view, held)).cloned().collect()
}
