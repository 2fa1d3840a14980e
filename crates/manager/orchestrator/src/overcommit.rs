//! Detection of overcommitted nodes, which have fewer resources than their tasks reserve, for example after a change
//! of their memory.

use std::collections::BTreeSet;

use model::{Availability, Node, NodeState, Reservations, ReservedResources, Task, TaskId, TaskState};
use store::{Touched, View};

/// Returns the tasks that exceed the resources of the touched nodes. Older tasks take precedence.
pub(crate) fn find_excess_tasks(view: &View, touched: &Touched) -> BTreeSet<TaskId> {
    let is_any = || view.templates().any(|spec| spec.task.reservations().is_some());
    let has_tasks = match touched {
        Touched::Everything => true,
        Touched::Only { nodes, .. } => nodes.iter().any(|node| view.tasks_on_node(*node).next().is_some()),
    };
    if !has_tasks || !is_any() {
        return BTreeSet::new();
    }
    match touched {
        Touched::Everything => view.nodes().flat_map(|node| excess_tasks(view, node)).collect(),
        Touched::Only { nodes, .. } => {
            let nodes = nodes.iter().filter_map(|node| view.node(*node));
            nodes.flat_map(|node| excess_tasks(view, node)).collect()
        }
    }
}

fn excess_tasks(view: &View, node: &Node) -> Vec<TaskId> {
    let takes_tasks = node.status.state != NodeState::Down && node.spec.availability == Availability::Active;
    let Some(description) = node.description.as_ref().filter(|_| takes_tasks) else { return Vec::new() };
    let mut tasks: Vec<(&Task, &Reservations)> = view
        .tasks_on_node(node.id)
        .filter(|task| task.is_live() && task.status.state >= TaskState::Assigned)
        .filter_map(|task| Some((&**task, view.template(task.template_id())?.task.reservations()?)))
        .collect();
    tasks.sort_by_key(|(task, _)| (task.meta.created_at, task.id));
    let mut reserved = ReservedResources::default();
    let mut excess = Vec::new();
    for (task, reservations) in tasks {
        if reserved.can_fit(description, reservations) {
            reserved.add(reservations);
        } else {
            excess.push(task.id);
        }
    }
    excess
}
