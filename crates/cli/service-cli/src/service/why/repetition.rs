//! Removes what both the problems and the findings of a service say. Pure.
//!
//! It compares texts rather than kinds, so that a second cause of the same kind is never hidden.

use std::collections::BTreeSet;

use engine_json::Explanation;
use problem::Problem;

/// Leaves causes and remedies to the problems, and the reasons of nodes to the findings, which have a remedy for each.
pub(super) fn remove(Explanation { problems, findings, .. }: &mut Explanation) {
    let is_advised = |help: &str| problems.iter().any(|problem| problem.remedy.text.contains(help));
    for finding in findings.iter_mut() {
        finding.reason = unstated_part(&finding.reason, problems).to_owned();
        if finding.reason.is_empty() && is_advised(&finding.help) {
            finding.help.clear();
        }
        finding.nodes.retain(|node| {
            let names_node = |names: &str| names.split([',', ' ']).any(|name| name == node.name);
            let is_cause = |it: &Problem| it.cause.strip_suffix(&node.reason).is_some_and(names_node);
            !(problems.iter().any(is_cause) && is_advised(&node.help))
        });
    }
    let of_nodes: BTreeSet<&str> =
        findings.iter().flat_map(|it| &it.nodes).map(|node| &*node.reason).collect();
    for problem in problems {
        problem.evidence.retain(|fact| fact.split_once(": ").is_none_or(|(_, it)| !of_nodes.contains(it)));
    }
}

/// Returns what a reason of the form `[CONTEXT: ]CAUSE[; ADDITION]` adds to the problems.
fn unstated_part<'a>(reason: &'a str, problems: &[Problem]) -> &'a str {
    let is_stated = |text: &str| {
        let cause = text.split_once(": ").map_or(text, |(_, cause)| cause);
        let mut statements = problems.iter().flat_map(|it| it.evidence.iter().chain([&it.cause]));
        !cause.is_empty() && statements.any(|statement| statement.ends_with(cause))
    };
    match reason.rsplit_once("; ") {
        _ if is_stated(reason) => "",
        Some((cause, addition)) if is_stated(cause) => addition,
        _ => reason,
    }
}
