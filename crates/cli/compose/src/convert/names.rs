//! The names of services and networks, which cannot have the dots that their keys may have.

use std::collections::{BTreeMap, BTreeSet};

use super::Namespace;
use crate::location::Diagnostics;
use crate::yaml::{Map, Node};

/// Returns the name in the cluster of a service or network.
pub(crate) fn object_name(stack: &str, key: &str) -> String {
    format!("{stack}_{}", key.replace('.', "-"))
}

/// Records an error for each key that is in use and gets the name of another one, since its dots are replaced.
pub(super) fn check_collisions(services: &Map, namespace: &Namespace<'_>, diagnostics: &mut Diagnostics) {
    let attached = services.values().filter_map(|service| service.node.get("networks")?.fields());
    let networks: BTreeSet<&String> = attached.flatten().map(|(key, _)| key).collect();
    for (kind, used) in [("services", services.keys().collect::<BTreeSet<_>>()), ("networks", networks)] {
        let Some(objects) = namespace.project.get(kind).and_then(Node::fields) else { continue };
        let mut keys: BTreeMap<String, Vec<&String>> = BTreeMap::new();
        for key in objects.keys() {
            keys.entry(namespace.name_of(kind, key)).or_default().push(key);
        }
        for (key, entry) in objects.iter().filter(|(key, _)| key.contains('.') && used.contains(key)) {
            let name = namespace.name_of(kind, key);
            if entry.node.get("name").is_none()
                && let Some(other) = keys[&name].iter().find(|other| **other != key)
            {
                let text = format!("the {kind} `{key}` and `{other}` would both be named {name}: rename one");
                diagnostics.errors.push(entry.at.problem(text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn dots_are_replaced_in_names_and_kept_in_aliases() {
        let file = "services:
  a.b: {image: x, networks: [m.n], volumes: ['v.w:/v', './d:/d']}
  c: {image: x, depends_on: [a.b]}
networks: {m.n: {}}
volumes: {v.w: {}}";

        let stack = stack(&[("compose.yaml", file)]).unwrap();

        let task = &stack.services[0].spec.task_template;
        assert_eq!(stack.services[0].spec.name, "s_a-b");
        assert_eq!(stack.project_mounts.mounts[0].service, "s_a-b");
        assert_eq!(task.networks[0].target, "s_m-n");
        assert_eq!(task.networks[0].aliases, ["a.b"]);
        assert!(task.container_spec.as_ref().unwrap().mounts.iter().any(|it| it.source == "s_v.w"));
        assert_eq!(stack.services[1].spec.labels[label::DEPENDS_ON.name], "s_a-b:service_started");
    }
}
