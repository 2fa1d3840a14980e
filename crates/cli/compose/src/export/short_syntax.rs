//! The short syntax of list items that have no further options.

use serde_json::Value;

use crate::export::field::text;
use crate::schema::EXTENSION_PREFIX;

/// Replaces the items in the keys of a service by their short syntax, where that says the same.
pub(crate) fn apply(keys: &mut Value) {
    shorten(keys, "ports", &["published", "target"], port);
    shorten(keys, "volumes", &["read_only", "source", "target", "type"], volume);
    shorten(keys, "secrets", &["source", "target"], file);
    shorten(keys, "configs", &["source", "target"], file);
    shorten(keys, &format!("{EXTENSION_PREFIX}routes"), &["url"], |it| Some(text(&it["url"]).to_owned()));
}

/// Converts the items of a list that have no keys other than `expressed`.
fn shorten(keys: &mut Value, list: &str, expressed: &[&str], convert: fn(&Value) -> Option<String>) {
    for item in keys.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
        let is_plain = item.as_object().is_some_and(|it| it.keys().all(|key| expressed.contains(&&**key)));
        if let Some(short) = convert(item).filter(|_| is_plain) {
            *item = short.into();
        }
    }
}

fn port(port: &Value) -> Option<String> {
    Some(format!("{}:{}", port.get("published")?, port.get("target")?))
}

fn volume(mount: &Value) -> Option<String> {
    let (source, target) = (mount["source"].as_str()?, text(&mount["target"]));
    let options = if mount["read_only"] == true { ":ro" } else { "" };
    let is_expressible = mount["type"] == "volume" && target.starts_with('/') && !target.contains(':');
    is_expressible.then(|| format!("{source}:{target}{options}"))
}

fn file(reference: &Value) -> Option<String> {
    (reference["source"] == reference["target"]).then(|| text(&reference["source"]).to_owned())
}
