//! The OCI image configuration: platform, container defaults, layers and history.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use crate::Digest;
use crate::manifest::null_is_default;
use crate::platform::Platform;

/// The configuration document of an image; its digest is the image's id.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct ConfigFile {
    #[serde(default, deserialize_with = "null_is_default")]
    pub comment: String,
    /// The version of Docker that built the image, if recorded.
    #[serde(default, deserialize_with = "null_is_default")]
    pub docker_version: String,
    /// The required version of the operating system; only Windows images have one.
    #[serde(rename = "os.version", default, deserialize_with = "null_is_default")]
    pub os_version: String,
    /// Time of the build in RFC 3339.
    #[serde(default, deserialize_with = "null_is_default")]
    pub created: String,
    #[serde(default, deserialize_with = "null_is_default")]
    pub author: String,
    #[serde(default, deserialize_with = "null_is_default")]
    pub architecture: String,
    #[serde(default, deserialize_with = "null_is_default")]
    pub os: String,
    /// The variant of the architecture, such as `v8`.
    #[serde(default, deserialize_with = "null_is_default")]
    pub variant: String,
    #[serde(default, deserialize_with = "null_is_default")]
    pub config: ImageConfig,
    pub rootfs: RootFs,
    /// Ordered from the lowest layer to the topmost.
    #[serde(default, deserialize_with = "null_is_default")]
    pub history: Vec<HistoryEntry>,
}

impl ConfigFile {
    pub fn platform(&self) -> Platform {
        Platform {
            os: self.os.clone(),
            architecture: self.architecture.clone(),
            variant: Some(self.variant.clone()).filter(|text| !text.is_empty()),
        }
    }
}

/// The layers of an image.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct RootFs {
    /// Digests of the uncompressed layers, from the lowest to the topmost.
    #[serde(default, deserialize_with = "null_is_default")]
    pub diff_ids: Vec<Digest>,
}

/// The defaults for containers of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageConfig {
    /// `user[:group]`, as names or numeric ids.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// Exposed ports, such as `8080/tcp`.
    #[serde(deserialize_with = "keys", serialize_with = "as_keys", skip_serializing_if = "Vec::is_empty")]
    pub exposed_ports: Vec<String>,
    /// Environment variables, `NAME=value`.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
    /// `None` if the image does not define an entrypoint, as opposed to an empty one.
    #[serde(deserialize_with = "words", skip_serializing_if = "Option::is_none")]
    pub entrypoint: Option<Vec<String>>,
    /// `None` if the image does not define a command, as opposed to an empty one.
    #[serde(deserialize_with = "words", skip_serializing_if = "Option::is_none")]
    pub cmd: Option<Vec<String>>,
    /// Paths at which containers get an anonymous volume.
    #[serde(deserialize_with = "keys", serialize_with = "as_keys", skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub working_dir: String,
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub stop_signal: String,
    /// The shell that runs commands in shell form.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub shell: Vec<String>,
    /// `ONBUILD` instructions, which run in builds that use this image as their base.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub on_build: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthcheck: Option<Healthcheck>,
}

/// A health check. All durations are in nanoseconds; 0 means the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Healthcheck {
    /// `NONE`, `CMD …` or `CMD-SHELL …`.
    #[serde(deserialize_with = "null_is_default")]
    pub test: Vec<String>,
    pub interval: i64,
    pub timeout: i64,
    /// The time in which failures are not counted.
    pub start_period: i64,
    /// The interval during the start period.
    pub start_interval: i64,
    /// The number of consecutive failures after which the container is unhealthy.
    pub retries: i64,
}

/// The origin of one layer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct HistoryEntry {
    /// Time in RFC 3339.
    #[serde(deserialize_with = "null_is_default")]
    pub created: String,
    /// The command that created the layer.
    #[serde(deserialize_with = "null_is_default")]
    pub created_by: String,
    #[serde(deserialize_with = "null_is_default")]
    pub author: String,
    #[serde(deserialize_with = "null_is_default")]
    pub comment: String,
    /// Whether the instruction changed only the configuration, and has no layer.
    pub empty_layer: bool,
}

/// Deserializes a command. Old builders write one that is a single word as a string.
fn words<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Words {
        Many(Vec<String>),
        One(String),
    }
    Ok(Option::<Words>::deserialize(deserializer)?.map(|words| match words {
        Words::Many(words) => words,
        Words::One(word) => vec![word],
    }))
}

fn keys<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let map: BTreeMap<String, serde::de::IgnoredAny> = null_is_default(deserializer)?;
    Ok(map.into_keys().collect())
}

fn as_keys<S: serde::Serializer>(keys: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    let empty: BTreeMap<String, String> = BTreeMap::new();
    serializer.collect_map(keys.iter().map(|key| (key, &empty)))
}

#[cfg(test)]
mod tests {
    use crate::manifest::parse_json;

    use super::*;

    #[test]
    fn nulls_of_real_configurations_are_empty() {
        let text = r#"{"architecture":"amd64","os":"linux","history":null,
            "config":{"User":null,"Env":null,"Cmd":["sh"],"OnBuild":null,"ExposedPorts":{"80/tcp":{}},"Volumes":null,"Labels":null,
            "Healthcheck":{"Test":["CMD","true"],"Interval":1000000000}},
            "rootfs":{"type":"layers","diff_ids":null}}"#;

        let config: ConfigFile = parse_json("config", text.as_bytes()).unwrap();

        assert_eq!(config.config.exposed_ports, ["80/tcp"]);
        assert_eq!(config.config.cmd.unwrap(), ["sh"]);
        assert_eq!(config.config.healthcheck.unwrap().interval, 1_000_000_000);
        assert!(config.rootfs.diff_ids.is_empty());
    }

    fn check_command(written: &str, expected: Option<&[&str]>) {
        let config: ImageConfig = serde_json::from_str(&format!(r#"{{"Cmd":{written}}}"#)).unwrap();

        assert_eq!(
            config.cmd.as_deref(),
            expected.map(|words| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>()).as_deref(),
            "{written}"
        );
    }

    #[test]
    fn missing_and_empty_commands_differ() {
        check_command("null", None);
        check_command("[]", Some(&[]));
        check_command(r#"["sh","-c"]"#, Some(&["sh", "-c"]));
        check_command(r#""sh""#, Some(&["sh"]));
    }
}
