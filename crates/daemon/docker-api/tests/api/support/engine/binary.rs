//! A daemon whose binary cannot be replaced.

use async_trait::async_trait;
use docker_api::backend::{Binaries, ByteStream};
use docker_api::{ApiError, Status};
use engine_json::extension::{RunningBinary, StagedBinary};
use image_reference::Digest;

use super::FakeEngine;

fn disabled<T>() -> Result<T, ApiError> {
    Err(ApiError::new(Status::Forbidden, "the daemon has --remote-upgrade=false"))
}

#[async_trait]
impl Binaries for FakeEngine {
    async fn running_binary(&self) -> Result<RunningBinary, ApiError> {
        Ok(RunningBinary { upgrade_disabled: true, ..RunningBinary::default() })
    }

    async fn stage_binary(
        &self,
        _digest: Digest,
        _content: ByteStream,
        _: model::FormatVersion,
    ) -> Result<StagedBinary, ApiError> {
        disabled()
    }

    async fn discard_binary(&self, _digest: Digest) -> Result<(), ApiError> {
        disabled()
    }

    async fn install_binary(&self, _digest: Digest) -> Result<(), ApiError> {
        disabled()
    }
}
