//! The `X-Registry-Auth` header.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::decode;
use crate::omitempty::empty;

/// Credentials for a registry.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(default)]
#[debug("RegistryAuth {{ serveraddress: {serveraddress:?}, .. }}")]
pub struct RegistryAuth {
    pub username: String,
    pub password: String,
    /// The address of the registry.
    pub serveraddress: String,
    /// A refresh token in place of a password.
    pub identitytoken: String,
    /// A bearer token in place of both.
    pub registrytoken: String,
}

/// The response to valid credentials.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("LoginResponse {{ status: {status:?}, .. }}")]
pub struct LoginResponse {
    /// A token to store in place of the password; usually empty.
    pub identity_token: String,
    /// A message for the user.
    pub status: String,
}

/// The error for an invalid header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid credentials in the header of the request: {0}")]
pub struct InvalidAuth(String);

const OPTIONAL_PADDING: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);

impl RegistryAuth {
    /// Decodes the header; an empty one means no credentials.
    pub fn from_header(header: &str) -> Result<Self, InvalidAuth> {
        from_header(header)
    }

    /// Decodes the header of builds, which has the credentials of several registries by their address.
    pub fn by_registry(header: &str) -> Result<BTreeMap<String, Self>, InvalidAuth> {
        from_header(header)
    }

    /// Encodes the header.
    pub fn to_header(&self) -> String {
        to_header(self)
    }

    /// Encodes the header of builds.
    pub fn to_header_by_registry(registries: &BTreeMap<String, Self>) -> String {
        if registries.is_empty() { String::new() } else { to_header(registries) }
    }

    /// Returns `true` if there are no credentials.
    pub fn is_anonymous(&self) -> bool {
        empty(self)
    }
}

fn to_header(credentials: &impl Serialize) -> String {
    let json = serde_json::to_vec(credentials).expect("strings are always JSON");
    GeneralPurpose::new(&alphabet::URL_SAFE, OPTIONAL_PADDING).encode(json)
}

fn from_header<T: Default + DeserializeOwned>(header: &str) -> Result<T, InvalidAuth> {
    if header.is_empty() {
        return Ok(T::default());
    }
    let standard = header.replace('-', "+").replace('_', "/");
    let json = GeneralPurpose::new(&alphabet::STANDARD, OPTIONAL_PADDING)
        .decode(standard)
        .map_err(|error| InvalidAuth(error.to_string()))?;
    decode(&json).map_err(|error| InvalidAuth(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_round_trip_and_secrets_stay_out_of_logs() {
        let auth = RegistryAuth { username: "u?>".into(), password: "p~~".into(), ..RegistryAuth::default() };

        assert_eq!(RegistryAuth::from_header(&auth.to_header()), Ok(auth.clone()));
        assert!(!format!("{auth:?}").contains("p~~"));
        assert!(RegistryAuth::from_header("e30=").unwrap().is_anonymous());
        assert!(RegistryAuth::from_header("").unwrap().is_anonymous());
        assert!(RegistryAuth::from_header("!").is_err());
    }
}
