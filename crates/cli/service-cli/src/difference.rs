//! The display of differences between two specs of a service.

use engine_json::{Difference, Mount};
use image_reference::ProjectArchive;
use serde::Deserialize as _;
use serde_json::{Value, json};

/// The maximum number of characters shown of a value.
const VALUE_CHARACTERS_MAX: usize = 100;

/// Describes a changed field. The names of project archives are left out, since they say nothing.
pub(crate) fn field_lines(Difference { field, from, to }: &Difference) -> Vec<String> {
    let is_mounts = field.ends_with(".Mounts");
    let [from, to] = [from, to].map(|it| if is_mounts { json!(without_archives(it)) } else { it.clone() });
    if from == to {
        return Vec::new();
    }
    diff_lines(&from, &to).iter().map(|line| format!("{field}: {line}")).collect()
}

/// Returns the mounts in a JSON array, without the names of their project archives.
pub(crate) fn without_archives(mounts: &Value) -> Vec<Mount> {
    let mut mounts = Vec::<Mount>::deserialize(mounts).unwrap_or_default();
    for mount in &mut mounts {
        if ProjectArchive::parse(&mount.source).is_some() {
            mount.source.clear();
        }
        if let Some(options) = &mut mount.volume_options {
            options.labels.remove(label::PROJECT_SOURCE.name);
            options.labels.remove(label::IMAGE_SOURCE.name);
        }
    }
    mounts
}

/// Describes the difference between two values; for lists, the removed and the added items.
fn diff_lines(from: &Value, to: &Value) -> Vec<String> {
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
