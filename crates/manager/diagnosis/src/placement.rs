//! Tasks that get no addresses or no node, or that their node does not start.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Mode, Node, NodeState, Task, TaskState, Timestamp};
use problem::{Detected, Kind, Remedy, Severity, name_some};
use scheduler::NodeRefusal;
use store::View;

use crate::replicas::{REPLACES_TASKS, Replicas, is_refused};
use crate::volume;

/// The time in which nodes reconnect, and stopped tasks free their reservations.
const DELAY: Duration = Duration::from_secs(5);
/// The time for one step of a start, such as the pull of an image.
const STEP_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// The number of different reasons of nodes in the evidence.
const REASONS_MAX: usize = 5;

/// The number of services for which the reason of each node is determined. That reads all nodes and their tasks.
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

pub(crate) fn problems(replicas: &Replicas<'_>, budget: &mut Budget, now: Timestamp) -> Vec<Detected> {
    let mut waiting: Vec<&Task> =
        replicas.slots().filter(|slot| is_waiting(replicas, slot)).map(|slot| slot[0]).collect();
    let mut found = volume::extract_unavailable(replicas, &mut waiting);
    // The tasks of a job take turns.
    let is_queue = replicas.service.spec.mode.is_job() && replicas.live().any(Task::may_be_running);
    // A waiting task of the new version may block an update, so its reason comes first. New tasks may only wait behind a pending one.
    waiting.sort_by_key(|task| {
        (task.spec_version != replicas.service.spec_version, task.status.state == TaskState::New)
    });
    if let Some(first) = waiting.first().filter(|_| !is_queue) {
        let (evidence, remedy) = match first.status.state == TaskState::New {
            true => (
                Vec::new(),
                Remedy::new(
                    "scale down or remove what uses it, or name another network or port",
                    REPLACES_TASKS,
                ),
            ),
            false => explain(replicas, Some(first), budget, now),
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
    } else if lacks_eligible_node(replicas) {
        let (evidence, remedy) = explain(replicas, None, budget, now);
        let cause = "no node is eligible for its tasks";
        let severity = if replicas.has_ports() { Severity::Critical } else { Severity::Warning };
        found.push(replicas.problem(Kind::Unschedulable, severity, cause, remedy).evidence(evidence));
    }
    found.into_iter().map(|problem| problem.delay(DELAY)).collect()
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

fn is_ready(node: &Node) -> bool {
    node.status.state == NodeState::Ready
}

fn lacks_eligible_node(replicas: &Replicas<'_>) -> bool {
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
        "`drover service why {}` has the reason and the remedy for each node",
        replicas.name()
    ));
    if !budget.take() {
        return (Vec::new(), details);
    }
    let (template, slot) =
        task.map_or((replicas.service.template_id(), 0), |task| (task.template_id(), task.slot));
    let mut refusals = scheduler::refusals(view, template, slot, now);
    refusals.retain(|refusal| task.and_then(|task| task.node).is_none_or(|node| node == refusal.node));
    let mut refusals: Vec<(&Node, NodeRefusal)> =
        refusals.into_iter().filter_map(|it| Some((&**view.node(it.node)?, it))).collect();
    // The first node is the closest to accepting the task. A node that lacks a volume would advise giving up its data.
    let volumes = view
        .template(template)
        .map(|spec| scheduler::binding_names(&replicas.service.spec, spec, slot))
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
    let remedy = impossible_setting(replicas).or_else(|| {
        let (node, refusal) = refusals.first()?;
        Some(volume::restore_node(node).unwrap_or_else(|| {
            let data = if volumes.is_empty() {
                ""
            } else {
                "; on another copy of a volume, they lack the data of the present one"
            };
            Remedy::new(&refusal.help, format!("{REPLACES_TASKS}{data}"))
        }))
    });
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (node, NodeRefusal { reason, .. }) in &refusals {
        if by_reason.len() < REASONS_MAX || by_reason.contains_key(reason.as_str()) {
            by_reason.entry(reason).or_default().push(node.name());
        }
    }
    let evidence = by_reason.into_iter().map(|(reason, nodes)| format!("{}: {reason}", name_some(nodes)));
    (evidence.collect(), remedy.unwrap_or(details))
}

/// Returns the remedy for a constraint or a reservation that no node of the cluster can ever fulfil.
fn impossible_setting(replicas: &Replicas<'_>) -> Option<Remedy> {
    let nodes = || replicas.view.nodes();
    if let Some((text, _)) =
        replicas.constraints().find(|(_, constraint)| !nodes().any(|node| constraint.matches(node)))
    {
        return Some(replicas.change(
            &format!("label or add a node so that it fulfils {text}, or remove the constraint"),
            "without the constraint, tasks run on the nodes that it was meant to exclude",
            &["--constraint-rm", text],
        ));
    }
    let reserved = replicas.service.spec.task.resources.as_ref()?.reservations.as_ref()?;
    let sizes = nodes().filter(|node| replicas.may_run_on(node)).filter_map(|node| node.description.as_ref());
    let (cpus, memory) =
        sizes.map(|it| (it.nano_cpus, it.memory_bytes)).reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)))?;
    let excess =
        [(reserved.nano_cpus > cpus, "--reserve-cpu"), (reserved.memory_bytes > memory, "--reserve-memory")];
    let flags: Vec<&str> =
        excess.iter().filter(|(exceeds, _)| *exceeds).flat_map(|(_, flag)| [flag, "0"]).collect();
    let risk = "without a reservation, tasks may run on a node that has too little for them";
    (!flags.is_empty())
        .then(|| replicas.change("add a larger node, or lower or remove the reservation", risk, &flags))
}

/// Returns the problem of tasks that do not advance on their nodes. Once they are started, their health check decides.
pub(crate) fn stalled(replicas: &Replicas<'_>, now: Timestamp) -> Option<Detected> {
    let is_stalled = |task: &&Task| {
        (TaskState::Assigned..task.desired_state.min(TaskState::Starting)).contains(&task.status.state)
            && now.duration_since(task.meta.updated_at) >= STEP_TIMEOUT
    };
    let tasks: Vec<&Task> = replicas.live().filter(is_stalled).collect();
    let first = tasks.first()?;
    let (node, state, error) = (replicas.node_name(first), first.status.state.as_str(), &first.status.err);
    let cause =
        format!("a task has been {state} on {node} for more than {} minutes", STEP_TIMEOUT.as_secs() / 60);
    let remedy =
        Remedy::advice(format!("check the log of the daemon on {node}, and its connection to the registry"));
    let problem = replicas.problem(Kind::StartStalled, replicas.severity(&tasks), cause, remedy);
    Some(
        problem
            .evidence([replicas.affected(&tasks)])
            .evidence((!error.is_empty()).then(|| format!("it {error}"))),
    )
}
