//! Serde helpers for Go's JSON conventions: `omitempty`, `null` for empty lists and maps, and embedded structs.

use crate::GoDeserializer;
use serde::de::{self, DeserializeOwned, Deserializer};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// Returns `true` if Go's `omitempty` leaves the value out.
pub(crate) fn empty<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Serializes an empty value as `null`, like Go's nil slices and maps.
pub(crate) fn null_if_empty<T: Default + PartialEq + Serialize, S: Serializer>(
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if empty(value) { serializer.serialize_none() } else { value.serialize(serializer) }
}

/// Deserializes a command: a list of strings, or a single string.
pub(crate) fn words<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::String(word) => Ok(Some(vec![word])),
        list => deserialize_fields(list).map(Some),
    }
}

/// Deserializes the fields that a type shares with an object, like an embedded struct in Go.
pub(crate) fn deserialize_fields<T: DeserializeOwned, E: de::Error>(value: Value) -> Result<T, E> {
    T::deserialize(GoDeserializer(value)).map_err(|error| E::custom(error.into_reason()))
}
