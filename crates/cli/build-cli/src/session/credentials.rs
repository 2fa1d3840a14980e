//! Secrets, and the credentials of registries.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use buildkit_wire::BytesMessage;
use buildkit_wire::files::{CredentialsRequest, CredentialsResponse, auth_server::Auth};
use buildkit_wire::secrets::{GetSecretRequest, secrets_server::Secrets};
use tonic::{Request, Response, Status};

use crate::values::SECRET_BYTES_MAX;

pub(super) struct SecretValues(BTreeMap<String, Vec<u8>>);

impl SecretValues {
    pub(super) fn new(secrets: &BTreeMap<String, Vec<u8>>) -> Result<Self> {
        if let Some((id, _)) = secrets.iter().find(|(_, value)| value.len() > SECRET_BYTES_MAX) {
            bail!(
                "secret {id} is larger than {} KiB: mount large files from a build context",
                SECRET_BYTES_MAX >> 10
            );
        }
        Ok(Self(secrets.clone()))
    }
}

#[tonic::async_trait]
impl Secrets for SecretValues {
    async fn get_secret(&self, request: Request<GetSecretRequest>) -> Result<Response<BytesMessage>, Status> {
        let value = self.0.get(&request.get_ref().id).ok_or_else(|| Status::not_found("no such secret"))?;
        Ok(Response::new(BytesMessage { data: value.clone().into() }))
    }
}

/// The credentials that `login` has stored.
pub(super) struct Registries;

#[tonic::async_trait]
impl Auth for Registries {
    async fn credentials(
        &self,
        request: Request<CredentialsRequest>,
    ) -> Result<Response<CredentialsResponse>, Status> {
        // A credential helper may wait for the user.
        let lookup =
            tokio::task::spawn_blocking(move || client::credentials::for_registry(&request.get_ref().host));
        let auth = lookup.await.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(match auth.identitytoken.is_empty() {
            true => CredentialsResponse { username: auth.username, secret: auth.password },
            false => CredentialsResponse { username: String::new(), secret: auth.identitytoken },
        }))
    }
}
