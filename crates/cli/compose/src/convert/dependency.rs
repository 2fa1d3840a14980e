//! Conversion of `depends_on`: the order in which the services of a stack first start.

use std::collections::BTreeSet;

use engine_json::Condition;

use super::Namespace;
use crate::location::{Location, Problem};
use crate::yaml::{Map, Node};

/// Returns the dependencies of a service in the format of their label, or `None` if it has none.
pub(super) fn label(node: &Node, namespace: &Namespace<'_>) -> Result<Option<String>, Problem> {
    let mut label = Vec::new();
    for (name, entry) in dependencies(node) {
        label.push(format!("{}:{}", namespace.scoped(name), condition(&entry.node)?));
    }
    Ok((!label.is_empty()).then(|| label.join(",")))
}

/// Returns the services whose completion other services wait for.
pub(super) fn awaited_completions(services: &Map) -> BTreeSet<&str> {
    let all_dependencies = services.values().flat_map(|entry| dependencies(&entry.node));
    let awaits_completion =
        |node: &Node| condition(node).is_ok_and(|word| word == Condition::Completed.as_str());
    all_dependencies
        .filter(|(_, entry)| awaits_completion(&entry.node))
        .map(|(name, _)| name.as_str())
        .collect()
}

/// Returns an error if dependencies form a cycle.
pub(super) fn check_order(services: &Map) -> Result<(), Problem> {
    let dependencies_of = |name: &str| -> Vec<(&str, &Location)> {
        let node = services.get(name).map(|entry| &entry.node);
        node.into_iter().flat_map(dependencies).map(|(name, entry)| (name.as_str(), &entry.at)).collect()
    };
    let mut acyclic = BTreeSet::new();
    for first in services.keys() {
        let mut path = vec![(first.as_str(), dependencies_of(first))];
        let mut on_path = BTreeSet::from([first.as_str()]);
        while let Some((name, remaining)) = path.last_mut() {
            match remaining.pop() {
                Some((next, at)) if on_path.contains(next) => {
                    let from = path.iter().position(|(name, _)| *name == next).unwrap_or_default();
                    let names = path[from..].iter().map(|(name, _)| format!("`{name}` → "));
                    return Err(at.problem(format!(
                        "{}`{next}` form a dependency cycle, so that none could start",
                        names.collect::<String>()
                    )));
                }
                Some((next, _)) if acyclic.contains(next) => {}
                Some((next, _)) => {
                    on_path.insert(next);
                    path.push((next, dependencies_of(next)));
                }
                None => {
                    on_path.remove(*name);
                    acyclic.insert(*name);
                    path.pop();
                }
            }
        }
    }
    Ok(())
}

fn dependencies(node: &Node) -> impl Iterator<Item = (&String, &crate::yaml::Entry)> {
    node.get("depends_on").and_then(Node::fields).into_iter().flatten()
}

fn condition(node: &Node) -> Result<String, Problem> {
    let words = Condition::ALL.map(Condition::as_str);
    let requested = node.read("condition", |node| node.choice(&words))?;
    Ok(requested.unwrap_or_else(|| Condition::Started.as_str().to_owned()))
}

#[cfg(test)]
mod tests {

    use crate::fixture::stack;

    /// Returns the services of a file with their dependencies, or the errors.
    fn check(services: &str) -> String {
        let stack = match stack(&[("compose.yaml", &format!("services:\n{services}"))]) {
            Ok(stack) => stack,
            Err(problems) => return problems.to_string(),
        };
        let lines = stack.services.iter().map(|service| {
            let kind = if service.spec.mode.replicated_job.is_some() { " (job)" } else { "" };
            let suffix =
                service.spec.labels.get(label::DEPENDS_ON.name).map(|label| format!(" after {label}"));
            format!("{}{kind}{}", service.spec.name, suffix.unwrap_or_default())
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn services_list_their_dependencies() {
        assert_eq!(
            check(
                "  a: {image: x, depends_on: [b, c]}
  b: {image: x}
  c: {image: x, depends_on: {b: {condition: service_healthy}, d: {required: false}}}"
            ),
            "s_a after s_b:service_started,s_c:service_started\ns_b\ns_c after s_b:service_healthy"
        );
    }

    #[test]
    fn service_awaited_for_completion_runs_once_by_default() {
        let after = "{condition: service_completed_successfully}";
        let label = |name: &str| format!("s_{name}:service_completed_successfully");
        assert_eq!(
            check(&format!(
                "  a: {{image: x, depends_on: {{b: {after}, c: {after}, d: {after}, e: {after}}}}}
  b: {{image: x, deploy: {{update_config: {{parallelism: 2}}}}}}
  c: {{image: x, restart: always}}
  d: {{image: x, restart: 'no'}}
  e: {{image: x, deploy: {{mode: replicated}}}}"
            )),
            format!(
                "s_a after {}\ns_b (job)\ns_c\ns_d (job)\ns_e",
                ["b", "c", "d", "e"].map(label).join(",")
            )
        );
    }

    #[test]
    fn unsatisfiable_dependency_is_refused_with_its_position() {
        for (services, expected) in [
            (
                "  a: {image: x, depends_on: [a]}",
                "compose.yaml:2:30: `a` → `a` form a dependency cycle, so that none could start",
            ),
            (
                "  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [d, c]}\n  c: {image: x, depends_on: [b]}\n  \
                 d: {image: x}",
                "compose.yaml:4:30: `b` → `c` → `b` form a dependency cycle, so that none could start",
            ),
            (
                "  a: {image: x, depends_on: {b: {condition: healthy}}}\n  b: {image: x}",
                "compose.yaml:2:45: \"healthy\" is not one of service_started, service_healthy, \
                 service_completed_successfully",
            ),
        ] {
            assert_eq!(check(services), expected);
        }
    }
}
