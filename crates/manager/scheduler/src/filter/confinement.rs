//! The filter for nodes that cannot confine their tasks during a rehearsal.

use model::FormatVersion;
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes below format 7, which ignore the confinement.
pub(crate) struct Confinement;

impl Filter for Confinement {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.checks_confinement
    }

    fn check(&self, _: &SchedulingRequest, node: &Candidate) -> bool {
        node.node.format_version() >= Some(FormatVersion::V7)
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("{} too old to confine tasks until `backup resume`", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, _: &Candidate) -> Reason {
        Reason::new(
            "is too old to confine the tasks of a restored cluster",
            "upgrade it or, unless this is a rehearsal, run `backup resume`",
        )
    }
}
