//! Reasons why nodes refuse tasks of a service.

use std::sync::Arc;

use model::{NodeId, TaskTemplate, TaskTemplateId, Timestamp};
use store::View;

use crate::group::TaskGroup;
use crate::node_set::NodeSet;
use crate::volume::{self, Bindings, VolumeRequirement};

/// The reason why a node refuses further tasks of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRefusal {
    pub node: NodeId,
    /// A phrase that follows the name of the node.
    pub reason: String,
    /// A possible remedy.
    pub help: String,
}

/// Returns the nodes that refuse a task of this spec in this slot, ordered by id. The reason comes from the first filter that
/// refuses a node.
pub fn refusals(view: &View, spec: TaskTemplateId, slot: u32, now: Timestamp) -> Vec<NodeRefusal> {
    let Some(spec) = view.template(spec) else { return Vec::new() };
    let volumes = volume::requirements(&Bindings::new(view), spec, slot);
    refusals_with(view, spec, slot, volumes, now)
}

/// Returns the nodes that would refuse a task even if they had its volumes.
pub fn destination_refusals(
    view: &View,
    spec: &Arc<TaskTemplate>,
    slot: u32,
    now: Timestamp,
) -> Vec<NodeRefusal> {
    refusals_with(view, spec, slot, Vec::new(), now)
}

fn refusals_with(
    view: &View,
    spec: &Arc<TaskTemplate>,
    slot: u32,
    volumes: Vec<VolumeRequirement>,
    now: Timestamp,
) -> Vec<NodeRefusal> {
    let mut node_set = NodeSet::new(view);
    // The places of its own predecessors are free for a task. Slot 0 stands for all slots.
    let mut tasks: Vec<_> = match slot {
        0 => view.tasks_of_service(spec.id.service).collect(),
        _ => view.tasks_of_slot(spec.id.service, slot).collect(),
    };
    tasks.retain(|task| task.is_pending());
    tasks.iter().for_each(|task| drop(node_set.take_claim(task)));
    node_set.add_rollback_claims();
    let mut refusals = TaskGroup::new(view, spec, volumes, now).refusals(view, &mut node_set);
    refusals.sort_by_key(|refusal| refusal.node);
    refusals
}
