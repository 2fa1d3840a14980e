//! The filter for placement constraints.

use model::node_attribute::attribute_value;
use model::{Constraint, Node, Operator};
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes that do not match all constraints.
pub(crate) struct Constraints;

impl Filter for Constraints {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        !request.constraints.is_empty()
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        request.constraints.iter().all(|constraint| constraint.matches(&node.node))
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("scheduling constraints not satisfied on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let violated = request.constraints.iter().find(|constraint| !constraint.matches(&node.node));
        violated.map_or_else(Reason::no_description, |constraint| constraint_reason(constraint, &node.node))
    }
}

fn constraint_reason(constraint: &Constraint, node: &Node) -> Reason {
    let Constraint { key, operator, value } = constraint;
    let expression = match operator {
        Operator::Equal => format!("{key}=={value}"),
        Operator::NotEqual => format!("{key}!={value}"),
    };
    let change = format!("remove the constraint: --constraint-rm '{expression}'");
    let reason = match attribute_value(key, node) {
        Some(actual) if actual.is_empty() => format!("has no {key}, and {expression} is asked for"),
        Some(actual) => format!("has {key} {actual}, and {expression} is asked for"),
        None if key.eq_ignore_ascii_case("node.ip") => {
            let address =
                node.status.address.map_or_else(|| "none".to_owned(), |address| address.to_string());
            format!("has {key} {address}, and {expression} is asked for")
        }
        None => {
            let help = format!("write node.labels.{key} if it is a label of nodes, or {change}");
            let help = if key.contains('.') { change } else { help };
            return Reason::new(format!("cannot fulfil {expression}: there is no attribute {key}"), help);
        }
    };
    let label = key.strip_prefix("node.labels.");
    let help = match (label, operator) {
        (Some(label), Operator::Equal) => {
            format!("give a node the label {label}={value}, or {change}")
        }
        (Some(label), Operator::NotEqual) => {
            format!("remove the label {label} from a node, or {change}")
        }
        (None, Operator::Equal | Operator::NotEqual) => change,
    };
    Reason::new(reason, help)
}
