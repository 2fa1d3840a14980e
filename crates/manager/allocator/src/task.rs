//! Allocation of task addresses.

use std::sync::Arc;

use model::{Network, StatusText, Task, TaskAddress, TaskState, TaskTemplateId, Timestamp};
use store::{Draft, TaskKey, View};

use crate::address::AddressPools;
use crate::attachment;
use crate::error::WaitReason;
use crate::network::UnallocatedNetworks;
use crate::service::WaitingServices;

/// Allocates addresses for new tasks and moves those with an address on each of their networks to pending.
/// Returns the others.
pub(crate) fn plan(
    draft: &mut Draft,
    address_pools: &mut AddressPools,
    unallocated: &UnallocatedNetworks,
    waiting: &WaitingServices,
    now: Timestamp,
) -> Vec<Arc<Task>> {
    let view = draft.view();
    let mut allocated: Vec<(TaskKey, Box<[TaskAddress]>)> = Vec::new();
    let mut left = Vec::new();
    let new: Vec<&Arc<Task>> =
        view.pending_tasks().filter(|task| task.status.state == TaskState::New).collect();
    for tasks in new.chunk_by(|a, b| a.template_id() == b.template_id()) {
        // The tasks of a removed service are about to be removed too.
        if view.service(tasks[0].service).is_none() {
            continue;
        }
        let networks = networks(view, tasks[0].template_id(), unallocated, waiting);
        for task in tasks {
            let addresses = networks
                .as_ref()
                .ok()
                .and_then(|networks| allocate_addresses(view, networks, address_pools).ok());
            match addresses {
                Some(addresses) => {
                    addresses
                        .iter()
                        .for_each(|assigned| address_pools.confirm(assigned.network, assigned.address));
                    allocated.push((TaskKey::of(task), addresses));
                }
                None => left.push(Arc::clone(task)),
            }
        }
    }
    let message = StatusText::from("pending task scheduling");
    draft.change_tasks(allocated, |task, addresses| {
        task.addresses = addresses;
        task.status.state.advance_to(TaskState::Pending);
        task.status.at = now;
        task.status.message = message.clone();
        task.status.err = StatusText::default();
    });
    left
}

/// Writes the reason why a task waits into its status.
pub(crate) fn write_reasons(
    draft: &mut Draft,
    address_pools: &mut AddressPools,
    unallocated: &UnallocatedNetworks,
    waiting: &WaitingServices,
    tasks: Vec<Arc<Task>>,
) {
    for mut task in tasks {
        let networks = networks(draft.view(), task.template_id(), unallocated, waiting);
        if let Err(reason) =
            networks.and_then(|networks| allocate_addresses(draft.view(), &networks, address_pools))
            && let reason = reason.to_string()
            && task.status.err != *reason
        {
            Arc::make_mut(&mut task).status.err = reason.into();
            draft.put(task);
        }
    }
}

/// Returns the networks on which the tasks of a spec need an address, or the reason why one is not ready.
fn networks(
    view: &View,
    spec: TaskTemplateId,
    unallocated: &UnallocatedNetworks,
    waiting: &WaitingServices,
) -> Result<Vec<Arc<Network>>, WaitReason> {
    if let Some(reason) = waiting.get(&spec.service) {
        return Err(reason.clone());
    }
    let missing = WaitReason::MissingTemplate { version: spec.version.0 };
    let spec = view.template(spec).ok_or(missing)?;
    let networks = attachment::networks(view, &spec.task, &spec.endpoint)?;
    attachment::check_ready(&networks, unallocated)?;
    Ok(networks)
}

/// Allocates an address on each network; on failure, none is allocated.
fn allocate_addresses(
    view: &View,
    networks: &[Arc<Network>],
    address_pools: &mut AddressPools,
) -> Result<Box<[TaskAddress]>, WaitReason> {
    let mut addresses: Vec<TaskAddress> = Vec::with_capacity(networks.len());
    for network in networks {
        match address_pools.allocate(view, network) {
            Ok(address) => addresses.push(TaskAddress { network: network.id, address }),
            Err(reason) => {
                addresses
                    .iter()
                    .for_each(|allocated| address_pools.release(allocated.network, allocated.address));
                return Err(reason);
            }
        }
    }
    Ok(addresses.into())
}
