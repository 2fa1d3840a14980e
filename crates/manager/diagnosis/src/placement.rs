//! Tasks that get no addresses or no node.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::{Finding, NodeFinding};
use model::{Availability, Mode, Node, NodeState, Service, Task, TaskState, Timestamp};
use problem::{Kind, Remedy, Severity, name_some};
use scheduler::NodeRefusal;
use store::View;

use crate::capacity::Deferrals;
use crate::conditions::{Conditions, finding};
use crate::failure::detail_advice;
use crate::replicas::{Replicas, is_refused};
use crate::update::waiting_reason;
use crate::{constraint, volume};

/// The time in which nodes reconnect, and stopped tasks free their reservations.
const DELAY: Duration = problem::latency::checked_delay(Duration::from_secs(5));
const ADDRESS_ADVICE: &str = "scale down or remove what uses it, or name another network or port";
/// A count in a file would wait for the migration or the update that lacks room.
const ROOM_ADVICE: &str =
    "if the cluster is full, free reserved resources with `service scale`, which applies at once";
/// The number of nodes whose reasons are part of a warning.
const NODES_NAMED_MAX: usize = 3;
/// The number of different reasons of nodes in the evidence.
const REASONS_MAX: usize = 5;

/// The number of services for which the reason of each node is determined. That reads all nodes and their tasks.
#[derive(Default)]
pub(crate) struct Budget(usize);

impl Budget {
    const OBJECTS_MAX: usize = 200_000;

    pub fn new(view: &View) -> Self {
        Self((Self::OBJECTS_MAX / (10 * view.node_count() + view.task_count() + 1)).max(2))
    }

    fn take(&mut self) -> bool {
        self.0.checked_sub(1).map(|rest| self.0 = rest).is_some()
    }
}

/// What a task without a node lacks.
enum PendingReason {
    /// The allocator has not seen it yet.
    Allocation,
    /// Addresses or ports, with the advice.
    Addresses(String),
    Node,
}

impl PendingReason {
    fn of(task: &Task, deferrals: &Deferrals<'_>) -> Self {
        let (is_new, error) = (task.status.state == TaskState::New, &task.status.err);
        if is_new && error.is_empty() {
            Self::Allocation
        } else if is_new && !deferrals.contains(task) {
            let advice = error.detail().and_then(|detail| detail_advice(detail, "its node"));
            Self::Addresses(advice.unwrap_or_else(|| ADDRESS_ADVICE.to_owned()))
        } else {
            Self::Node
        }
    }
}

pub(crate) fn examine(
    replicas: &Replicas<'_>,
    budget: &mut Budget,
    now: Timestamp,
    conditions: &mut Conditions,
) {
    let lacks_node = lacks_eligible_node(replicas);
    conditions.note(|| lacks_node.then(|| no_eligible_node(replicas, now)));
    conditions.note(|| unplaced(replicas, now));
    let mut waiting: Vec<&Task> =
        replicas.slots().filter(|slot| is_waiting(replicas, slot)).map(|slot| slot[0]).collect();
    let mut found = volume::extract_unavailable(replicas, &mut waiting, now);
    // The tasks of a job take turns.
    let is_queue = replicas.service.spec.mode.is_job() && replicas.live().any(Task::may_be_running);
    // A waiting task of the new version may block an update, so its reason comes first. New tasks may only wait behind a pending one.
    waiting.sort_by_key(|task| {
        (task.spec_version != replicas.service.spec_version, task.status.state == TaskState::New)
    });
    if let Some(first) = waiting.first().filter(|_| !is_queue) {
        let (evidence, remedy) =
            match PendingReason::of(first, &Deferrals::of(replicas.view, replicas.service)) {
                PendingReason::Addresses(advice) => (Vec::new(), Remedy::advice(advice)),
                PendingReason::Node if awaits_resume(replicas.view, first) => {
                    (Vec::new(), Remedy::advice("unless this is a rehearsal, run `backup resume`"))
                }
                PendingReason::Allocation | PendingReason::Node => {
                    explain(replicas, Some(first), budget, now)
                }
            };
        let remedy = replicas.wait_for_update(first).unwrap_or(remedy);
        let problem =
            replicas.problem(Kind::Unschedulable, replicas.severity(&waiting), &*first.status.err, remedy);
        found.push(
            problem
                .evidence([replicas.affected(&waiting)])
                .evidence(blocked_update(replicas, &waiting))
                .evidence(evidence),
        );
    } else if lacks_node && is_task_overdue(replicas) {
        let (evidence, remedy) = explain(replicas, None, budget, now);
        let cause = "no node is eligible for its tasks";
        let severity = if replicas.has_ports() { Severity::Critical } else { Severity::Warning };
        found.push(replicas.problem(Kind::Unschedulable, severity, cause, remedy).evidence(evidence));
    }
    conditions.add(found.into_iter().map(|problem| problem.delay(DELAY)));
}

/// Returns the evidence for an update whose new version does not fit in the place of an old task. Additional replicas hold up no update.
fn blocked_update(replicas: &Replicas<'_>, waiting: &[&Task]) -> Option<String> {
    let service = replicas.service;
    if !service.has_update_in_progress() {
        return None;
    }
    let is_replaced = |old: &Task| {
        old.spec_version != service.spec_version && replicas.node(old).is_some_and(scheduler::is_available)
    };
    let mut updated = waiting.iter().filter(|task| task.spec_version == service.spec_version);
    let is_blocked = updated.any(|task| replicas.view.predecessor(task).is_some_and(|old| is_replaced(old)));
    is_blocked.then(|| "the update does not continue until its new task has room".to_owned())
}

/// Returns `true` if the task of a slot waits, and not for its predecessor to stop.
pub(crate) fn is_waiting(replicas: &Replicas<'_>, slot: &[&Task]) -> bool {
    let is_stopping = |task: &&Task| {
        task.is_stopping() && task.may_be_running() && replicas.node(task).is_some_and(is_ready)
    };
    is_refused(slot[0]) && !slot.iter().any(is_stopping)
}

fn awaits_resume(view: &View, task: &Task) -> bool {
    view.template(task.template_id()).is_some_and(|spec| scheduler::rehearsal_wait(view, spec).is_some())
}

fn is_ready(node: &Node) -> bool {
    node.status.state == NodeState::Ready
}

/// Returns `true` if a global service has no task at all, and should have one now.
fn is_task_overdue(replicas: &Replicas<'_>) -> bool {
    let spec = &replicas.service.spec;
    let is_due = spec.mode == Mode::Global
        || spec.mode == Mode::GlobalJob
            && spec.schedule().is_none()
            && replicas.tasks.iter().all(|task| task.status.state != TaskState::Complete);
    is_due && replicas.slots().next().is_none()
}

/// Returns the reasons of the nodes, and a remedy.
fn explain(
    replicas: &Replicas<'_>,
    task: Option<&Task>,
    budget: &mut Budget,
    now: Timestamp,
) -> (Vec<String>, Remedy) {
    let view = replicas.view;
    let details = Remedy::advice(format!(
        "`drover service why --format json {}` has the reason and the remedy for each node",
        replicas.name()
    ));
    if !budget.take() {
        return (Vec::new(), details);
    }
    let (template, slot) =
        task.map_or((replicas.service.template_id(), 0), |task| (task.template_id(), task.slot));
    let mut refusals = node_refusals(replicas, task, now);
    refusals.retain(|refusal| task.and_then(|task| task.node).is_none_or(|node| node == refusal.node));
    let mut refusals: Vec<(&Node, NodeRefusal)> =
        refusals.into_iter().filter_map(|it| Some((&**view.node(it.node)?, it))).collect();
    // The first node is the closest to accepting the task. A node that lacks a volume would advise giving up its data.
    let volumes = view
        .template(template)
        .map(|spec| scheduler::binding_names(view, &replicas.service.spec, spec, slot))
        .unwrap_or_default();
    let has_data = |node: &Node, name: &str| match model::is_host_directory(name) {
        true => view.volume_binding(name).is_none_or(|binding| binding.copies.contains_key(&node.id)),
        false => node.has_volume(name),
    };
    refusals.sort_by_cached_key(|(node, _)| {
        (
            !volumes.iter().all(|name| has_data(node, name)),
            !replicas.may_run_on(node),
            !scheduler::is_available(node),
            node.name(),
        )
    });
    let remedy = constraint::remedy(replicas).or_else(|| {
        let (node, refusal) = refusals.first()?;
        Some(volume::restore_node(node).unwrap_or_else(|| {
            match volumes.iter().all(|name| has_data(node, name) || view.volume_binding(name).is_none()) {
                true => Remedy::advice(&refusal.help),
                false => Remedy::new(&refusal.help, format!("{} lacks the data of its volumes", node.name())),
            }
        }))
    });
    let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (node, NodeRefusal { reason, help, .. }) in &refusals {
        // The remedy is that of the first node. Others would advise giving up the data.
        let is_alternative = volumes.is_empty() && *help != refusals[0].1.help && !help.is_empty();
        let reason = if is_alternative { format!("{reason}; {help}") } else { reason.clone() };
        if by_reason.len() < REASONS_MAX || by_reason.contains_key(&reason) {
            by_reason.entry(reason).or_default().push(node.name());
        }
    }
    let evidence = by_reason.into_iter().map(|(reason, nodes)| format!("{}: {reason}", name_some(nodes)));
    (evidence.collect(), remedy.unwrap_or(details))
}

/// Returns the reason and the advice of each node for a task, or else for the current version.
fn node_refusals(replicas: &Replicas<'_>, task: Option<&Task>, now: Timestamp) -> Vec<NodeRefusal> {
    let (template, slot) =
        task.map_or((replicas.service.template_id(), 0), |task| (task.template_id(), task.slot));
    let mut refusals = scheduler::refusals(replicas.view, template, slot, now);
    constraint::protect_data(replicas, &mut refusals);
    refusals
}

/// Describes the tasks without addresses or a node, except for those that wait for dependencies.
fn unplaced(replicas: &Replicas<'_>, now: Timestamp) -> Vec<Finding> {
    let (view, service) = (replicas.view, replicas.service);
    let (deferrals, is_blocked) =
        (Deferrals::of(view, service), waiting_reason(view, service, now).is_some());
    let reserves = service.spec.task.reservations().is_some_and(|reserved| !reserved.is_empty());
    let holds_up_release = service.spec.mode.is_job() || service.has_update_in_progress();
    let help = if reserves && holds_up_release { ROOM_ADVICE } else { "" };
    // Hundreds of tasks may wait for the same reasons.
    let mut cache = BTreeMap::new();
    let describe = |task: &Task| {
        let reason = match (PendingReason::of(task, &deferrals), &*task.status.err) {
            (PendingReason::Allocation, _) => {
                return Some(replicas.finding(task, "it has no addresses yet", ""));
            }
            (PendingReason::Addresses(advice), error) => return Some(replicas.finding(task, error, &advice)),
            (PendingReason::Node, "") if is_blocked => return None,
            (PendingReason::Node, "") => "it waits for a node",
            (PendingReason::Node, error) => error,
        };
        let (spec, slot) =
            (task.template_id(), if view.binds_replicas(&service.spec) { task.slot } else { 0 });
        let all = cache.entry((spec, slot)).or_insert_with(|| node_refusals(replicas, Some(task), now));
        // A task of a global service can only run on its own node.
        let own = all.iter().filter(|refusal| task.node.is_none_or(|node| node == refusal.node));
        let nodes = own.map(|refusal| node_finding(view, refusal)).collect();
        Some(Finding { nodes, ..replicas.finding(task, reason, help) })
    };
    replicas.live().filter(|task| task.status.state <= TaskState::Pending).filter_map(describe).collect()
}

pub(crate) fn node_finding(view: &View, NodeRefusal { node, reason, help }: &NodeRefusal) -> NodeFinding {
    let name = view.node(*node).map(|node| node.name()).unwrap_or_default();
    NodeFinding { id: node.to_string(), name, reason: reason.clone(), help: help.clone() }
}

/// Returns `true` for a global service whose current version gets no task, not even a pending one.
fn lacks_eligible_node(replicas: &Replicas<'_>) -> bool {
    let (view, service) = (replicas.view, replicas.service);
    if service.spec.mode.has_slots() || !orchestrator::eligible_nodes(view, service).is_empty() {
        return false;
    }
    let is_kept = |task: &Task| task.spec_version == service.spec_version && !task.desired_state.is_stop();
    // The tasks on nodes that no longer match may not have been shut down yet.
    let has_task = view.tasks_of_service(service.id).any(|task| {
        let node = task.node.and_then(|node| view.node(node));
        is_kept(task) && node.is_some_and(|node| replicas.may_run_on(node))
    });
    // A node that has just joined is ready or down within seconds.
    let is_joining = |node: &Node| {
        matches!(node.status.state, NodeState::Unknown | NodeState::Disconnected)
            && node.spec.availability == Availability::Active
            && (node.description.is_none() || replicas.may_run_on(node))
    };
    !has_task && !view.nodes().any(|node| is_joining(node))
}

fn no_eligible_node(replicas: &Replicas<'_>, now: Timestamp) -> Finding {
    let reason = "no node is available and fulfils its constraints; tasks start as soon as one does";
    let nodes = node_refusals(replicas, None, now).iter().map(|it| node_finding(replicas.view, it)).collect();
    Finding { nodes, ..finding("no eligible node", replicas.service.meta.updated_at, reason, "") }
}

/// Returns a warning for the user who has created or updated a global service for which no node is eligible.
pub fn no_eligible_node_warning(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let replicas = (!service.spec.mode.has_slots()).then(|| Replicas::of(view, service))?;
    let Finding { nodes, .. } = lacks_eligible_node(&replicas).then(|| no_eligible_node(&replicas, now))?;
    let name = &service.spec.name;
    let reasons = nodes.iter().take(NODES_NAMED_MAX).map(|node| format!("{} {}; ", node.name, node.reason));
    Some(format!(
        "no node is eligible for the global service {name}: {}see `drover service why {name}`",
        reasons.collect::<String>()
    ))
}
