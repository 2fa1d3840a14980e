//! The nodes of Drover on which a service may start once their labels are imported.

use model::{Constraint, Operator, ServiceSpec};
use serde_json::Value;

use crate::json::{entries, text};
use crate::{Cluster, Node, Plan};

/// A node of Drover that the constraints of a service do not exclude.
pub(crate) struct Candidate<'a> {
    pub hostname: &'a str,
    /// Its counterpart, unless only Drover has the host.
    pub node: Option<&'a Node>,
}

/// Returns the candidates whatever their availability, which may change at any time.
pub(crate) fn candidates<'a>(spec: &ServiceSpec, cluster: &'a Cluster, plan: &'a Plan) -> Vec<Candidate<'a>> {
    let constraints =
        spec.task.placement.as_ref().and_then(|it| it.parse_constraints().ok()).unwrap_or_default();
    let mut candidates = Vec::new();
    for target in &cluster.nodes {
        let id = target["ID"].as_str();
        let node = plan.nodes.iter().find(|node| node.id.as_deref() == id);
        let node_spec = node.and_then(|node| node.update.as_ref()).map_or(&target["Spec"], |(_, spec)| spec);
        if constraints.iter().all(|constraint| may_match(constraint, target, node_spec)) {
            candidates.push(Candidate { hostname: text(target, "/Description/Hostname"), node });
        }
    }
    candidates
}

/// Constraints on platforms and addresses exclude no node here, which errs towards a finding.
fn may_match(constraint: &Constraint, node: &Value, spec: &Value) -> bool {
    let label = |owner, pointer| {
        let name = constraint.key.splitn(3, '.').last().unwrap_or_default();
        entries(owner, pointer).find(|(key, _)| *key == name).map_or("", |(_, value)| text(value, ""))
    };
    let value = match constraint.key.to_ascii_lowercase().as_str() {
        "node.id" => text(node, "/ID"),
        "node.hostname" => text(node, "/Description/Hostname"),
        "node.role" => text(spec, "/Role"),
        key if key.starts_with("node.labels.") => label(spec, "/Labels"),
        key if key.starts_with("engine.labels.") => label(node, "/Description/Engine/Labels"),
        _ => return true,
    };
    value.eq_ignore_ascii_case(&constraint.value) == (constraint.operator == Operator::Equal)
}
