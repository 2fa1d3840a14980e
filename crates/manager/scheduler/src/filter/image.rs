//! The filter for the images of an update.

use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes that cannot get an image which other nodes have.
pub(crate) struct Images;

impl Filter for Images {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        !request.nodes_without_image.is_empty()
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        !request.nodes_without_image.contains(&node.node.id)
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("image not available on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, _: &Candidate) -> Reason {
        Reason::new("cannot get an image of the update", "use a tag that has an image for its architecture")
    }
}
