//! Fake cluster membership and logs.

use async_trait::async_trait;
use docker_api::backend::{AuditLog, LogLine, LogsRequest, NodeConnections, Swarm, TaskLogs};
use docker_api::{ApiError, LocalState, Membership, Status};
use engine_json as json;
use engine_json::extension::{ArchiveFilter, ArchivedLog};
use futures_util::stream::BoxStream;
use identity::{JoinToken, RootCa};
use model::{NodeId, TaskId};
use tokio::sync::mpsc;

use super::FakeEngine;

#[async_trait]
impl Swarm for FakeEngine {
    fn backups(&self) -> Result<docker_api::backend::Backups, ApiError> {
        Err(ApiError::not_supported("this engine has no backups"))
    }

    fn membership(&self) -> Membership {
        self.inner.lock().unwrap().membership.clone()
    }

    async fn swarm_init(&self, request: json::InitRequest) -> Result<NodeId, ApiError> {
        self.record(format!("init {} {}", request.listen_addr, request.data_path_port));
        let mut inner = self.inner.lock().unwrap();
        let Some((node, control)) = inner.new_cluster.take() else {
            return Err(ApiError::new(Status::Unavailable, "This node is already part of a swarm."));
        };
        inner.membership.state = LocalState::Active;
        inner.membership.node = Some(node);
        self.record_events(&control);
        inner.membership.control = Some(control);
        Ok(node)
    }

    async fn swarm_restore(&self, request: docker_api::backend::RestoreRequest) -> Result<NodeId, ApiError> {
        self.swarm_init(json::InitRequest { listen_addr: request.listen_addr, ..Default::default() }).await
    }

    async fn swarm_join(&self, request: json::JoinRequest) -> Result<(), ApiError> {
        self.record(format!("join {:?} {}", request.remote_addrs, request.join_token));
        drop(self.may_join.lock().await);
        self.inner.lock().unwrap().membership.state = LocalState::Active;
        Ok(())
    }

    async fn swarm_leave(&self, force: bool) -> Result<(), ApiError> {
        self.record(format!("leave {force}"));
        let mut inner = self.inner.lock().unwrap();
        if inner.membership.control.is_some() && !force {
            let message = "You are attempting to leave the swarm as a manager.";
            return Err(ApiError::new(Status::Unavailable, message));
        }
        inner.membership.state = LocalState::Inactive;
        inner.membership.control = None;
        Ok(())
    }

    async fn swarm_unlock(&self, key: &str) -> Result<(), ApiError> {
        self.record(format!("unlock {key}"));
        Err(ApiError::new(Status::Conflict, "swarm is not locked"))
    }

    fn new_unlock_key(&self) -> String {
        "SWMKEY-1-fresh".into()
    }

    fn new_join_token(&self, root_certificate_pem: &str) -> Result<String, ApiError> {
        let root = RootCa::from_pem(root_certificate_pem, None).unwrap();
        Ok(JoinToken::generate(&root).to_string())
    }
}

#[async_trait]
impl TaskLogs for FakeEngine {
    async fn archive_log(&self, _: &str) {}

    async fn archived_logs(&self, _: ArchiveFilter) -> Vec<ArchivedLog> {
        Vec::new()
    }

    async fn read_archived_log(&self, _: TaskId, _: LogsRequest) -> Option<BoxStream<'static, LogLine>> {
        None
    }

    fn task_logs(&self, tasks: Vec<TaskId>, request: LogsRequest) -> mpsc::Receiver<LogLine> {
        self.record(format!("logs of {} tasks, tail {:?}", tasks.len(), request.tail));
        let (sender, receiver) = mpsc::channel(64);
        let mut inner = self.inner.lock().unwrap();
        for line in &inner.lines {
            sender.try_send(line.clone()).unwrap();
        }
        if request.follow {
            inner.followers.push(sender);
        }
        receiver
    }
}

impl NodeConnections for FakeEngine {
    fn node_dispatcher(&self) -> Option<dispatcher::Dispatcher> {
        None
    }
}

#[async_trait]
impl AuditLog for FakeEngine {
    fn record_start(&self, record: &json::AuditRecord) -> u64 {
        let mut inner = self.inner.lock().unwrap();
        inner.audit_records.push(record.clone());
        inner.audit_records.len() as u64 - 1
    }

    fn record_end(&self, id: u64, record: &json::AuditRecord) {
        self.inner.lock().unwrap().audit_records[id as usize] = record.clone();
    }

    async fn audit_records(&self, _since: Option<json::Time>) -> Result<Vec<json::AuditRecord>, ApiError> {
        Ok(self.inner.lock().unwrap().audit_records.clone())
    }
}
