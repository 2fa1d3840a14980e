//! Detection of masked responses. A deployment of their export would overwrite the real values.

use serde_json::json;

use crate::export::Objects;

const MASK: &str = "***";

/// Returns `true` if a value is the mask, and no variable or config proves that the user sees real values.
pub(crate) fn is_masked(objects: Objects<'_>) -> bool {
    let containers = objects.services.iter().flat_map(|service| &service.spec.task_template.container_spec);
    let variables = containers
        .flat_map(|container| &container.env)
        .filter_map(|it| Some(it.split_once('=')?.1.as_bytes()));
    let mut values = variables.chain(objects.configs.iter().map(|config| &config.spec.data.0[..])).peekable();
    if values.peek().is_some() {
        return values.all(|value| value == MASK.as_bytes());
    }
    // Labels, options of volumes, and commands.
    let masks = [format!("\":\"{MASK}\""), format!("\":[\"{MASK}\"")];
    let mut specs = objects.services.iter().map(|service| json!(service.spec).to_string());
    specs.any(|spec| masks.iter().any(|mask| spec.contains(mask)))
}
