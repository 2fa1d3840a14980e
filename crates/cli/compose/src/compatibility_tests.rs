//! Files that were written for `docker compose` keep their meaning, or get a warning.

use serde_json::{Value, json};

use crate::fixture::{self, InMemoryHost};

/// Returns the task template of a service with these keys, and all warnings.
fn convert(keys: &str) -> (Value, String) {
    let file = format!("services: {{a: {{image: x, {keys}}}, b: {{image: x}}}}");
    let project = fixture::project(&[("compose.yaml", &file)]).unwrap();
    let stack = project.stack("s", &InMemoryHost::default()).unwrap();
    let warnings = project.warnings().iter().chain(&stack.warnings).map(|warning| warning.what.as_str());
    (json!(stack.services[0].spec.task_template), warnings.collect())
}

#[test]
fn container_name_is_an_alias() {
    for (name, aliases) in [("shop-db", json!(["a", "shop-db"])), ("a", json!(["a"]))] {
        let (task, warnings) = convert(&format!("container_name: {name}"));

        assert_eq!((&task["Networks"][0]["Aliases"], warnings.as_str()), (&aliases, ""));
    }
}
