//! The filter for tasks with swap settings, which nodes of earlier releases would ignore.

use store::{Feature, View};

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes of earlier releases.
pub(crate) struct Swap;

impl Filter for Swap {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.configures_swap
    }

    fn check(&self, _: &SchedulingRequest, node: &Candidate) -> bool {
        node.node.format_version() >= Some(Feature::Swap.format_version())
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("no support for swap settings on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, node: &Candidate) -> Reason {
        match node.node.description {
            Some(_) => Reason::new("does not support swap settings", "upgrade Drover on it"),
            None => Reason::no_description(),
        }
    }
}
