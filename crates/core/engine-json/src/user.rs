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
    /// The addresses to store for later bundles; empty changes nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
}

/// A request to replace the certificate of a user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UserRenew {
    /// Refuses all previous certificates at once, instead of after a day.
    pub revoke: bool,
    /// The validity of the certificate in seconds; 0 selects the default.
    pub validity_seconds: u64,
    /// The addresses to store for later bundles; empty changes nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
}

/// A request to change the stacks and grants of a user. A grant is `KIND=VALUE`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UserUpdate {
    pub add_stacks: Vec<String>,
    pub remove_stacks: Vec<String>,
    pub add_grants: Vec<String>,
    pub remove_grants: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restrict_reads: Option<bool>,
}

impl TryFrom<UserUpdate> for model::UserEdit {
    type Error = model::Invalid;

    fn try_from(update: UserUpdate) -> Result<Self, model::Invalid> {
        let UserUpdate { add_stacks, remove_stacks, add_grants, remove_grants, restrict_reads } = update;
        let parse = |texts: Vec<String>| {
            texts.iter().map(|text| text.parse::<model::Grant>()).collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            add_stacks,
            remove_stacks,
            add_grants: parse(add_grants)?,
            remove_grants: parse(remove_grants)?,
            restrict_reads,
        })
    }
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restrict_reads: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
    pub created_at: Time,
    pub expires_at: Time,
}

impl From<(&String, &model::User)> for User {
    fn from((name, user): (&String, &model::User)) -> Self {
        let model::User {
            role,
            stacks,
            grants,
            has_restricted_reads,
            addresses,
            certificate_digest: _,
            previous_certificates: _,
            created_at,
            expires_at,
        } = user;
        Self {
            name: name.clone(),
            role: role.as_str().to_owned(),
            stacks: stacks.clone(),
            grants: grants.iter().map(ToString::to_string).collect(),
            restrict_reads: *has_restricted_reads,
            addresses: addresses.clone(),
            created_at: (*created_at).into(),
            expires_at: (*expires_at).into(),
        }
    }
}
