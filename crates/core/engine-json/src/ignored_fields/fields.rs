//! The search for fields without effect: a body is compared with the rules, and with its decoded form.

use std::borrow::Cow;

use crate::ApiVersion;
use serde_json::Value;

use crate::ignored_fields::rules::{Handling, RequestBody, Rule};

/// The maximum number of warnings of one kind. Clients limit the size of headers.
pub const WARNINGS_MAX: usize = 20;
/// The length to which names are shortened in warnings.
const NAME_CHARS_MAX: usize = 64;

/// A field without effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredField {
    /// The names from the root of the body to the field, such as `HostConfig.Mounts.0.Consistency`.
    pub path: String,
    pub handling: Handling,
    pub reason: &'static str,
}

/// Returns the fields of `sent` that are set and have no effect. `body` is its decoded form.
pub fn find<T: RequestBody>(body: &T, sent: &Value, version: ApiVersion) -> Vec<IgnoredField> {
    let decoded = body.to_json();
    let mut comparison =
        Comparison { rules: T::RULES, missing: "the field is unknown", path: Vec::new(), found: Vec::new() };
    comparison.compare(sent, &decoded);
    if let Some(older) = body.for_version(version) {
        comparison.rules = &[];
        comparison.missing = "the field needs a later API version than the one requested";
        comparison.compare(&decoded, &older.to_json());
    }
    comparison.found
}

/// Returns a name of the client's choice as it is shown in a warning.
pub fn shorten(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).flat_map(char::escape_default).collect()
}

struct Comparison<'a> {
    rules: &'static [&'static [Rule]],
    /// The reason for fields that are lost.
    missing: &'static str,
    path: Vec<Cow<'a, str>>,
    found: Vec<IgnoredField>,
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, sent: &'a Value, kept: &Value) {
        match sent {
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.compare_child(Cow::Borrowed(name.as_str()), value, field(kept, name));
                }
            }
            Value::Array(items) => {
                // Plain items belong to their list.
                for (index, item) in items.iter().enumerate().filter(|(_, item)| item.is_object()) {
                    self.compare_child(Cow::Owned(index.to_string()), item, kept.get(index));
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn compare_child(&mut self, name: Cow<'a, str>, sent: &'a Value, kept: Option<&Value>) {
        if is_zero(sent) {
            return;
        }
        self.path.push(name);
        let mut rules = self.rules.iter().copied().flatten();
        match (rules.find(|rule| ends_with(&self.path, rule.field)), kept) {
            (Some(rule), _) => self.add(rule.handling, rule.reason),
            (None, Some(kept)) if sent.is_object() || !is_zero(kept) => self.compare(sent, kept),
            (None, Some(_) | None) => self.add(Handling::Warn, self.missing),
        }
        self.path.pop();
    }

    fn add(&mut self, handling: Handling, reason: &'static str) {
        // A refusal must not be lost among warnings.
        let count = self.found.iter().filter(|field| field.handling == handling).count();
        if count < WARNINGS_MAX {
            let path = self.path.iter().map(|name| shorten(name)).collect::<Vec<_>>().join(".");
            self.found.push(IgnoredField { path, handling, reason });
        }
    }
}

/// Returns a field of an object. Names match in any case, as in decoding.
fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let object = object.as_object()?;
    let in_any_case =
        || object.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    object.get(name).or_else(in_any_case)
}

/// Returns `true` for values that clients in Go send for what is not set.
fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.iter().all(is_zero),
        Value::Object(fields) => fields.values().all(is_zero),
    }
}

/// Returns `true` if a path matches the pattern of a [`Rule`].
fn ends_with(path: &[Cow<'_, str>], pattern: &str) -> bool {
    let mut names = path.iter().rev();
    pattern.rsplit('.').all(|expected| match (expected, names.next()) {
        ("$", name) => name.is_none(),
        (_, None) => false,
        (_, Some(name)) => expected == "*" || expected.eq_ignore_ascii_case(name),
    })
}

#[cfg(test)]
mod tests {
    use crate::ServiceSpec;
    use crate::container::CreateBody;
    use serde_json::json;

    use super::*;

    fn check<T: RequestBody>(sent: &Value, version: ApiVersion) -> Vec<String> {
        let body: T = crate::decode(sent.to_string().as_bytes()).unwrap();
        find(&body, sent, version).iter().map(|it| format!("{:?} {}", it.handling, it.path)).collect()
    }

    #[test]
    fn fields_are_reported_only_if_they_are_set_and_without_effect() {
        for (sent, expected) in [
            (json!({"image": "a", "CMD": "b", "hostconfig": {"memory": 1}}), &[][..]),
            (json!({"Foo": 0, "Bar": {"A": [0, ""], "B": null}, "HostConfig": {"CpuCount": 0}}), &[]),
            (json!({"Labels": {"CpuCount": "1", "ArgsEscaped": "1", "a": "1", "A": "2"}}), &[]),
            (json!({"Foo": {"A": 1}, "HostConfig": {"Memroy": 1}}), &["Warn Foo", "Warn HostConfig.Memroy"]),
            (json!({"HostConfig": {"cpucount": 2}}), &["Warn HostConfig.cpucount"]),
            (
                json!({"HostConfig": {"Mounts": [{"Type": "tmpfs"}, {"Consistency": "cached", "Size": 1}]}}),
                &["Warn HostConfig.Mounts.1.Consistency", "Warn HostConfig.Mounts.1.Size"],
            ),
            (json!({"HostConfig": {"Capabilities": ["CHOWN"]}}), &["Refuse HostConfig.Capabilities"]),
            (json!({"ArgsEscaped": true}), &["HeaderOnly ArgsEscaped"]),
            (json!({"a\r\nb": 1}), &["Warn a\\r\\nb"]),
        ] {
            assert_eq!(check::<CreateBody>(&sent, ApiVersion::CURRENT), expected, "{sent}");
        }
    }

    #[test]
    fn fields_of_later_versions_are_reported() {
        let container = json!({"Image": "a", "CapabilityDrop": ["ALL"], "Sysctls": {"a": "1"}});
        let sent = json!({"TaskTemplate": {"ContainerSpec": container}, "Networks": [{"Target": "a"}]});

        assert_eq!(check::<ServiceSpec>(&sent, ApiVersion::CURRENT), [""; 0]);
        assert_eq!(
            check::<ServiceSpec>(&sent, ApiVersion::new(1, 40)),
            ["Warn TaskTemplate.ContainerSpec.CapabilityDrop"]
        );
    }

    #[test]
    fn warnings_are_limited_and_hide_no_refusal() {
        let mut sent: Value = (0..10_000).map(|number| (format!("A{number:0100}"), 1)).collect();
        sent["HostConfig"] = json!({"Capabilities": ["CHOWN"]});

        let found = check::<CreateBody>(&sent, ApiVersion::CURRENT);

        assert_eq!(found.len(), WARNINGS_MAX + 1);
        assert_eq!(found[0].len(), "Warn ".len() + NAME_CHARS_MAX);
        assert_eq!(found[WARNINGS_MAX], "Refuse HostConfig.Capabilities");
    }
}
