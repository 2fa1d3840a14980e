//! Allocation of node numbers.
//!
//! The number of a node determines the address of its ingress proxy in 198.18.0.0/15. Swarm takes an address per node
//! from the subnet of the ingress network instead, so that a /24 is exhausted by some 200 nodes and tasks together.

use std::sync::Arc;

use model::Node;
use store::{Draft, Touched};

/// The highest number: added to 198.18.0.0/16 it gives the node's proxy address, and the last address is the
/// broadcast.
const NUMBER_MAX: u32 = 65_534;

/// Gives each node the lowest free number.
pub(crate) fn plan(draft: &mut Draft, touched: &Touched) {
    let unnumbered: Vec<Arc<Node>> = match touched {
        Touched::Everything => draft.view().nodes().filter(|node| node.number.is_none()).cloned().collect(),
        Touched::Only { nodes, .. } => {
            let nodes = nodes.iter().filter_map(|id| draft.view().node(*id));
            nodes.filter(|node| node.number.is_none()).cloned().collect()
        }
    };
    if unnumbered.is_empty() {
        return;
    }
    let view = draft.view().clone();
    let mut used = view.node_numbers().peekable();
    let mut free = (1..=NUMBER_MAX).filter(|number| {
        while used.next_if(|used| used < number).is_some() {}
        used.peek() != Some(number)
    });
    for mut node in unnumbered {
        let Some(number) = free.next() else { return };
        Arc::make_mut(&mut node).number = Some(number);
        draft.put(node);
    }
}
