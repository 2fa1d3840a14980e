//! The filter for nodes whose disk is almost full.

use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes that report disk pressure.
pub(crate) struct DiskSpace;

impl Filter for DiskSpace {
    fn is_relevant(&self, _: &SchedulingRequest) -> bool {
        true
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        request.tolerates_disk_pressure || !node.node.has_disk_pressure()
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("insufficient disk space on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, _: &Candidate) -> Reason {
        Reason::new(
            "has almost no disk space left",
            "free space on it; `drover system df` there shows what takes it",
        )
    }
}
