//! The filter for reserved resources.

use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::{Candidate, Shortage};
use crate::request::SchedulingRequest;

/// Refuses nodes without enough unreserved resources.
pub(crate) struct Resource;

impl Filter for Resource {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.resources.has_reservation()
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        node.has_enough(&request.resources)
    }

    fn depends_on_tasks(&self) -> bool {
        true
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("insufficient resources on {}", count_nodes(nodes))
    }

    fn explain(&self, view: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let shortages = node.shortages(&request.resources);
        if shortages.is_empty() {
            return Reason::no_description();
        }
        let reasons: Vec<String> = shortages.iter().map(Shortage::to_string).collect();
        let mut flags: Vec<&str> = shortages.iter().map(|shortage| shortage.flag()).collect();
        flags.dedup();
        let mut claims = node.usage.iter().flat_map(|usage| usage.claims.keys());
        let claim = claims.find_map(|task| view.service(view.task(*task)?.service));
        let claim =
            claim.map(|service| format!(", and keeps the place of a replica of {}", service.spec.name));
        let alternative = if request.is_bound() {
            "move its data to a node with that much free"
        } else {
            "add a node with that much free"
        };
        Reason::new(
            format!("has {}{}", reasons.join(" and "), claim.unwrap_or_default()),
            format!("lower {}, or {alternative}", flags.join(" and ")),
        )
    }
}
