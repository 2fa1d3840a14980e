//! The filter for tasks whose host-mode ports have addresses, which nodes of earlier releases would ignore.

use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes of earlier releases.
pub(crate) struct HostIps;

impl Filter for HostIps {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.has_host_ips
    }

    fn check(&self, _: &SchedulingRequest, node: &Candidate) -> bool {
        node.node.supports_host_ips()
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("no support for host addresses of ports on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, _: &SchedulingRequest, node: &Candidate) -> Reason {
        match node.node.description {
            Some(_) => Reason::new("does not support host addresses of ports", "upgrade Drover on it"),
            None => Reason::no_description(),
        }
    }
}
