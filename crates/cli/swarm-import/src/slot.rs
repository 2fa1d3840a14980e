//! The current replicas of a service. Swarm also keeps tasks of slots that it has scaled down.

use std::collections::{BTreeMap, BTreeSet};

use model::{Mode, ServiceSpec};

use crate::service::{has_ended, has_started, is_desired_running_or_ready, is_running};
use crate::task::{Task, TaskState};
use crate::{Node, Plan};

#[derive(Default)]
pub(crate) struct Slots<'a> {
    /// The slots in Swarm in ascending order, each with the node on which it has last run.
    pub last_nodes: Vec<(u64, Option<&'a Node>)>,
    /// The ids in Swarm of the nodes with running tasks.
    pub running_nodes: BTreeSet<&'a str>,
    /// The slots whose last task neither runs nor has completed. It may never have run on its node.
    pub failing: BTreeSet<u64>,
    /// The slot and the id of the node of each task that has started.
    pub history: BTreeSet<(u64, &'a str)>,
    /// Whether other slots could be the current ones as well.
    pub is_ambiguous: bool,
}

pub(crate) fn find<'a>(
    spec: &ServiceSpec,
    tasks: &[&'a Task],
    is_stopped: bool,
    plan: &'a Plan,
) -> Slots<'a> {
    let rank = |task: &'a Task| (is_running(task), has_started(task), task.created_at.as_str());
    let mut last: BTreeMap<(u64, &str), (&Task, bool)> = BTreeMap::new();
    for &task in tasks.iter().filter(|task| task.desired_state != TaskState::Remove) {
        let key = if spec.mode.has_slots() { (task.slot, "") } else { (0, task.node()) };
        let (best, is_live) = last.entry(key).or_insert((task, false));
        *is_live |=
            is_desired_running_or_ready(task) && (!has_ended(task) || task.desired_state == TaskState::Ready);
        if rank(task) > rank(best) {
            *best = task;
        }
    }
    let mut slots = Slots::default();
    if let Mode::Replicated { replicas } = spec.mode {
        let replicas = if is_stopped { 0 } else { replicas as usize };
        let live = last.values().filter(|(_, is_live)| *is_live).count();
        if live >= replicas {
            last.retain(|_, (_, is_live)| *is_live);
        }
        slots.is_ambiguous = last.len() > replicas;
        let has_run = |task: &Task| is_running(task) || task.status.state == TaskState::Complete;
        slots.failing.extend(last.iter().filter(|(_, (task, _))| !has_run(task)).map(|((slot, _), _)| *slot));
    }
    let node = |task: &Task| plan.node(task.node()).filter(|_| has_started(task));
    slots.last_nodes.extend(last.into_iter().map(|((slot, _), (task, _))| (slot, node(task))));
    let running = tasks.iter().copied().filter(|task| is_running(task));
    slots.running_nodes.extend(running.map(|task| task.node()));
    let started = tasks.iter().copied().filter(|task| has_started(task));
    slots.history.extend(started.map(|task| (task.slot, task.node())));
    slots
}
