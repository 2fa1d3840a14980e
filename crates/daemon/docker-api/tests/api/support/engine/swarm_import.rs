//! A host without dockerd.

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::{ProgressStream, SwarmImport};
use import_node::{InspectScope, Transfer};

use super::FakeEngine;

fn no_dockerd<T>() -> Result<T, ApiError> {
    Err(ApiError::not_found("this host has no dockerd"))
}

#[async_trait]
impl SwarmImport for FakeEngine {
    async fn inspect_dockerd(&self, _scope: InspectScope) -> Result<engine_json::import::Dockerd, ApiError> {
        no_dockerd()
    }

    async fn take_over_port(&self, _port: u16) -> Result<(), ApiError> {
        no_dockerd()
    }

    async fn start_transfer(&self, _transfer: Transfer) -> Result<ProgressStream, ApiError> {
        no_dockerd()
    }
}
