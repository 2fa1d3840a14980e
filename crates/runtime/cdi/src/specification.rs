//! The format of a CDI specification.

use std::path::PathBuf;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use yaml_json::Dialect;

/// The only stage at which hooks run.
const CREATE_CONTAINER: &str = "createContainer";

/// The devices of one vendor and class.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Specification {
    /// `VENDOR/CLASS`.
    pub kind: String,
    pub devices: Vec<Device>,
    /// The edits for any of the devices.
    #[serde(default)]
    pub container_edits: ContainerEdits,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Device {
    pub name: String,
    #[serde(default)]
    pub container_edits: ContainerEdits,
}

/// The changes to a container that uses a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerEdits {
    /// `NAME=value` pairs.
    pub env: Vec<String>,
    pub device_nodes: Vec<DeviceNode>,
    pub mounts: Vec<Mount>,
    pub hooks: Vec<Hook>,
    #[serde(deserialize_with = "numbers")]
    pub additional_gids: Vec<u32>,
    /// Edits that are not supported, such as `intelRdt` and `netDevices`.
    #[serde(flatten)]
    others: serde_json::Map<String, Value>,
}

/// A device node in the container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeviceNode {
    pub path: PathBuf,
    /// The node that provides the missing properties; `None` means the same path.
    pub host_path: Option<PathBuf>,
    /// `b` for block devices, `c` or `u` for character devices.
    #[serde(default, rename = "type")]
    pub kind: String,
    #[serde(default, deserialize_with = "number")]
    pub major: Option<u32>,
    #[serde(default, deserialize_with = "number")]
    pub minor: Option<u32>,
    #[serde(default, deserialize_with = "number")]
    pub file_mode: Option<u32>,
    /// A combination of `r`, `w` and `m`; empty means all.
    #[serde(default)]
    pub permissions: String,
    #[serde(default, deserialize_with = "number")]
    pub uid: Option<u32>,
    #[serde(default, deserialize_with = "number")]
    pub gid: Option<u32>,
}

/// A mount in the container.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mount {
    pub host_path: PathBuf,
    pub container_path: PathBuf,
    /// The type of file system; empty for a bind mount.
    #[serde(default, rename = "type")]
    pub kind: String,
    /// Options of `mount(8)`.
    #[serde(default)]
    pub options: Vec<String>,
}

/// A program of the host that runs while the container is created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hook {
    /// The stage in the life cycle of the OCI runtime specification.
    pub hook_name: String,
    pub path: PathBuf,
    /// The arguments, starting with the name of the program.
    #[serde(default)]
    pub args: Vec<String>,
    #[serde(default)]
    pub env: Vec<String>,
    #[serde(default, rename = "timeout", deserialize_with = "number")]
    pub timeout_seconds: Option<u32>,
}

/// The reason why the file of a specification cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SpecificationError {
    #[error(transparent)]
    Read(std::io::Error),
    #[error(transparent)]
    Syntax(#[from] yaml_json::Error),
    #[error(transparent)]
    Schema(#[from] serde_json::Error),
    #[error("the kind {0:?} is not VENDOR/CLASS")]
    Kind(String),
    #[error("{0} is not a number")]
    Number(String),
}

impl Specification {
    /// Parses JSON or YAML.
    pub(crate) fn parse(text: &str) -> Result<Specification, SpecificationError> {
        let value = serde_json::from_str(text).or_else(|_| yaml_json::parse(text, Dialect::Untyped))?;
        let specification = Specification::deserialize::<Value>(without_nulls(value))?;
        match specification.kind.split_once('/') {
            Some((vendor, class)) if !vendor.is_empty() && !class.is_empty() => Ok(specification),
            Some(_) | None => Err(SpecificationError::Kind(specification.kind)),
        }
    }
}

impl ContainerEdits {
    /// Returns the name of an edit that is not supported, if there is one.
    pub(crate) fn unsupported(&self) -> Option<String> {
        let hook = self.hooks.iter().find(|hook| hook.hook_name != CREATE_CONTAINER);
        self.others.keys().next().cloned().or(hook.map(|hook| format!("a {} hook", hook.hook_name)))
    }

    /// Adds the edits that are not included yet.
    pub(crate) fn merge(&mut self, other: &ContainerEdits) {
        fn add<T: Clone + PartialEq>(items: &mut Vec<T>, added: &[T]) {
            for item in added {
                if !items.contains(item) {
                    items.push(item.clone());
                }
            }
        }
        let ContainerEdits { env, device_nodes, mounts, hooks, additional_gids, others } = other;
        add(&mut self.env, env);
        add(&mut self.device_nodes, device_nodes);
        add(&mut self.mounts, mounts);
        add(&mut self.hooks, hooks);
        add(&mut self.additional_gids, additional_gids);
        self.others.extend(others.clone());
    }
}

/// Removes the fields without a value, which Go writes for empty lists.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key, without_nulls(value)))
            .collect(),
        scalar => scalar,
    }
}

fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    Option::<Value>::deserialize(deserializer)?.map(parse_number).transpose().map_err(D::Error::custom)
}

fn numbers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u32>, D::Error> {
    let values = Vec::<Value>::deserialize(deserializer)?;
    values.into_iter().map(parse_number).collect::<Result<_, _>>().map_err(D::Error::custom)
}

/// Parses a number of JSON, or a scalar of YAML, which is octal with a leading zero, as in `0666`.
fn parse_number(value: Value) -> Result<u32, SpecificationError> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let radix = if text.starts_with('0') { 8 } else { 10 };
    u32::from_str_radix(text.trim_start_matches("0o"), radix).map_err(|_| SpecificationError::Number(text))
}
