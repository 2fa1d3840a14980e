//! The current replicas of a service. Swarm also keeps tasks of slots that it has scaled down.

use std::collections::{BTreeMap, BTreeSet};

use model::{Mode, ServiceSpec};
use serde_json::Value;

use crate::json::{number, text};
use crate::service::{has_ended, has_started, is_desired_running_or_ready, is_running};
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
    tasks: &[&'a Value],
    is_stopped: bool,
    plan: &'a Plan,
) -> Slots<'a> {
    let rank = |task: &'a Value| (is_running(task), has_started(task), text(task, "/CreatedAt"));
    let mut last: BTreeMap<(u64, &str), (&Value, bool)> = BTreeMap::new();
    for &task in tasks.iter().filter(|task| task["DesiredState"] != "remove") {
        let key =
            if spec.mode.has_slots() { (number(task, "/Slot"), "") } else { (0, text(task, "/NodeID")) };
        let (best, is_live) = last.entry(key).or_insert((task, false));
        *is_live |=
            is_desired_running_or_ready(task) && (!has_ended(task) || task["DesiredState"] == "ready");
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
        let has_run = |task: &Value| is_running(task) || task["Status"]["State"] == "complete";
        slots.failing.extend(last.iter().filter(|(_, (task, _))| !has_run(task)).map(|((slot, _), _)| *slot));
    }
    let node = |task: &Value| plan.node(text(task, "/NodeID")).filter(|_| has_started(task));
    slots.last_nodes.extend(last.into_iter().map(|((slot, _), (task, _))| (slot, node(task))));
    let running = tasks.iter().copied().filter(|task| is_running(task));
    slots.running_nodes.extend(running.map(|task| text(task, "/NodeID")));
    let started = tasks.iter().copied().filter(|task| has_started(task));
    slots.history.extend(started.map(|task| (number(task, "/Slot"), text(task, "/NodeID"))));
    slots
}
