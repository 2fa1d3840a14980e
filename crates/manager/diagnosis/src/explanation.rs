//! Explains why a service is not in its desired state, and what would help.
//!
//! * [`explain`]: checks the tasks of a service, and asks the planning stages what each of them waits for.
//! * [`no_eligible_node_warning`]: says why a global service gets no task.
//! * [`placement_limit`], [`capacity_warnings`], [`unreachable_maximum_warning`]: say how many replicas fit into the cluster.
//! * [`waiting_services`]: returns the dependencies that services wait for before their first start.
//! * [`duplicate_volumes`]: returns the volumes of services that exist on several nodes by accident.
//! * [`missing_copies`], [`last_copy_warning`]: name the images that too few nodes hold.
//! * [`disk_pressure_warning`]: names the nodes whose disks are almost full.
//! * [`ambiguous_name_warnings`]: returns the DNS names that services of several stacks have.
//! * [`Finding`]: a reason, with all tasks to which it applies.
//!
//! It changes nothing, and uses only the cluster state.

mod ambiguous_name;
mod capacity;
mod disk_space;
mod failure;
mod finding;
mod global;
mod image;
mod port;
mod rebalance;
mod schedule;
mod task;
mod update;
mod volume;
mod waiting;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Mode, NodeId, Service, Task, TaskState, Timestamp};
use store::View;

pub use ambiguous_name::{AmbiguousNames, ambiguous_name_warnings};
pub use capacity::{PlacementLimit, capacity_warnings, placement_limit, unreachable_maximum_warning};
pub use disk_space::disk_pressure_warning;
pub(crate) use failure::{advice, service_advice};
pub use finding::{Finding, NodeFinding};
pub use global::no_eligible_node_warning;
pub(crate) use image::incomplete_architecture;
pub use image::{last_copy_warning, missing_copies};
pub use volume::{DuplicateVolume, duplicate_volumes};
pub use waiting::waiting_services;

/// The state of a service, with the reasons for missing tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The number of tasks in their desired state.
    pub running: u64,
    /// The desired number of tasks.
    pub desired: u64,
    /// The reasons why tasks are missing or unreachable, starting with those that affect the whole service.
    pub findings: Vec<Finding>,
}

/// Explains the state of a service.
pub fn explain(view: &View, service: &Service, now: Timestamp) -> Explanation {
    let mut slots: BTreeMap<(u32, Option<NodeId>), Vec<&Arc<Task>>> = BTreeMap::new();
    let is_scheduled = service.spec.schedule().is_some();
    let is_relevant = |task: &&Arc<Task>| {
        task.desired_state < TaskState::Remove && (!is_scheduled || service.is_current_task(task))
    };
    for task in view.tasks_of_service(service.id).filter(is_relevant) {
        let node = task.node.filter(|_| !service.spec.mode.has_slots());
        slots.entry((task.slot, node)).or_default().push(task);
    }
    let mut findings: Vec<Finding> = [
        update::finding(view, service),
        rebalance::finding(service),
        global::finding(view, service, now),
        port::finding(view, service),
        capacity::finding(view, service, now),
    ]
    .into_iter()
    .flatten()
    .collect();
    findings.extend(schedule::findings(view, service, now));
    let inspector = task::TaskInspector::new(view, service, now);
    for tasks in slots.values_mut() {
        tasks.sort_by_key(|task| {
            std::cmp::Reverse((task.meta.created_at, !task.desired_state.is_stop(), task.id))
        });
        for found in inspector.explain_slot(tasks) {
            finding::merge(&mut findings, found);
        }
    }
    findings.extend(inspector.extended_drains());
    findings.extend(volume::findings(view, service));
    let tasks = || slots.values().flatten();
    let is_done = |task: &&&Arc<Task>| match service.spec.mode {
        Mode::Replicated { .. } | Mode::Global => {
            task.status.state == TaskState::Running && !task.desired_state.is_stop()
        }
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => task.status.state == TaskState::Complete,
    };
    let running = tasks().filter(is_done).count() as u64;
    let desired_count = match &service.spec.mode {
        _ if is_scheduled && service.active_run().is_none() => 0,
        Mode::Replicated { replicas } => *replicas,
        Mode::ReplicatedJob { total_completions, .. } => *total_completions,
        Mode::Global | Mode::GlobalJob => {
            // Nodes that are down, drained or no longer match still have their ended tasks.
            let eligible = orchestrator::eligible_nodes(view, service);
            let is_expected = |task: &&Arc<Task>| {
                !task.desired_state.is_stop() || task.node.is_some_and(|node| eligible.contains(&node))
            };
            slots.values().filter(|tasks| tasks.iter().any(is_expected)).count() as u64
        }
    };
    Explanation { running, desired: desired_count, findings }
}
