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
        for reference in service.node.items_of(KEY) {
            diagnostics.warn_once(
                reference.problem("`volumes_from` does not share a `VOLUME` that only the image declares"),
            );
        }
        resolved.insert(name.clone(), Value::List(all_mounts(services, &service.node, &[], budget)?));
    }
    for (name, service) in services {
        if let (Some(key), Some(mounts)) = (service.node.take(KEY), resolved.remove(name)) {
            service.node.set("volumes", Node::new(mounts, &key.at));
        }
    }
    Ok(())
}

/// Returns the own and the inherited mounts of a service. `chain` has the references that have led to it.
fn all_mounts(services: &Map, service: &Node, chain: &[&str], budget: &Budget) -> Result<Vec<Node>, Problem> {
    let mut mounts = Vec::new();
    for reference in service.items_of(KEY) {
        mounts.extend(referenced_mounts(services, reference, chain, budget)?);
    }
    // As in Docker, the last mount of a target applies.
    mounts.extend_from_slice(service.items_of("volumes"));
    let by_target = BTreeMap::from_iter(mounts.into_iter().map(|mount| (mount.text_of("target"), mount)));
    Ok(by_target.into_values().collect())
}

/// Returns the mounts for `SERVICE`, `SERVICE:ro` or `SERVICE:rw`.
fn referenced_mounts(
    services: &Map,
    reference: &Node,
    chain: &[&str],
    budget: &Budget,
) -> Result<Vec<Node>, Problem> {
    let text = reference.as_text().unwrap_or_default();
    let name = text.strip_suffix(":ro").or(text.strip_suffix(":rw")).unwrap_or(text);
    let Some(source) = services.get(name).map(|entry| &entry.node) else {
        return Err(reference.problem(format!("there is no service `{name}` for `volumes_from`")));
    };
    if chain.contains(&name) {
        return Err(reference.problem(format!("`volumes_from` forms a cycle through `{name}`")));
    }
    let chain = [chain, &[name]].concat();
    // Each service of the chain handles these mounts, so the budget also limits the depth of the recursion.
    budget.deduct(source.memory_size().saturating_mul(chain.len()), &reference.at)?;
    let mut mounts = all_mounts(services, source, &chain, budget)?;
    mounts.retain(|mount| mount.text_of("type") != "tmpfs");
    let has_anonymous = mounts.iter().any(|mount| mount.text_of("source").is_empty());
    if mounts.is_empty() || has_anonymous {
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
             heir: {{image: x, volumes_from: ['app:ro'], volumes: ['/own:/b']}}, \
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
            ("volumes_from: [heir]", "volumes: ['data:/a:ro', '/own:/b']"),
            ("volumes_from: [heir, app]", "volumes: ['data:/a', './b:/b:ro']"),
        ] {
            assert_eq!(mounts(keys).unwrap(), mounts(equivalent).unwrap(), "{keys}");
        }
    }

    #[test]
    fn anonymous_volume_or_cycle_is_refused() {
        for (name, expected) in [("anonymous", "only named volumes"), ("a", "a cycle through `a`")] {
            assert!(mounts(&format!("volumes_from: [{name}]")).unwrap_err().contains(expected), "{name}");
        }
    }
}
