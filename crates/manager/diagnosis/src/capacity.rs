//! The forecast of a scaling: the replicas that the cluster cannot place, and the volumes that the others get.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine_json::{Finding, NodeFinding};
use model::{Mode, Service, Task, TaskState, Timestamp, describe_binding};
use scheduler::NodeRefusal;
use store::{Draft, Env, ServiceExtent, Touched, View};

use crate::conditions::finding;
use crate::placement::node_finding;
use crate::replicas::Replicas;

/// The limits of the pass behind a warning: the tasks that it creates, and those that exist in the service or wait anywhere.
const ADDED_TASKS_MAX: u64 = 10_000;
const EXISTING_TASKS_MAX: usize = 20_000;
const REMEDIES_MAX: usize = 4;

/// The number of replicas that fit, and the reason why the next one does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementLimit {
    pub replicas: u64,
    pub reason: String,
}

/// The reasons for which tasks of a service find no node. On a network that is short of addresses, the allocator copies
/// them to the new tasks that it defers.
pub(crate) struct Deferrals<'a>(BTreeSet<&'a str>);

impl<'a> Deferrals<'a> {
    pub(crate) fn of(view: &'a View, service: &Service) -> Self {
        let pending =
            view.tasks_of_service(service.id).filter(|task| task.status.state == TaskState::Pending);
        Self(pending.map(|task| &*task.status.err).collect())
    }

    /// Returns `true` if a new task lacks a node rather than an address.
    pub(crate) fn contains(&self, task: &Task) -> bool {
        self.0.contains(&*task.status.err)
    }
}

/// Plans a service with this many replicas. Returns `None` if all get their addresses and a node.
pub fn placement_limit(
    view: &View,
    service: &Service,
    replicas: u64,
    now: Timestamp,
) -> Option<PlacementLimit> {
    let view = plan(view, service, replicas, now);
    let (placed, refused) = placement(&view, service);
    let reason = refused.first()?.status.err.to_string();
    (placed < replicas).then_some(PlacementLimit { replicas: placed, reason })
}

/// Returns the cluster after the pass that the leader would make for a service with this many replicas.
fn plan(view: &View, service: &Service, replicas: u64, now: Timestamp) -> View {
    let mut scaled = service.clone();
    scaled.spec.mode = Mode::Replicated { replicas };
    let mut draft = Draft::new(view.clone());
    draft.put(scaled);
    let mut last_id = 0;
    let mut next_id = || {
        last_id += 1;
        last_id
    };
    let touched = Touched::for_service(service.id, ServiceExtent::Whole);
    for stage in [orchestrator::plan, allocator::plan, scheduler::plan] {
        stage(&mut draft, &touched, &mut Env::new(now, &mut next_id));
    }
    draft.view().clone()
}

/// Returns the number of slots that have a node, and the refused tasks of the others.
fn placement<'a>(view: &'a View, service: &Service) -> (u64, Vec<&'a Task>) {
    let tasks = || {
        view.tasks_of_service(service.id)
            .map(|task| &**task)
            .filter(|task| !task.has_released_place() && !task.has_provisional_stop())
    };
    // During an update, a task may wait for the place of its predecessor.
    let placed: BTreeSet<u32> =
        tasks().filter(|task| task.status.state >= TaskState::Assigned).map(|task| task.slot).collect();
    let refused =
        tasks().filter(|task| task.is_live() && !placed.contains(&task.slot) && !task.status.err.is_empty());
    (placed.len() as u64, refused.collect())
}

/// Returns the warnings for a user who has scaled a service: how many replicas fit, what the others lack, and the remedies.
pub fn capacity_warnings(view: &View, service: &Service, now: Timestamp) -> Vec<String> {
    let (name, replicas) = (&service.spec.name, service.spec.replicas().unwrap_or_default());
    let existing =
        view.tasks_of_service(service.id).filter(|task| task.is_live()).take(EXISTING_TASKS_MAX + 1).count();
    // Beyond the limit, the tasks that the leader has refused are the only evidence.
    let (view, checked) = match existing.max(view.pending_task_count()) <= EXISTING_TASKS_MAX {
        true => {
            let checked = replicas.min(existing as u64 + ADDED_TASKS_MAX);
            (plan(view, service, checked, now), checked)
        }
        false => (view.clone(), 0),
    };
    let (placed, refused) = placement(&view, service);
    if placed >= replicas || refused.is_empty() && checked == replicas {
        return Vec::new();
    }
    let rest = match refused.is_empty() {
        true => format!("were not checked: see `drover service why {name}`"),
        false => "wait, and start once there is room".to_owned(),
    };
    let mut lines = vec![format!("{placed} of {replicas} replicas fit; the rest {rest}")];
    let first_in = |state| refused.iter().find(|task| task.status.state == state);
    if let Some(task) = first_in(TaskState::Pending) {
        lines.extend(node_shortages(&view, service, task, now));
    }
    let deferrals = Deferrals::of(&view, service);
    if let Some(task) = first_in(TaskState::New).filter(|task| !deferrals.contains(task)) {
        lines.push(format!(
            "{}; scale another service down, or use another port or a network with a larger --subnet",
            task.status.err
        ));
    }
    lines.iter().map(|line| format!("service {name}: {line}")).collect()
}

/// Returns the [`volume_note`] of a service that has just been scaled up.
pub fn scaling_note(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let replicas = service.spec.replicas()?.min(ADDED_TASKS_MAX);
    if !view.binds_replicas(&service.spec) || view.pending_task_count() > EXISTING_TASKS_MAX {
        return None;
    }
    volume_note(&plan(view, service, replicas, now), service)
}

/// Says which files the replicas of a service have in a forecast: those of one node, or a copy on each.
pub fn volume_note(view: &View, service: &Service) -> Option<String> {
    let (name, replicas) = (&service.spec.name, service.spec.replicas()?.min(ADDED_TASKS_MAX));
    if view.node_count() < 2 || !view.binds_replicas(&service.spec) {
        return None;
    }
    let (mut common, mut separate, mut node) = (Vec::new(), Vec::new(), None);
    for binding in view.volume_bindings() {
        let slots = binding.copies.values().filter_map(|copy| copy.replicas.get(name));
        if slots.map(BTreeSet::len).sum::<usize>() < 2 {
            continue;
        }
        let nodes: Vec<_> = (1..=replicas as u32).filter_map(|slot| binding.node_of(name, slot)).collect();
        let is_spread = nodes.iter().any(|other| *other != nodes[0]);
        // The advice to share its files would harm a database.
        if !binding.databases.is_empty() {
            let volume = describe_binding(&binding.name);
            return is_spread.then(|| {
                format!("service {name}: each node has its own database in {volume}, which starts empty")
            });
        } else if is_spread {
            separate.push(describe_binding(&binding.name));
        } else if nodes.len() > 1 {
            common.push(describe_binding(&binding.name));
            node = view.node(nodes[0]);
        }
    }
    let text = if separate.is_empty() {
        format!("its replicas run on node {}, which has {}", node?.name(), common.join(" and "))
    } else {
        format!("its replicas get other files on each node in {}", separate.join(" and "))
    };
    Some(format!(
        "service {name}: {text}: to share files between nodes, keep them on NFS or in object storage"
    ))
}

/// Returns the most frequent reasons for which nodes refuse a task, each with an example and its remedy.
fn node_shortages(view: &View, service: &Service, task: &Task, now: Timestamp) -> Vec<String> {
    let mut refusals = scheduler::refusals(view, task.template_id(), task.slot, now);
    crate::constraint::protect_data(&Replicas::of(view, service), &mut refusals);
    // A node that lacks a volume would advise giving up its data.
    if refusals.is_empty() || view.binds_replicas(&service.spec) {
        return vec![format!("{}; see `drover service why {}`", task.status.err, service.spec.name)];
    }
    let mut by_remedy: BTreeMap<&str, Vec<&NodeRefusal>> = BTreeMap::new();
    for refusal in &refusals {
        by_remedy.entry(&refusal.help).or_default().push(refusal);
    }
    let mut groups: Vec<_> = by_remedy.into_values().collect();
    let is_available =
        |refusal: &NodeRefusal| view.node(refusal.node).is_some_and(|node| scheduler::is_available(node));
    groups.sort_by_key(|nodes| Reverse((is_available(nodes[0]), nodes.len())));
    let lines = groups.iter().take(REMEDIES_MAX).map(|nodes| {
        let NodeFinding { id: _, name, reason, help } = node_finding(view, nodes[0]);
        match nodes.len() {
            1 => format!("node {name} {reason}; {help}"),
            count => format!("node {name}, one of {count} such nodes, {reason}; {help}"),
        }
    });
    lines.collect()
}

/// Returns the finding for an autoscaled service whose maximum does not fit.
pub(crate) fn unreachable_maximum(view: &View, service: &Service, now: Timestamp) -> Option<Finding> {
    let max = service.spec.autoscale_bounds()?.max;
    let PlacementLimit { replicas, reason } = placement_limit(view, service, max, now)?;
    let reason = format!("the cluster can place {replicas} of at most {max} replicas: {reason}");
    let help = "add nodes, or addresses if it lacks those, or lower the maximum of --autoscale";
    Some(finding("maximum unreachable", service.meta.updated_at, &reason, help))
}

/// Returns a warning for the user who has created or updated such a service.
pub fn unreachable_maximum_warning(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let Finding { reason, help, .. } = unreachable_maximum(view, service, now)?;
    Some(format!("service {}: {reason}; {help}", service.spec.name))
}

/// Describes the tasks that still run after the autoscaler has removed them.
pub(crate) fn extended_drains(replicas: &Replicas<'_>) -> Option<Finding> {
    let tasks = || replicas.view.tasks_of_service(replicas.service.id).filter(|it| it.has_extended_drain());
    let reason = "the autoscaler has removed it, and it stops after its last request";
    let found = finding("draining", tasks().map(|task| task.meta.updated_at).min()?, reason, "");
    Some(Finding { tasks: tasks().map(|task| replicas.task_name(task)).collect(), ..found })
}
