//! The filter for tasks with fencing, which nodes of earlier releases would not stop.

use model::FormatVersion;
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes without leases.
pub(crate) struct Fencing;

impl Filter for Fencing {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.is_fenced
    }

    fn check(&self, _: &SchedulingRequest, node: &Candidate) -> bool {
        node.node.format_version() >= Some(FormatVersion::V4)
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("no support for fencing on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, node: &Candidate) -> Reason {
        match node.node.description {
            Some(_) => Reason::new("does not support fencing", "upgrade Drover on it"),
            None => Reason::no_description(),
        }
    }
}
