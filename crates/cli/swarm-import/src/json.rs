//! The labels that an import adds to objects.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Volume;
use crate::view::View;

/// What a plan needs of the record that a switch leaves on a service in Swarm.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct SwitchRecord {
    pub running: u64,
    pub volumes: Vec<Volume>,
}

pub(crate) fn switch_record(service: &Value) -> Option<SwitchRecord> {
    import_state(service.object_view().spec().json())
}

/// Returns the id in Swarm of an imported object.
pub(crate) fn import_id(spec: &Value) -> Option<&str> {
    spec.spec_view().labels()[label::IMPORT_ID.name].as_str()
}

/// Returns what an earlier command has recorded in the labels of an object.
pub(crate) fn import_state<T: DeserializeOwned>(spec: &Value) -> Option<T> {
    let recorded = spec.spec_view().labels()[label::IMPORT_STATE.name].as_str().unwrap_or_default();
    serde_json::from_slice(recorded.as_bytes()).ok()
}
