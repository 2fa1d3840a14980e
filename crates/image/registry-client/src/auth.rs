//! Credentials for a registry.

/// Credentials for one registry (Docker's `AuthConfig`). Each field may be empty.
#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug)]
#[debug("Auth {{ username: {username:?}, .. }}")]
pub struct Auth {
    /// Empty if a token is used instead.
    pub username: String,
    /// The password or a personal access token.
    pub password: String,
    /// An OAuth2 refresh token, which is exchanged for an access token per repository.
    pub identity_token: String,
    /// A bearer token that is sent as it is.
    pub registry_token: String,
}

impl Auth {
    /// Returns `true` if there are no credentials, so that requests are anonymous.
    pub fn is_anonymous(&self) -> bool {
        self.username.is_empty() && self.identity_token.is_empty() && self.registry_token.is_empty()
    }
}
