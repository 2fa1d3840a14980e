//! The nodes of Drover on which a service may start once their labels are imported.

use model::{Constraint, Operator, ServiceSpec};
use serde_json::Value;

use crate::view::{View, text};
use crate::{Cluster, Node, Plan};

/// A node of Drover.
pub(crate) struct Candidate<'a> {
    pub hostname: &'a str,
    /// Its counterpart, unless only Drover has the host.
    pub node: Option<&'a Node>,
    json: &'a Value,
}

impl Candidate<'_> {
    /// Returns its spec after the import.
    fn spec(&self) -> &Value {
        self.node
            .and_then(|node| node.update.as_ref())
            .map_or(self.json.object_view().spec().json(), |(_, spec)| spec)
    }

    /// Returns `true` if it is neither paused nor drained.
    pub fn is_active(&self) -> bool {
        self.spec().spec_view().availability() == "active"
    }

    /// Returns the properties that placeholders have for this node in Drover.
    pub fn description(&self) -> Node {
        let architecture = self.json.object_view().description().platform_architecture().into();
        Node { hostname: self.hostname.into(), architecture, ..Node::default() }
    }
}

/// Returns all nodes whatever their availability, which may change at any time.
pub(crate) fn candidates<'a>(cluster: &'a Cluster, plan: &'a Plan) -> Vec<Candidate<'a>> {
    let candidate = |json: &'a Value| {
        let id = Some(json.object_view().id());
        let node = plan.nodes.iter().find(|node| node.id.as_deref() == id);
        Candidate { hostname: json.object_view().description().hostname(), node, json }
    };
    cluster.nodes.iter().map(candidate).collect()
}

/// Returns the candidates that the constraints of a service do not exclude.
pub(crate) fn allowed<'a>(spec: &ServiceSpec, candidates: &'a [Candidate<'a>]) -> Vec<&'a Candidate<'a>> {
    let constraints =
        spec.task.placement.as_ref().and_then(|it| it.parse_constraints().ok()).unwrap_or_default();
    let is_allowed = |candidate: &&Candidate<'_>| {
        constraints.iter().all(|constraint| may_match(constraint, candidate.json, candidate.spec()))
    };
    candidates.iter().filter(is_allowed).collect()
}

/// Constraints on platforms and addresses exclude no node here, which errs towards a finding.
fn may_match(constraint: &Constraint, node: &Value, spec: &Value) -> bool {
    let label = constraint.key.splitn(3, '.').last().unwrap_or_default();
    let value = match constraint.key.to_ascii_lowercase().as_str() {
        "node.id" => node.object_view().id(),
        "node.hostname" => node.object_view().description().hostname(),
        "node.role" => spec.spec_view().role(),
        key if key.starts_with("node.labels.") => text(&spec.spec_view().labels()[label]),
        key if key.starts_with("engine.labels.") => {
            text(&node.object_view().description().engine_labels()[label])
        }
        _ => return true,
    };
    value.eq_ignore_ascii_case(&constraint.value) == (constraint.operator == Operator::Equal)
}
