//! The differences between two specs of a service.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A changed field of a service's spec.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Difference {
    /// The path of the field in the API's JSON.
    pub field: String,
    // The decoder treats a field that is null as absent.
    #[serde(default)]
    pub from: Value,
    #[serde(default)]
    pub to: Value,
}

/// Appends the differences between two values of a field.
pub fn diff_json(field: String, from: &Value, to: &Value, differences: &mut Vec<Difference>) {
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
    pub fn replaces_tasks(&self) -> bool {
        let field_starts_with = |prefix: &str| self.field.starts_with(prefix);
        if let Some(label) = self.field.strip_prefix("Labels.").and_then(label::find) {
            return label.object == label::Object::Service
                && label.replaces_tasks(self.from.as_str(), self.to.as_str());
        }
        field_starts_with("EndpointSpec")
            || field_starts_with("TaskTemplate") && !field_starts_with("TaskTemplate.Placement")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn added_and_removed_fields_survive_the_encoding() {
        let mut differences = Vec::new();
        diff_json(String::new(), &json!({"Removed": 1}), &json!({"Added": 2}), &mut differences);

        let decoded: Vec<Difference> = crate::decode(&serde_json::to_vec(&differences).unwrap()).unwrap();

        assert_eq!((decoded.len(), decoded), (2, differences));
    }
}
