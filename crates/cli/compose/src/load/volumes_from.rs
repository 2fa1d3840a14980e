//! Resolution of `volumes_from`: a service gets a copy of the `volumes` of others, and so runs on their node.

use std::collections::BTreeMap;

use crate::budget::Budget;
use crate::location::{Diagnostics, Problem};
use crate::yaml::{Map, Node, Value};

const KEY: &str = "volumes_from";

/// Replaces the key in all services of a merged project.
pub(super) fn resolve(
    project: &mut Node,
    budget: &Budget,
    diagnostics: &mut Diagnostics,
) -> Result<(), Problem> {
    let Some(Value::Map(services)) = project.field_mut("services").map(|node| &mut node.value) else {
        return Ok(());
    };
    let mut resolved = BTreeMap::new();
    for (name, service) in services.iter().filter(|(_, it)| !it.node.items_of(KEY).is_empty()) {
        let mut mounts = Vec::new();
        for reference in service.node.items_of(KEY) {
            mounts.extend(referenced_mounts(services, reference, budget)?);
            diagnostics.warn_once(
                reference.problem("`volumes_from` does not share a `VOLUME` that only the image declares"),
            );
        }
        // As in Docker, the last mount of a target applies.
        mounts.extend_from_slice(service.node.items_of("volumes"));
        let by_target = BTreeMap::from_iter(mounts.into_iter().map(|mount| (mount.text_of("target"), mount)));
        resolved.insert(name.clone(), Value::List(by_target.into_values().collect()));
    }
    for (name, service) in services {
        if let (Some(key), Some(mounts)) = (service.node.take(KEY), resolved.remove(name)) {
            service.node.set("volumes", Node::new(mounts, &key.at));
        }
    }
    Ok(())
}

/// Returns the mounts for `SERVICE`, `SERVICE:ro` or `SERVICE:rw`.
fn referenced_mounts(services: &Map, reference: &Node, budget: &Budget) -> Result<Vec<Node>, Problem> {
    let text = reference.as_text().unwrap_or_default();
    let name = text.strip_suffix(":ro").or(text.strip_suffix(":rw")).unwrap_or(text);
    let Some(source) = services.get(name).map(|entry| &entry.node) else {
        return Err(reference.problem(format!("there is no service `{name}` for `volumes_from`")));
    };
    budget.deduct(source.memory_size(), &reference.at)?;
    let mut mounts = source.items_of("volumes").to_vec();
    mounts.retain(|mount| mount.text_of("type") != "tmpfs");
    let has_anonymous = mounts.iter().any(|mount| mount.text_of("source").is_empty());
    if mounts.is_empty() || has_anonymous || !source.items_of(KEY).is_empty() {
        return Err(reference.problem(format!(
            "`volumes_from` shares only named volumes and paths: list all volumes of `{name}` in its `volumes`, with names"
        )));
    }
    if text.ends_with(":ro") {
        mounts.iter_mut().for_each(|mount| mount.set("read_only", Node::text("true", &reference.at)));
    }
    Ok(mounts)
}

#[cfg(test)]
mod tests {
    use crate::fixture;

    fn mounts(keys: &str) -> Result<serde_json::Value, String> {
        let file = format!(
            "services: {{a: {{image: x, {keys}}}, app: {{image: x, volumes: ['data:/a', './b:/b:ro']}}, \
             anonymous: {{image: x, volumes: [/a]}}}}\nvolumes: {{data: {{}}}}"
        );
        let stack = fixture::stack(&[("compose.yaml", &file)]).map_err(|problems| problems.to_string())?;
        Ok(serde_json::json!(stack.services[0].spec.task_template)["ContainerSpec"]["Mounts"].take())
    }

    #[test]
    fn service_gets_the_mounts_of_another_unless_it_has_their_targets() {
        for (keys, equivalent) in [
            ("volumes_from: [app]", "volumes: ['data:/a', './b:/b:ro']"),
            ("volumes_from: ['app:ro']", "volumes: ['data:/a:ro', './b:/b:ro']"),
            ("volumes_from: ['app:rw'], volumes: ['/own:/b']", "volumes: ['data:/a', '/own:/b']"),
        ] {
            assert_eq!(mounts(keys).unwrap(), mounts(equivalent).unwrap(), "{keys}");
        }
    }

    #[test]
    fn source_without_named_volumes_of_its_own_is_refused() {
        for name in ["anonymous", "a"] {
            assert!(mounts(&format!("volumes_from: [{name}]")).unwrap_err().contains("only named volumes"));
        }
    }
}
