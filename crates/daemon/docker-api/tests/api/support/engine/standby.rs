//! Fake standbys.

use async_trait::async_trait;
use docker_api::backend::{ByteStream, Standbys};
use engine::Error;
use engine_json::standby::{RoundPreparation, RoundRequest, StandbyStatus};
use futures_util::{StreamExt, stream};
use model::{StandbyId, VolumeId};

use super::{FakeEngine, drain};

#[async_trait]
impl Standbys for FakeEngine {
    async fn standbys(&self) -> Vec<StandbyStatus> {
        Vec::new()
    }

    async fn standby_index(&self, _id: StandbyId) -> Result<ByteStream, Error> {
        Ok(stream::iter([Ok("index".into())]).boxed())
    }

    async fn load_index(&self, _id: StandbyId, index: ByteStream) -> Result<(), Error> {
        drain(index).await.map(drop).map_err(|error| Error::internal(&error))
    }

    async fn prepare_round(&self, _id: StandbyId, _request: RoundRequest) -> Result<RoundPreparation, Error> {
        Ok(RoundPreparation::default())
    }

    async fn send_round(&self, _id: StandbyId, _request: RoundRequest) -> Result<ByteStream, Error> {
        Ok(stream::iter([Ok("round".into())]).boxed())
    }

    async fn receive_round(&self, id: StandbyId, round: ByteStream) -> Result<StandbyStatus, Error> {
        drain(round).await.map_err(|error| Error::internal(&error))?;
        Ok(StandbyStatus { id: id.to_string(), ..StandbyStatus::default() })
    }

    async fn seed_transfer(
        &self,
        _name: String,
        _transfer: VolumeId,
        id: StandbyId,
    ) -> Result<ByteStream, Error> {
        self.standby_index(id).await
    }

    async fn load_transfer_index(
        &self,
        _name: String,
        _transfer: VolumeId,
        index: ByteStream,
    ) -> Result<(), Error> {
        drain(index).await.map(drop).map_err(|error| Error::internal(&error))
    }

    async fn promote_standby(&self, id: StandbyId) -> Result<StandbyStatus, Error> {
        Ok(StandbyStatus { id: id.to_string(), is_promoted: true, ..StandbyStatus::default() })
    }

    async fn remove_standby(&self, _id: StandbyId) -> Result<(), Error> {
        Ok(())
    }
}
