//! The portable part of a container's configuration.

use std::collections::BTreeMap;

use crate::{EmptyObject, Healthcheck, Labels};
use serde::{Deserialize, Serialize};

use crate::container::omitempty::{empty, null_if_empty, words};

/// The portable part of a container's configuration, independent of the host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Config {
    pub hostname: String,
    pub domainname: String,
    /// The user name or ID, optionally with a group: `user:group`.
    pub user: String,
    /// Whether the client that creates the container attaches to standard input.
    pub attach_stdin: bool,
    pub attach_stdout: bool,
    pub attach_stderr: bool,
    /// The ports on which the container listens, such as `80/tcp`.
    #[serde(skip_serializing_if = "empty")]
    pub exposed_ports: BTreeMap<String, EmptyObject>,
    pub tty: bool,
    /// Whether standard input stays open while no client is attached.
    pub open_stdin: bool,
    /// Whether standard input is closed when the first attached client disconnects.
    pub stdin_once: bool,
    /// `KEY=value` pairs; `KEY` alone removes a variable of the image.
    #[serde(serialize_with = "null_if_empty")]
    pub env: Vec<String>,
    /// The command; `None` selects the image's.
    #[serde(deserialize_with = "words")]
    pub cmd: Option<Vec<String>>,
    /// The health check; `None` selects the image's.
    #[serde(skip_serializing_if = "empty")]
    pub healthcheck: Option<Healthcheck>,
    /// Whether the command is already escaped for Windows.
    #[serde(skip_serializing_if = "empty")]
    pub args_escaped: bool,
    /// The image reference as given by the user.
    pub image: String,
    /// The paths at which anonymous volumes are mounted.
    pub volumes: BTreeMap<String, EmptyObject>,
    pub working_dir: String,
    /// The entrypoint; `None` selects the image's.
    #[serde(deserialize_with = "words")]
    pub entrypoint: Option<Vec<String>>,
    #[serde(skip_serializing_if = "empty")]
    pub network_disabled: bool,
    /// The MAC address, deprecated in favor of
    /// [`EndpointSettings::mac_address`](crate::container::EndpointSettings::mac_address).
    #[serde(skip_serializing_if = "empty")]
    pub mac_address: String,
    /// `ONBUILD` instructions of the image.
    #[serde(serialize_with = "null_if_empty")]
    pub on_build: Vec<String>,
    pub labels: Labels,
    #[serde(skip_serializing_if = "empty")]
    pub stop_signal: String,
    /// The seconds between the stop signal and `SIGKILL`; negative values wait forever.
    #[serde(skip_serializing_if = "empty")]
    pub stop_timeout: Option<i64>,
    /// The shell for the shell form of `CMD`, `ENTRYPOINT` and `HEALTHCHECK`.
    #[serde(skip_serializing_if = "empty")]
    pub shell: Vec<String>,
}
