//! Cluster membership of this host, for the Engine API.

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::{Backups, Membership, RestoreRequest, Swarm};
use engine_json as json;
use identity::{JoinToken, RootCa, UnlockKey};
use model::NodeId;

use super::Daemon;

#[async_trait]
impl Swarm for Daemon {
    fn membership(&self) -> Membership {
        self.member.membership()
    }

    fn control(&self) -> Option<control::Control> {
        self.member.control()
    }

    fn backups(&self) -> Result<Backups, ApiError> {
        Ok(self.member.backups().clone())
    }

    async fn swarm_init(&self, request: json::InitRequest) -> Result<NodeId, ApiError> {
        Ok(self.member.init(request).await?)
    }

    async fn swarm_restore(&self, request: RestoreRequest) -> Result<NodeId, ApiError> {
        Ok(self.member.restore_backup(request).await?)
    }

    async fn swarm_join(&self, request: json::JoinRequest) -> Result<(), ApiError> {
        Ok(self.member.join(request).await?)
    }

    async fn swarm_leave(&self, force: bool) -> Result<(), ApiError> {
        Ok(self.member.leave(force).await?)
    }

    async fn swarm_unlock(&self, key: &str) -> Result<(), ApiError> {
        Ok(self.member.unlock(key).await?)
    }

    fn new_unlock_key(&self) -> String {
        UnlockKey::generate().to_string()
    }

    fn new_join_token(&self, root_certificate_pem: &str) -> Result<String, ApiError> {
        let root = RootCa::from_pem(root_certificate_pem, None);
        let root =
            root.map_err(|error| ApiError::internal(format!("the cluster's root certificate: {error}")))?;
        Ok(JoinToken::generate(&root).to_string())
    }
}
