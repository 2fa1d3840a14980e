//! The display of differences between two specs of a service.

use serde_json::Value;

/// The maximum number of characters shown of a value.
const VALUE_CHARACTERS_MAX: usize = 100;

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
