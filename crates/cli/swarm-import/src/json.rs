//! The labels that an import adds to objects.

use serde_json::Value;

use crate::view::View;

/// Returns the id in Swarm of an imported object.
pub(crate) fn import_id(spec: &Value) -> Option<&str> {
    spec.spec_view().labels()[label::IMPORT_ID.name].as_str()
}

/// Returns what an earlier command has recorded in the labels of an object.
pub(crate) fn import_state(spec: &Value) -> Value {
    let recorded = spec.spec_view().labels()[label::IMPORT_STATE.name].as_str().unwrap_or_default();
    serde_json::from_slice(recorded.as_bytes()).unwrap_or_default()
}
