//! Fields that later versions of the API omit from responses.

use std::fmt;

use crate::backend::ApiError;
use axum::response::{IntoResponse, Response};
use engine_json::ApiVersion;
use serde::de::{MapAccess, Visitor};
use serde::{Deserializer, Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

use crate::api_http::respond;

/// A rule for the fields of an object.
pub enum Omit {
    Always(&'static [&'static str]),
    IfEmpty(&'static [&'static str]),
    /// The rules for the object in a field.
    Within(&'static str, &'static [Omit]),
}

/// What API 1.52 omits from the details of a container.
pub const CONTAINER: &[Omit] = &[
    Omit::Within("Config", &[Omit::Always(&["MacAddress"]), Omit::IfEmpty(&["OnBuild"])]),
    Omit::Within(
        "NetworkSettings",
        &[Omit::Always(&[
            "Bridge",
            "EndpointID",
            "Gateway",
            "GlobalIPv6Address",
            "GlobalIPv6PrefixLen",
            "HairpinMode",
            "IPAddress",
            "IPPrefixLen",
            "IPv6Gateway",
            "LinkLocalIPv6Address",
            "LinkLocalIPv6PrefixLen",
            "MacAddress",
            "SecondaryIPAddresses",
            "SecondaryIPv6Addresses",
        ])],
    ),
];

/// What API 1.52 omits from the details of an image.
pub const IMAGE: &[Omit] = &[
    Omit::IfEmpty(&["Author", "Comment", "DockerVersion", "Parent"]),
    Omit::Within("Config", &[Omit::IfEmpty(&["Cmd", "Entrypoint", "Env", "Labels", "WorkingDir"])]),
];

/// Responds with the details of an object, to which the rules apply since API 1.52.
pub fn respond_with_details(body: &impl Serialize, rules: &[Omit], version: ApiVersion) -> Response {
    if version < ApiVersion::new(1, 52) { respond::ok(body) } else { respond_without(body, rules) }
}

/// Responds with 200 and an object without some of its fields.
pub fn respond_without(body: &impl Serialize, rules: &[Omit]) -> Response {
    match to_raw_value(body).and_then(|object| apply(&object, rules)) {
        Ok(object) => respond::ok(&object),
        Err(error) => ApiError::internal(format!("encode the response: {error}")).into_response(),
    }
}

fn apply(object: &RawValue, rules: &[Omit]) -> serde_json::Result<Box<RawValue>> {
    let is_empty = |value: &RawValue| matches!(value.get(), "null" | "\"\"" | "[]" | "{}");
    let Fields(mut fields) =
        serde_json::Deserializer::from_str(object.get()).deserialize_map(Fields(Vec::new()))?;
    for rule in rules {
        match rule {
            Omit::Always(names) => fields.retain(|(name, _)| !names.contains(&name.as_str())),
            Omit::IfEmpty(names) => {
                fields.retain(|(name, value)| !(names.contains(&name.as_str()) && is_empty(value)))
            }
            Omit::Within(parent, rules) => {
                if let Some((_, value)) =
                    fields.iter_mut().find(|(name, value)| name == parent && !is_empty(value))
                {
                    *value = apply(value, rules)?;
                }
            }
        }
    }
    to_raw_value(&Fields(fields))
}

/// The fields of an object in their order, which `docker inspect` prints. A `serde_json::Value` would sort them.
struct Fields(Vec<(String, Box<RawValue>)>);

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_fields_keep_their_order() {
        for (image, expected) in [
            (
                r#"{"Id":"","Parent":"","Config":null,"Author":"a"}"#,
                r#"{"Id":"","Config":null,"Author":"a"}"#,
            ),
            (
                r#"{"Config":{"Env":[],"Labels":{"Cmd":""},"Cmd":null}}"#,
                r#"{"Config":{"Labels":{"Cmd":""}}}"#,
            ),
        ] {
            assert_eq!(apply(serde_json::from_str(image).unwrap(), IMAGE).unwrap().get(), expected);
        }
    }
}
