//! The request and the response of container updates.

use serde::de::Deserializer;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::container::omitempty::{deserialize_fields, null_if_empty};
use crate::container::{Resources, RestartPolicy};

/// The request to update a container. Fields that are 0, empty or `None` are left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UpdateBody {
    #[serde(flatten)]
    pub resources: Resources,
    pub restart_policy: RestartPolicy,
}

/// The field on the same level as those of [`Resources`].
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct SiblingFields {
    restart_policy: RestartPolicy,
}

impl<'de> Deserialize<'de> for UpdateBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let resources = deserialize_fields(value.clone())?;
        let SiblingFields { restart_policy } = deserialize_fields(value)?;
        Ok(Self { resources, restart_policy })
    }
}

/// The response to an update of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UpdateResponse {
    #[serde(serialize_with = "null_if_empty")]
    pub warnings: Vec<String>,
}
