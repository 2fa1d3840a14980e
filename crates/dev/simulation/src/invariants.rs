//! What must hold at every step. A violation is a panic, which ends the run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use control::Control;
use model::{Mode, NodeId, SecretKind, Task, TaskId, TaskState, UpdateOrder};
use store::View;
use tokio::sync::watch;
use wire::assignment::{AssignmentItem, AssignmentItems, ItemKey};

use crate::history::{self, History};
use crate::host::Host;
use crate::{controllers, tunnel, volume};

/// The message of the statuses that a node reports for tasks of other nodes.
pub const FOREIGN_STATUS: &str = "reported by another node";
/// The content of all secrets.
pub const SECRET_DATA: &[u8] = b"the content of a simulated secret";

/// Checks the statuses and the views that one manager publishes.
pub struct ManagerChecker {
    statuses: watch::Receiver<consensus::Status>,
    views: watch::Receiver<View>,
}

impl ManagerChecker {
    pub fn new(control: &Control) -> Self {
        let (mut statuses, mut views) = (control.proposer().statuses(), control.proposer().views());
        statuses.mark_changed();
        views.mark_changed();
        Self { statuses, views }
    }

    /// Checks what has changed. Returns `false` once the manager has stopped.
    pub fn check(&mut self) -> bool {
        if self.views.has_changed().unwrap_or(false) {
            history::with(|history| check_view(history, self.views.borrow_and_update().clone()));
        }
        match self.statuses.has_changed() {
            Ok(true) => {}
            result => return result.is_ok(),
        }
        let status = self.statuses.borrow_and_update();
        if status.is_leader() {
            let leader =
                history::with(|history| *history.leaders.entry(status.term).or_insert(status.raft_id));
            assert_eq!(leader, status.raft_id, "term {} has two leaders", status.term);
        }
        status.stopped.is_none()
    }
}

fn check_view(history: &mut History, view: View) {
    let index = view.index();
    for (name, _) in history.acknowledged_configs.iter().filter(|(_, written_at)| **written_at <= index) {
        assert!(
            view.secret_by_name(SecretKind::Config, name).is_some(),
            "the acknowledged {name} is lost at {index}"
        );
    }
    if let Some(other) = history.views.get(&index) {
        return assert!(other.objects().eq(view.objects()), "the states of two managers differ at {index}");
    }
    if let Some((_, before)) = history.views.range(..index).next_back() {
        testkit::invariants::check_monotonic_states(before, &view);
        assert!(before.format() <= view.format(), "the active format has fallen at {index}");
    }
    for node in view.nodes() {
        assert!(
            node.format_version().is_none_or(|version| version >= view.format()),
            "{} does not support the active format at {index}",
            node.name()
        );
    }
    testkit::invariants::check_addresses(&view);
    view.nodes().for_each(|node| testkit::invariants::check_host_ports(&view, node.id));
    check_slots(history, &view);
    for task in view.tasks() {
        assert!(&*task.status.message != FOREIGN_STATUS, "{} has a status from another node", task.id);
        if task.status.state.is_terminal() {
            let ended_at = history.ended_tasks.entry(task.id).or_insert(index);
            *ended_at = index.min(*ended_at);
        }
    }
    for network in view.networks().filter(|network| !network.spec.attachable) {
        assert!(
            network.attachments.is_empty(),
            "a container has joined {}, which is not attachable",
            network.spec.name
        );
    }
    if history.views.range(index..).next().is_none() {
        volume::with(|volumes| volumes.observe_view(&view));
        tunnel::check_reported_state(history, &view);
    }
    history.views.insert(index, view);
}

/// Checks that a slot has at most one live task, or two with `start-first`, in a move, under overload or in a graceful drain.
fn check_slots(history: &History, view: &View) {
    for service in view.services() {
        let order = service.spec.update.as_ref().and_then(|update| update.order);
        let is_start_first =
            order.map_or(service.spec.is_proxied(), |order| order == UpdateOrder::StartFirst);
        let mut live_counts = BTreeMap::new();
        // A successor is prepared beside the replica for whose place it waits.
        let may_run = |task: &&Arc<Task>| {
            task.is_live() && (task.desired_state >= TaskState::Running || !service.is_rolling_out())
        };
        for task in view.tasks_of_service(service.id).filter(may_run) {
            let slot = (task.slot, task.node.filter(|_| service.spec.mode == Mode::Global));
            let count: &mut u32 = live_counts.entry(slot).or_default();
            *count += 1;
            assert!(
                *count
                    <= 1 + u32::from(
                        is_start_first
                            || history.is_draining_gracefully
                            || history.has_overload
                            || service.moves().iter().any(|task_move| task_move.slot == task.slot)
                    ),
                "{count} tasks live in slot {} of {}",
                task.slot,
                service.spec.name
            );
        }
    }
}

/// Checks the assignments of one agent.
pub struct AssignmentChecker {
    node: NodeId,
    log_index: u64,
}

impl AssignmentChecker {
    pub fn new(node: NodeId) -> Self {
        Self { node, log_index: 0 }
    }

    /// Checks all items that the agent has after an assignment.
    pub fn check(&mut self, log_index: u64, items: &AssignmentItems) {
        let node = self.node;
        assert!(
            self.log_index <= log_index,
            "node {node} was set back from log index {} to {log_index}",
            self.log_index
        );
        self.log_index = log_index;
        controllers::observe_assignments(node, items);
        let managers = items.values().filter_map(|item| match item {
            AssignmentItem::Node(node) => node.manager_address.as_ref().map(|_| node.id),
            _ => None,
        });
        history::with(|history| history.assigned_managers.insert(node, managers.collect()));
        let has_ended =
            |task| history::with(|history| history.ended_tasks.get(&task).is_some_and(|at| *at <= log_index));
        let mut used_secrets = BTreeSet::new();
        // Tasks sort first.
        for item in items.values() {
            if let AssignmentItem::Task(task) = item {
                assert_eq!(task.node, Some(node), "node {node} has the task {} of another node", task.id);
                if let Some(AssignmentItem::TaskTemplate(spec)) =
                    items.get(&ItemKey::TaskTemplate(task.template_id()))
                    && !has_ended(task.id)
                {
                    used_secrets.extend(spec.task.container.secrets.iter().map(|mount| mount.id));
                }
            } else if let AssignmentItem::Secret(secret) = item {
                assert!(
                    used_secrets.contains(&secret.id),
                    "node {node} has {}, which it does not use",
                    secret.spec.name
                );
            } else if let AssignmentItem::Endpoint(endpoint) = item {
                assert!(
                    !has_ended(endpoint.task),
                    "node {node} has an endpoint of {}, which has ended",
                    endpoint.task
                );
            }
        }
    }
}

/// Checks that no host routes to a task that is about to be stopped. After a fault, a timeout may come first.
pub fn check_drained(task: TaskId) {
    history::with(|history| {
        for (host, backends) in history.backends.iter().filter(|_| history.is_fault_free) {
            assert!(!backends.contains(&task), "{task} is stopped while {host} routes to it");
        }
    });
}

/// Checks that no file of a host has a secret in plain text.
pub fn check_disk(host: &Host) {
    for (path, content) in host.disk.files() {
        let has_secret = content.windows(SECRET_DATA.len()).any(|window| window == SECRET_DATA);
        assert!(!has_secret, "{} of {} has a secret in plain text", path.display(), host.id);
    }
}
