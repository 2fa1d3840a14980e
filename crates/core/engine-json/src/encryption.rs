//! Encryption of the data path, an extension to Docker's API.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::{TunnelImplementation, TunnelStatus};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;

/// The state of encryption, and what it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DataPathEncryption {
    pub state: EncryptionState,
    /// Absent before the first step and after the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<EncryptionPhase>,
    /// The UDP port of tunnels.
    pub port: u16,
    pub key_rotation_in_progress: bool,
    /// The names of the nodes for which the current step waits.
    pub pending_nodes: Vec<String>,
    /// The names of the nodes that are down, and may still send clear text after the last step or lack the current keys.
    pub down_nodes: Vec<String>,
    pub errors: Vec<String>,
}

/// The state of a cluster that has tunnels, or is to have them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum EncryptionState {
    #[default]
    Enabling,
    Enabled,
    Disabling,
}

impl EncryptionState {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A [`model::EncryptionPhase`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EncryptionPhase {
    Prepared,
    Probing,
    Sending,
    Enforced,
}

impl From<model::EncryptionPhase> for EncryptionPhase {
    fn from(phase: model::EncryptionPhase) -> Self {
        match phase {
            model::EncryptionPhase::Prepared => Self::Prepared,
            model::EncryptionPhase::Probing => Self::Probing,
            model::EncryptionPhase::Sending => Self::Sending,
            model::EncryptionPhase::Enforced => Self::Enforced,
        }
    }
}

/// The WireGuard tunnel of a node.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeTunnel {
    /// `kernel` or `userspace`.
    pub implementation: String,
    /// The key in use, in base64.
    pub public_key: String,
    pub error: String,
}

impl From<&TunnelStatus> for NodeTunnel {
    fn from(status: &TunnelStatus) -> Self {
        let TunnelStatus { epoch: _, keys, implementation, unreachable: _, error } = status;
        let implementation = match implementation {
            Some(TunnelImplementation::Kernel) => "kernel",
            Some(TunnelImplementation::UserSpace) => "userspace",
            None => "",
        };
        Self {
            implementation: implementation.into(),
            public_key: keys.values().next().map(|key| STANDARD.encode(key.0)).unwrap_or_default(),
            error: error.clone(),
        }
    }
}
