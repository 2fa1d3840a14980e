//! Conversion of fields of the Engine API to compose keys, by tables.

use crate::NAMESPACE_LABEL;
use crate::syntax::location::Location;
use crate::syntax::yaml::{self, Node};
use serde_json::Value;

use engine_json::equivalence::{IMPORT_LABELS, is_empty, is_image_label};

/// The JSON pointer of a field, the path of its compose key, and the conversion of its value.
pub(crate) type Field = (&'static str, &'static str, fn(&Value) -> Value);

/// Returns the keys for the fields that an object has.
pub(crate) fn convert(object: &Value, fields: &[Field]) -> Value {
    let mut keys = Value::Null;
    for (pointer, path, convert) in fields {
        set(&mut keys, path, object.pointer(pointer).map(convert).unwrap_or_default());
    }
    keys
}

pub(crate) fn convert_each(list: &Value, fields: &[Field]) -> Value {
    items(list).iter().map(|item| convert(item, fields)).collect()
}

/// Sets the key at a path with dots, unless the value is empty.
pub(crate) fn set(keys: &mut Value, path: &str, value: Value) {
    if !is_empty(&value) {
        *path.split('.').fold(keys, |parent, key| &mut parent[key]) = value;
    }
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn copy(value: &Value) -> Value {
    value.clone()
}

/// Returns a value, or null if it is the default of its key.
pub(crate) fn unless(value: &Value, default: impl Into<Value>) -> Value {
    if *value == default.into() { Value::Null } else { value.clone() }
}

pub(crate) fn duration(nanoseconds: &Value) -> Value {
    nanoseconds.as_i64().map(format::duration::go_duration).into()
}

/// Returns a size in the largest unit that divides it.
pub(crate) fn size(bytes: &Value) -> Value {
    let bytes = bytes.as_i64().unwrap_or_default();
    let unit =
        [(30, "G"), (20, "M"), (10, "K")].into_iter().find(|(bits, _)| bytes.trailing_zeros() >= *bits);
    let (bits, unit) = unit.unwrap_or((0, ""));
    format!("{}{unit}", bytes >> bits).into()
}

/// Returns labels without those that a deployment sets or keeps.
pub(crate) fn labels(labels: &Value) -> Value {
    let mut labels = labels.as_object().cloned().unwrap_or_default();
    labels.retain(|name, _| {
        !is_image_label(name)
            && !label::is_removed(name)
            && !IMPORT_LABELS.iter().any(|label| label.name == name)
            && ![NAMESPACE_LABEL, label::VERSION_OF.name, label::SCHEDULE_SOURCE.name]
                .contains(&name.as_str())
    });
    labels.into()
}

/// Converts keys to YAML, with file modes in octal.
pub(crate) fn to_node(value: &Value, at: &Location) -> Node {
    match value {
        Value::Null => Node::new(yaml::Value::Null, at),
        Value::Bool(_) | Value::Number(_) => Node::unquoted(value, at),
        Value::String(text) => Node::text(text, at),
        Value::Array(items) => {
            Node::new(yaml::Value::List(items.iter().map(|item| to_node(item, at)).collect()), at)
        }
        Value::Object(fields) => {
            let mut node = Node::map([], at);
            for (key, value) in fields {
                match value.as_u64().filter(|_| key == "mode") {
                    Some(mode) => node.set(key, Node::unquoted(format!("0{mode:o}"), at)),
                    None => node.set(key, to_node(value, at)),
                }
            }
            node
        }
    }
}
