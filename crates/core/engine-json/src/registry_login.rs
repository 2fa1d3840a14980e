//! The registry credentials of the cluster. These types are extensions to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A request to store credentials. Without a grant, it renews the logins that have this registry and user name.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("RegistryLoginRequest {{ stacks: {stacks:?}, .. }}")]
pub struct RegistryLoginRequest {
    pub username: String,
    pub password: String,
    /// The granted stacks, as patterns with `*`.
    pub stacks: Vec<String>,
    /// Grants the credentials to all services, including those outside of stacks.
    pub all_services: bool,
}

/// A login in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RegistryLogin {
    pub registry: String,
    /// The granted stacks, as a pattern with `*`; empty means all services.
    pub stack: String,
    pub username: String,
    pub updated_at: Time,
}

impl From<&model::RegistryLogin> for RegistryLogin {
    fn from(login: &model::RegistryLogin) -> Self {
        let model::RegistryLogin { registry, stack, username, auth: _, updated_at } = login;
        Self {
            registry: registry.clone(),
            stack: stack.clone().unwrap_or_default(),
            username: username.clone(),
            updated_at: (*updated_at).into(),
        }
    }
}
