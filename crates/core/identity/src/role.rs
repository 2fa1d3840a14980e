//! The role of a node in its certificate.

use std::str::FromStr;

/// The role of a node, which its certificate grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, derive_more::Display)]
#[display("{}", self.as_str())]
pub enum Role {
    Worker,
    /// Runs tasks and takes part in consensus.
    Manager,
}

impl Role {
    /// Returns the organizational unit (OU) for the role in a certificate, as in Swarm.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Worker => "swarm-worker",
            Self::Manager => "swarm-manager",
        }
    }

    /// Returns the role for an organizational unit.
    pub fn from_unit(unit: &str) -> Option<Self> {
        [Self::Worker, Self::Manager].into_iter().find(|role| role.unit() == unit)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Worker => "worker",
            Self::Manager => "manager",
        }
    }
}

/// An error returned when parsing a [`Role`].
#[derive(Debug, thiserror::Error)]
#[error("unknown role {0:?}: it is worker or manager")]
pub struct UnknownRole(pub String);

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        match text {
            "worker" => Ok(Self::Worker),
            "manager" => Ok(Self::Manager),
            other => Err(UnknownRole(other.to_owned())),
        }
    }
}
