//! The filter for the maximum number of replicas per node.

use store::View;

use super::{Filter, Reason};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes with the maximum number of the service's tasks.
pub(crate) struct MaxReplicas;

impl Filter for MaxReplicas {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.max_replicas > 0
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        u64::from(node.service_tasks) < request.max_replicas
    }

    fn depends_on_tasks(&self) -> bool {
        true
    }

    // Swarm's message, including its grammar, since clients may match on it.
    fn summarize(&self, _: usize) -> String {
        "max replicas per node limit exceed".into()
    }

    fn explain(&self, _: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let alternative =
            if request.is_bound() { "keep shared files on NFS or in object storage" } else { "add a node" };
        Reason::new(
            format!(
                "already has {} of the service's tasks, and the limit per node is {}",
                node.service_tasks, request.max_replicas
            ),
            format!("raise --replicas-max-per-node, or {alternative}"),
        )
    }
}
