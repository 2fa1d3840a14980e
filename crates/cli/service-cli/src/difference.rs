//! The differences between two specs of a service.

use engine_json::ServiceSpec;
use serde_json::Value;

/// The maximum number of characters shown of a value.
const VALUE_CHARACTERS_MAX: usize = 100;

/// A changed field of a service's spec.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Difference {
    /// The path of the field in the API's JSON.
    pub field: String,
    pub from: Value,
    pub to: Value,
}

/// Replaces the ids of secrets and configs by a constant, since those to be created have none yet; their names
/// identify them.
pub(crate) fn without_ids(spec: &ServiceSpec) -> ServiceSpec {
    const PLACEHOLDER_ID: &str = "0000000000000000000000000";
    let mut spec = spec.clone();
    let container = spec.task_template.container_spec.get_or_insert_default();
    container.secrets.iter_mut().for_each(|secret| PLACEHOLDER_ID.clone_into(&mut secret.secret_id));
    container.configs.iter_mut().for_each(|config| PLACEHOLDER_ID.clone_into(&mut config.config_id));
    spec
}

pub(crate) fn diff_json(field: String, from: &Value, to: &Value, differences: &mut Vec<Difference>) {
    match (from, to) {
        (Value::Object(a), Value::Object(b)) => {
            let mut names: Vec<&String> = a.keys().chain(b.keys()).collect();
            names.sort();
            names.dedup();
            for name in names {
                let path = if field.is_empty() { name.clone() } else { format!("{field}.{name}") };
                diff_json(
                    path,
                    a.get(name).unwrap_or(&Value::Null),
                    b.get(name).unwrap_or(&Value::Null),
                    differences,
                );
            }
        }
        _ if from != to => differences.push(Difference { field, from: from.clone(), to: to.clone() }),
        _ => {}
    }
}

impl Difference {
    /// Returns `true` if the change replaces tasks. Placement does not matter to tasks that already run.
    pub(crate) fn replaces_tasks(&self) -> bool {
        let field_starts_with = |prefix: &str| self.field.starts_with(prefix);
        if let Some(label) = self.field.strip_prefix("Labels.").and_then(label::find) {
            return label.object == label::Object::Service
                && label.replaces_tasks(self.from.as_str(), self.to.as_str());
        }
        field_starts_with("EndpointSpec")
            || field_starts_with("TaskTemplate") && !field_starts_with("TaskTemplate.Placement")
    }
}

/// Describes the difference between two values; for lists, the removed and the added items.
pub(crate) fn diff_lines(from: &Value, to: &Value) -> Vec<String> {
    let list = |value: &Value| match value {
        Value::Null => Some(Vec::new()),
        value => value.as_array().cloned(),
    };
    if let (Some(before), Some(after)) = (list(from), list(to)) {
        let removed = before
            .iter()
            .filter(|value| !after.contains(value))
            .map(|value| format!("- {}", truncated_json(value)));
        let added = after
            .iter()
            .filter(|value| !before.contains(value))
            .map(|value| format!("+ {}", truncated_json(value)));
        let lines: Vec<String> = removed.chain(added).collect();
        if !lines.is_empty() {
            return lines;
        }
    }
    vec![format!("{} → {}", truncated_json(from), truncated_json(to))]
}

fn truncated_json(value: &Value) -> String {
    match value {
        Value::Null => "nothing".into(),
        value => format::ellipsize(&value.to_string(), VALUE_CHARACTERS_MAX),
    }
}
