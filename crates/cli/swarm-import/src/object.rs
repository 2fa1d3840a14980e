//! The objects to which services refer: networks, secrets and configs.

use serde_json::Value;

use crate::finding::{Finding, Findings};

/// A network, secret or config.
pub struct Object {
    pub kind: Kind,
    pub swarm_id: String,
    pub name: String,
    pub action: Action,
    /// The body of the request that creates or updates it.
    pub body: Value,
    /// The id of its counterpart in Drover; empty if it has none.
    pub id: String,
    /// The version of that counterpart.
    pub version: u64,
    pub(crate) findings: Findings,
}

/// The kind of an [`Object`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    Network,
    Secret,
    Config,
}

/// What `prepare` does with an [`Object`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Action {
    Keep,
    Create,
    /// Writes the labels of a secret or config. A manager refuses that if the content differs.
    Update,
    /// Removes the counterpart, which no service uses, and creates it again.
    Replace,
    /// Removes an imported, unused network that Swarm no longer has, since another one has its subnet now.
    Remove,
}

impl Object {
    pub fn is_refused(&self) -> bool {
        self.findings.is_refused()
    }

    pub fn findings(&self) -> &[Finding] {
        &self.findings.list
    }

    /// Returns `true` if other networks may need the subnet that this one has in Drover.
    pub fn releases_subnet(&self) -> bool {
        self.kind == Kind::Network
            && matches!(self.action, Action::Replace | Action::Remove)
            && !self.is_refused()
    }
}

impl Kind {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Action {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
