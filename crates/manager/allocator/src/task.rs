//! Allocation of task addresses.

use std::sync::Arc;

use model::{Network, StatusText, Task, TaskAddress, TaskState, TaskTemplateId, Timestamp};
use store::{Draft, Priority, TaskKey, View};

use crate::address::AddressPools;
use crate::attachment;
use crate::error::WaitReason;
use crate::network::UnallocatedNetworks;
use crate::service::WaitingServices;
use crate::shortage::{self, DeferredSpecs};

/// The objects whose tasks get no addresses in this pass.
pub(crate) struct Obstacles {
    pub(crate) networks: UnallocatedNetworks,
    pub(crate) services: WaitingServices,
    pub(crate) specs: DeferredSpecs,
}

impl Obstacles {
    fn deferral(&self, view: &View, task: &Task) -> Option<&StatusText> {
        self.specs.get(&task.template_id()).filter(|_| shortage::is_interchangeable(view, task))
    }
}

/// Allocates addresses for new tasks and moves those with an address on each of their networks to pending.
/// Returns the others.
pub(crate) fn plan(
    draft: &mut Draft,
    address_pools: &mut AddressPools,
    obstacles: &Obstacles,
    now: Timestamp,
) -> Vec<Arc<Task>> {
    let view = draft.view();
    let pending: Vec<&Arc<Task>> = view.pending_tasks().collect();
    let is_new = |task: &Task| task.status.state == TaskState::New;
    let new_count = pending.iter().filter(|task| is_new(task)).count();
    // The tasks of a removed service are about to be removed too.
    let has_service = |task: &Task| {
        let source = view.template(task.template_id()).map_or(task.service, |spec| spec.source_service());
        view.service(source).is_some()
    };
    let specs: Vec<_> = pending
        .chunk_by(|a, b| a.template_id() == b.template_id())
        .filter(|tasks| has_service(tasks[0]) && tasks.iter().any(|task| is_new(task)))
        .map(|tasks| (tasks, networks(view, tasks[0].template_id(), obstacles).ok()))
        .collect();
    let mut queue = Vec::with_capacity(new_count);
    for (tasks, networks) in &specs {
        let is_scarce = networks.is_none()
            || networks.iter().flatten().any(|network| address_pools.is_scarce(view, network, new_count));
        let priorities = match is_scarce {
            true => view.priorities(tasks, |_, old| {
                old.has_released_place() || shortage::will_release_addresses(view, old)
            }),
            false => vec![Priority::AdditionalReplica; tasks.len()],
        };
        let new = tasks.iter().zip(priorities).filter(|(task, _)| is_new(task));
        queue.extend(new.map(|(task, priority)| (priority, *task, networks)));
    }
    queue.sort_by_key(|(priority, ..)| *priority);
    let mut allocated: Vec<(TaskKey, Box<[TaskAddress]>)> = Vec::new();
    let (mut left, mut inherited) = (Vec::new(), Vec::new());
    for (priority, task, networks) in queue {
        if priority > Priority::PredecessorEnded {
            inherited.drain(..).for_each(|held| _ = address_pools.reserve(view, held));
        }
        let networks = networks.as_ref().filter(|_| obstacles.deferral(view, task).is_none());
        match networks.and_then(|networks| allocate_addresses(view, networks, address_pools).ok()) {
            Some(addresses) => {
                addresses
                    .iter()
                    .for_each(|assigned| address_pools.confirm(assigned.network, assigned.address));
                allocated.push((TaskKey::of(task), addresses));
            }
            None => {
                // The slot keeps these addresses, for this task or for a rollback.
                if priority == Priority::PredecessorEnded
                    && let Some(old) = view.predecessor(task)
                {
                    inherited.extend(&old.addresses);
                }
                left.push(Arc::clone(task));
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

/// Writes the reason why a task waits into its status, and stops the old tasks whose addresses an update needs.
pub(crate) fn handle_waiting(
    draft: &mut Draft,
    address_pools: &mut AddressPools,
    obstacles: &Obstacles,
    tasks: Vec<Arc<Task>>,
) {
    for mut task in tasks {
        let reason = match obstacles.deferral(draft.view(), &task) {
            Some(reason) => reason.clone(),
            None => {
                let networks = networks(draft.view(), task.template_id(), obstacles);
                if let Some(old) = networks
                    .as_ref()
                    .ok()
                    .and_then(|networks| shortage::preempt(draft.view(), &task, networks))
                {
                    draft.put(old);
                }
                let addresses =
                    networks.and_then(|networks| allocate_addresses(draft.view(), &networks, address_pools));
                let Err(reason) = addresses else { continue };
                StatusText::with_detail(&reason.to_string(), reason.detail())
            }
        };
        if task.status.err != reason {
            Arc::make_mut(&mut task).status.err = reason;
            draft.put(task);
        }
    }
}

/// Returns the networks on which the tasks of a spec need an address, or the reason why one is not ready.
fn networks(
    view: &View,
    spec: TaskTemplateId,
    obstacles: &Obstacles,
) -> Result<Vec<Arc<Network>>, WaitReason> {
    if let Some(reason) = obstacles.services.get(&spec.service) {
        return Err(reason.clone());
    }
    let missing = WaitReason::MissingTemplate { version: spec.version.0 };
    let spec = view.template(spec).ok_or(missing)?;
    let networks = attachment::networks(view, &spec.task, &spec.endpoint)?;
    attachment::check_ready(&networks, &obstacles.networks)?;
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
