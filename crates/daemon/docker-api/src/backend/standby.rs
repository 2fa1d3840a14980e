//! Both ends of the rounds of standbys.

use async_trait::async_trait;
use engine::{Engine, Error};
use engine_json::standby::{RoundPreparation, RoundRequest, StandbyStatus};
use model::{StandbyId, VolumeId};

use crate::backend::stream::{self, ByteStream};

/// Operations on the standbys that this host has, or whose primary it has.
#[async_trait]
pub trait Standbys: Send + Sync + 'static {
    /// Returns the standbys on this host whose first round is complete.
    async fn standbys(&self) -> Vec<StandbyStatus>;

    /// Returns what a standby on this host has.
    async fn standby_index(&self, id: StandbyId) -> Result<ByteStream, Error>;

    /// Takes the index of a standby whose primary is on this host.
    async fn load_index(&self, id: StandbyId, index: ByteStream) -> Result<(), Error>;

    /// Returns whether this host can send a round.
    async fn prepare_round(&self, id: StandbyId, request: RoundRequest) -> Result<RoundPreparation, Error>;

    /// Returns a prepared round.
    async fn send_round(&self, id: StandbyId, request: RoundRequest) -> Result<ByteStream, Error>;

    /// Applies a round, whole or not at all.
    async fn receive_round(&self, id: StandbyId, round: ByteStream) -> Result<StandbyStatus, Error>;

    /// Begins the transfer of a volume to this host with the files of its standby, and returns their index.
    async fn seed_transfer(
        &self,
        name: String,
        transfer: VolumeId,
        id: StandbyId,
    ) -> Result<ByteStream, Error>;

    /// Takes that index for a transfer from this host.
    async fn load_transfer_index(
        &self,
        name: String,
        transfer: VolumeId,
        index: ByteStream,
    ) -> Result<(), Error>;

    /// Turns a standby into inactive copies of its volumes.
    async fn promote_standby(&self, id: StandbyId) -> Result<StandbyStatus, Error>;

    /// Deletes what this host has of a standby, at either end.
    async fn remove_standby(&self, id: StandbyId) -> Result<(), Error>;
}

#[async_trait]
impl Standbys for Engine {
    async fn standbys(&self) -> Vec<StandbyStatus> {
        Self::standbys(self).await
    }

    async fn standby_index(&self, id: StandbyId) -> Result<ByteStream, Error> {
        Ok(stream::from_chunks(Self::standby_index(self, &id.to_string()).await?))
    }

    async fn load_index(&self, id: StandbyId, index: ByteStream) -> Result<(), Error> {
        Self::load_index(self, &id.to_string(), stream::into_reader(index)).await
    }

    async fn prepare_round(&self, id: StandbyId, request: RoundRequest) -> Result<RoundPreparation, Error> {
        Self::prepare_round(self, &id.to_string(), &request).await
    }

    async fn send_round(&self, id: StandbyId, request: RoundRequest) -> Result<ByteStream, Error> {
        Ok(stream::from_chunks(Self::send_round(self, &id.to_string(), request).await?))
    }

    async fn receive_round(&self, id: StandbyId, round: ByteStream) -> Result<StandbyStatus, Error> {
        Self::receive_round(self, &id.to_string(), stream::into_reader(round)).await
    }

    async fn seed_transfer(
        &self,
        name: String,
        transfer: VolumeId,
        id: StandbyId,
    ) -> Result<ByteStream, Error> {
        Ok(stream::from_chunks(Self::seed_transfer(self, name, transfer, &id.to_string())?))
    }

    async fn load_transfer_index(
        &self,
        name: String,
        transfer: VolumeId,
        index: ByteStream,
    ) -> Result<(), Error> {
        Self::load_transfer_index(self, name, transfer, stream::into_reader(index)).await
    }

    async fn promote_standby(&self, id: StandbyId) -> Result<StandbyStatus, Error> {
        Self::promote_standby(self, &id.to_string()).await
    }

    async fn remove_standby(&self, id: StandbyId) -> Result<(), Error> {
        Self::remove_standby(self, &id.to_string()).await
    }
}
