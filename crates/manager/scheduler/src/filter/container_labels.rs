//! The filter for tasks with container labels that nodes of earlier releases would ignore.

use model::FormatVersion;
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes of earlier releases.
pub(crate) struct ContainerLabels;

impl Filter for ContainerLabels {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.container_label_version > FormatVersion::V1
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        node.node.format_version() >= Some(request.container_label_version)
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("no support for the container labels on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, node: &Candidate) -> Reason {
        match node.node.description {
            Some(_) => Reason::new("does not support the container labels", "upgrade Drover on it"),
            None => Reason::no_description(),
        }
    }
}
