//! Restoring a cluster from a backup (`swarm init --restore`).

use consensus::{InitialState, Start};
use control::NewManager;
use identity::{Role, UnlockKey};
use model::{Availability, NodeId};
use store::View;

use super::addresses::{AddressOptions, Addresses};
use super::clock;
use super::docker_swarm::{check_data_path_port, with_free_port};
use super::error::{Error, NodeError, StateError};
use super::state_dir::NodeRecord;
use super::{ActiveNode, Member, StartMode, listen};

/// A request to restore a cluster. Its addresses are as in [`engine_json::InitRequest`].
pub struct RestoreRequest {
    /// The state in the backup.
    pub state: View,
    pub listen_addr: String,
    pub advertise_addr: String,
    pub data_path_addr: String,
    pub availability: Availability,
}

impl Member {
    /// Continues the cluster of a backup with this host as a new node and its only manager.
    pub async fn restore_backup(&self, request: RestoreRequest) -> Result<NodeId, Error> {
        let RestoreRequest { state, listen_addr, advertise_addr, data_path_addr, availability } = request;
        let mut active = self.active.lock().await;
        self.check_not_in_cluster(active.as_ref())?;
        let options = AddressOptions {
            listen: &listen_addr,
            advertise: &advertise_addr,
            data_path: &data_path_addr,
            remote: None,
        };
        let swarm = self.host.swarm_ports();
        let addresses = with_free_port(Addresses::choose(options)?, options, swarm.as_ref())?;
        if let Some(cluster) = state.cluster() {
            check_data_path_port(cluster.data_path_port, swarm.as_ref())?;
        }
        let started = self.start_restored(state, addresses, availability).await.map_err(Error::Restore);
        self.activate_or_discard(&mut active, started)
    }

    async fn start_restored(
        &self,
        state: View,
        addresses: Addresses,
        availability: Availability,
    ) -> Result<ActiveNode, NodeError> {
        let listener = listen(&addresses).await?;
        let id = NodeId::from_bits(rand::random());
        let manager = NewManager {
            id,
            availability,
            description: Some(self.host.describe().await.map_err(NodeError::Describe)?),
        };
        let view =
            control::restored_view(state, manager, clock::now()).map_err(NodeError::AddRestoredNode)?;
        // No certificate of the backup is needed, so that it does not matter whether they have expired.
        let authority = control::authority_from_view(&view).map_err(NodeError::Authority)?;
        let identity = authority.certify_self(&id.to_string(), Role::Manager)?;
        let record = NodeRecord::new(addresses, Vec::new());
        self.state_dir.begin().map_err(StateError::file("make", self.state_dir.path()))?;
        // Comes first, so that the key of the restored secrets is never on disk unencrypted.
        let unlock_key = view.cluster().and_then(|cluster| cluster.unlock_key.0.parse::<UnlockKey>().ok());
        self.state_dir.encrypt_secrets(&record, unlock_key.as_ref()).map_err(StateError::Lock)?;
        let mode =
            StartMode { listener: Some(listener), ..StartMode::new(Start::Restore(InitialState::of(&view))) };
        self.start_first_manager(identity, record, mode).await
    }
}
