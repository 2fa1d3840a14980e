//! Access to objects of the Engine API by JSON pointers. An absent field has its zero value, as in Go.

use serde_json::Value;

use crate::view::View;

pub(crate) const MOUNTS: &str = "/TaskTemplate/ContainerSpec/Mounts";
pub(crate) const CONSTRAINTS: &str = "/TaskTemplate/Placement/Constraints";
pub(crate) const NETWORKS: &str = "/TaskTemplate/Networks";
pub(crate) const PORTS: &str = "/EndpointSpec/Ports";

pub(crate) fn at<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    // `Value::pointer` allocates for each name.
    pointer.split('/').skip(1).fold(value, |value, name| &value[name])
}

pub(crate) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    at(value, pointer).as_str().unwrap_or_default()
}

pub(crate) fn number(value: &Value, pointer: &str) -> u64 {
    at(value, pointer).as_u64().unwrap_or_default()
}

pub(crate) fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    at(value, pointer).as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn list_mut<'a>(value: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
}

pub(crate) fn entries<'a>(
    value: &'a Value,
    pointer: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    at(value, pointer).as_object().into_iter().flatten()
}

pub(crate) fn remove(value: &mut Value, name: &str) -> Option<Value> {
    value.as_object_mut()?.remove(name)
}

/// Returns the id in Swarm of an imported object.
pub(crate) fn import_id(spec: &Value) -> Option<&str> {
    spec.spec_view().labels()[label::IMPORT_ID.name].as_str()
}

/// Returns what an earlier command has recorded in the labels of an object.
pub(crate) fn import_state(spec: &Value) -> Value {
    let recorded = spec.spec_view().labels()[label::IMPORT_STATE.name].as_str().unwrap_or_default();
    serde_json::from_slice(recorded.as_bytes()).unwrap_or_default()
}
