//! Users of the Engine API. These types are extensions to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A request to create a user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UserCreate {
    pub name: String,
    /// `view`, `deploy` or `admin`.
    pub role: String,
    /// The stacks that the user may change, as patterns with `*`; empty means all.
    pub stacks: Vec<String>,
    /// The validity of the certificate in seconds; 0 selects the default.
    pub validity_seconds: u64,
}

/// What a new user needs to connect, as PEM texts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UserCreated {
    pub name: String,
    pub certificate: String,
    pub key: String,
    /// The certificates with which the user verifies the managers.
    pub trust_root: String,
}

/// A user in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct User {
    pub name: String,
    pub role: String,
    pub stacks: Vec<String>,
    pub created_at: Time,
    pub expires_at: Time,
}

impl From<(&String, &model::User)> for User {
    fn from((name, user): (&String, &model::User)) -> Self {
        let model::User { role, stacks, certificate_digest: _, created_at, expires_at } = user;
        Self {
            name: name.clone(),
            role: role.as_str().to_owned(),
            stacks: stacks.clone(),
            created_at: (*created_at).into(),
            expires_at: (*expires_at).into(),
        }
    }
}
