//! Reasons why nodes refuse tasks of a service.

use model::{NodeId, TaskTemplateId, Timestamp};
use store::View;

use crate::group::TaskGroup;
use crate::node_set::NodeSet;
use crate::volume::{self, Bindings};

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
    let mut refusals = TaskGroup::new(view, spec, volumes, now).refusals(view, &mut NodeSet::new(view));
    refusals.sort_by_key(|refusal| refusal.node);
    refusals
}
