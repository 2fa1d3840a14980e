//! The audit logs of all managers.

use std::time::Duration;

use engine_json::AuditRecord;
use futures_util::future::join_all;
use http_body_util::BodyExt;
use model::{Node, NodeState, Role};
use store::View;

use super::Forwarder;
use super::cluster::GetRequest;
use crate::access::Access;
use crate::request::RouteResult;
use crate::{ApiError, respond};

/// The time after which another node is left out, in a LAN. It may have to read 100 MB.
const NODE_TIMEOUT: Duration = Duration::from_secs(10);

impl Forwarder {
    /// Merges the records of all managers, or of all nodes on the cluster socket. Warnings name those that are missing.
    pub(super) async fn audit_records(&self, view: View, request: GetRequest) -> RouteResult {
        let local = crate::routes::dispatch(&self.router, request.to_request()).await;
        if !local.status().is_success() {
            return Ok(local);
        }
        let own = self.backend.membership().node;
        let name = own.and_then(|id| view.node(id)).map(|node| node.name()).unwrap_or_default();
        let mut records = decode(local, &name).await?;
        let (mut names, mut answers) = (Vec::new(), Vec::new());
        for node in view.nodes() {
            if Some(node.id) != own && (node.role == Role::Manager || self.access == Access::Cluster) {
                names.push(node.name());
                answers.push(self.records_of(node, &request));
            }
        }
        let answers = join_all(answers).await;
        let mut warnings = Vec::new();
        for (name, answer) in names.iter().zip(answers) {
            match answer {
                Ok(more) => records.extend(more),
                Err(reason) => warnings.push(format!("the records of node {name} are missing: {reason}")),
            }
        }
        records.sort_by_key(|record| record.time);
        let mut response = respond::ok(&records);
        response.headers_mut().insert(AuditRecord::MERGED_HEADER, http::HeaderValue::from_static("true"));
        for warning in &warnings {
            respond::add_warning(&mut response, warning);
        }
        Ok(response)
    }

    async fn records_of(&self, node: &Node, request: &GetRequest) -> Result<Vec<AuditRecord>, ApiError> {
        if node.status.state == NodeState::Down {
            return Err(ApiError::internal("it is down"));
        }
        let answer = async { decode(self.send(node.id, request.to_request()).await?, &node.name()).await };
        let answer = tokio::time::timeout(self.client.timeout(NODE_TIMEOUT), answer).await;
        answer.unwrap_or_else(|_| Err(ApiError::internal("it does not answer")))
    }
}

async fn decode(response: axum::response::Response, node: &str) -> Result<Vec<AuditRecord>, ApiError> {
    let status = response.status();
    let body = response.into_body().collect().await.map_err(|error| ApiError::internal(error.to_string()))?;
    let records: Vec<AuditRecord> = serde_json::from_slice(&body.to_bytes()).map_err(|_invalid| {
        ApiError::internal(format!("its response has the status {status} and no records"))
    })?;
    Ok(records.into_iter().map(|record| AuditRecord { node: node.to_owned(), ..record }).collect())
}
