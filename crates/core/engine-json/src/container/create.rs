//! The request and the response of container creation.

use serde::de::Deserializer;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::container::omitempty::deserialize_fields;
use crate::container::{Config, HostConfig, NetworkingConfig};

/// The request to create a container. In JSON, the fields of [`Config`] are on the same level as the other two.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateBody {
    #[serde(flatten)]
    pub config: Config,
    pub host_config: HostConfig,
    pub networking_config: NetworkingConfig,
}

/// The fields on the same level as those of [`Config`].
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct SiblingFields {
    host_config: HostConfig,
    networking_config: NetworkingConfig,
}

impl<'de> Deserialize<'de> for CreateBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let config = deserialize_fields(value.clone())?;
        let SiblingFields { host_config, networking_config } = deserialize_fields(value)?;
        Ok(Self { config, host_config, networking_config })
    }
}

/// The response to the creation of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainerCreated {
    pub id: String,
    pub warnings: Vec<String>,
}
/// The response to `POST /commit`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Committed {
    /// The ID of the image.
    pub id: String,
}
