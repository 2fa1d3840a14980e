//! Invariants of a cluster, checked after each planning pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::*;
use store::View;
use testkit::invariants::{check_addresses, check_host_ports, check_monotonic_states};

use crate::events::CHANGED;

pub fn check(before: &View, view: &View, now: Timestamp) {
    check_monotonic_states(before, view);
    for service in view.services() {
        check_slots(view, service);
        check_disruption(before, view, service, now);
    }
    check_references(view);
    view.nodes().for_each(|node| check_allocated_resources(view, node));
    check_addresses(view);
    let numbers: BTreeSet<_> =
        view.nodes().map(|node| node.number.expect("every node is numbered")).collect();
    assert_eq!(numbers.len(), view.node_count());
    for task in view.pending_tasks() {
        let is_waiting = view.service(task.service).is_some_and(|service| service.is_awaiting_dependencies());
        assert!(is_waiting || !task.status.err.is_empty(), "{} waits and does not say why", task.id);
    }
}

type Slots<'a> = BTreeMap<(u32, Option<NodeId>), Vec<&'a Arc<Task>>>;

fn slots<'a>(view: &'a View, service: &Service) -> Slots<'a> {
    let mut slots = Slots::new();
    let has_node = matches!(service.spec.mode, Mode::Global | Mode::GlobalJob);
    for task in view.tasks_of_service(service.id).filter(|task| task.desired_state < TaskState::Remove) {
        slots.entry((task.slot, task.node.filter(|_| has_node))).or_default().push(task);
    }
    slots
}

/// Checks that a slot has at most one live task, or two with `start-first` or in a move, and that a service has as
/// many slots as requested.
fn check_slots(view: &View, service: &Service) {
    let name = &service.spec.name;
    let order = service.spec.update_policy(None).order;
    let slots = slots(view, service);
    let may_run =
        view.tasks_of_service(service.id).any(|task| task.is_live() && task.desired_state > TaskState::Ready);
    assert!(!service.is_awaiting_dependencies() || !may_run, "{name} is held and runs");
    let mut active = 0;
    for (slot, tasks) in &slots {
        let live: Vec<_> = tasks.iter().filter(|task| task.is_live()).collect();
        let is_moving = service.moves().iter().any(|task_move| task_move.slot == slot.0);
        let max = if order == UpdateOrder::StartFirst || is_moving { 2 } else { 1 };
        assert!(live.len() <= max, "{} tasks live in slot {slot:?} of {name}", live.len());
        let is_done = tasks.iter().any(|task| task.status.state == TaskState::Complete);
        assert!(!service.spec.mode.is_job() || !is_done || live.is_empty(), "{slot:?} of {name} runs again");
        active += u64::from(!live.is_empty());
    }
    match service.spec.mode {
        Mode::Replicated { replicas } => {
            assert_eq!(slots.len() as u64, replicas, "{name} has not as many slots as replicas");
        }
        Mode::ReplicatedJob { max_concurrent, total_completions } => {
            assert!(active <= max_concurrent, "{active} tasks of {name} run at a time");
            assert!(slots.keys().all(|(slot, _)| u64::from(*slot) < total_completions));
        }
        Mode::Global | Mode::GlobalJob => {}
    }
}

/// Checks that at most `parallelism` running tasks of a service are replaced at a time, or a tenth of its replicas.
fn check_disruption(before: &View, view: &View, service: &Service, now: Timestamp) {
    let Mode::Replicated { replicas } = service.spec.mode else { return };
    let runs = |task: &Task| {
        let node = task.node.and_then(|node| view.node(node));
        let is_intact = node.is_some_and(|node| {
            node.status.state != NodeState::Down && !node.spec.labels.contains_key(CHANGED)
        });
        is_intact && task.status.state == TaskState::Running
    };
    let was_desired = |task: &Task| before.task(task.id).is_some_and(|old| !old.desired_state.is_stop());
    let slots = slots(view, service);
    let interrupted_slots = slots.values().filter(|tasks| {
        let is_replaced = tasks.iter().any(|task| task.meta.created_at == now);
        let is_stopped_early =
            |task: &&Arc<Task>| runs(task) && task.desired_state.is_stop() && was_desired(task);
        let serves = tasks.iter().any(|task| runs(task) && !task.desired_state.is_stop());
        is_replaced && !serves && tasks.iter().any(is_stopped_early)
    });
    let config = [service.spec.update_policy(None), service.spec.rollback_policy(None)];
    let parallelism = config.iter().map(|config| config.parallelism).max().unwrap_or(1);
    let is_all = config.iter().any(|config| config.parallelism == 0);
    // A drained node is emptied even if no other node can run its tasks.
    let is_stuck = view.tasks_of_service(service.id).any(|task| task.is_live() && task.node.is_none());
    let (interrupted, max) = (interrupted_slots.count() as u64, parallelism.max(replicas / 10));
    assert!(
        is_all || is_stuck || interrupted <= max,
        "{interrupted} tasks of {} leave at a time",
        service.spec.name
    );
}

fn check_references(view: &View) {
    for task in view.tasks() {
        assert!(view.template(task.template_id()).is_some(), "the spec of {} was deleted", task.id);
        if view.service(task.service).is_none() {
            assert_eq!(task.desired_state, TaskState::Remove, "{} outlives its service", task.id);
        }
    }
}

/// Checks that ports, devices and other resources of a node are not allocated twice.
fn check_allocated_resources(view: &View, node: &Node) {
    let description = node.description.as_ref().expect("every node of the test describes itself");
    check_host_ports(view, node.id);
    let mut named_resources = Vec::new();
    let mut nano_cpus = 0;
    let mut of_service: BTreeMap<ServiceId, u64> = BTreeMap::new();
    let is_allocated =
        |task: &&Arc<Task>| (TaskState::Assigned..=TaskState::Running).contains(&task.status.state);
    // A node whose resources were reduced is overcommitted until the excess tasks have stopped.
    let is_changed = node.spec.labels.contains_key(CHANGED);
    let is_counted = |task: &Task| task.is_live() || !is_changed;
    for task in view.tasks_on_node(node.id).filter(is_allocated) {
        let spec = view.template(task.template_id()).expect("checked above");
        for resource in &task.generic {
            assert!(!named_resources.contains(&resource), "two tasks have {resource:?} of one node");
            named_resources.push(resource);
        }
        nano_cpus += spec
            .task
            .reservations()
            .filter(|_| is_counted(task))
            .map_or(0, |reservations| reservations.nano_cpus);
        *of_service.entry(task.service).or_default() += u64::from(task.is_live());
        let max = spec.task.placement.as_ref().map_or(0, |placement| placement.max_replicas);
        assert!(max == 0 || of_service[&task.service] <= max, "too many of one service on one node");
        assert!(
            node.status.state != NodeState::Down
                || !task.is_live()
                || task.desired_state == TaskState::Complete,
            "a task is to live on a lost node"
        );
    }
    let is_schedulable =
        node.spec.availability == Availability::Active && node.status.state != NodeState::Down;
    assert!(
        (is_changed && !is_schedulable) || nano_cpus <= description.nano_cpus,
        "node {} is overbooked",
        node.id
    );
}
