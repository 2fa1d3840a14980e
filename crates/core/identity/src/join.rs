//! Obtaining and renewing a node's certificate.

use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Code, Status};
use wire::pb;
use wire::pb::ca_client::CaClient;

use crate::caller::NODE_REMOVED_DETAILS;
use crate::channel::connect_with;
use crate::node::{self, NodeIdentity, SigningRequest};
use crate::root::{self, RootCa};
use crate::tls::joining_node_config;
use crate::token::JoinToken;

/// The time limit of a call, which includes connecting and the commit of a new node. It suits distant managers, of which
/// a new node knows nothing. The connection to a manager that has failed ends much sooner.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// What a node receives when it joins a cluster.
#[derive(Debug)]
pub struct Joined {
    pub identity: NodeIdentity,
    /// The addresses of all managers. The one that was asked may be gone before the node has a session.
    pub managers: Vec<String>,
}

/// An error returned when a node joins a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The connection failed, timed out, or is not to a manager.
    #[error("no manager answers at {address}: {reason}")]
    Unreachable { address: String, reason: String },
    /// The cluster's root certificate does not match the digest in the join token.
    #[error("remote CA does not match fingerprint: {address} belongs to another cluster than the join token")]
    FingerprintMismatch { address: String },
    /// The manager rejected the request.
    #[error("{message}")]
    Refused {
        /// The manager's message.
        message: String,
    },
    /// The manager sent an invalid root certificate.
    #[error("use the root certificate of {address}")]
    Root { address: String, source: root::Error },
    /// The manager sent a certificate that does not match the key or the root.
    #[error("use the certificate that {address} issued")]
    Certificate { address: String, source: node::Error },
    /// The key or the signing request could not be generated.
    #[error(transparent)]
    Request(node::Error),
}

/// An error returned when renewing a certificate.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    /// The call failed or was rejected.
    #[error("ask a manager to renew the certificate of node {node_id}: {}", .status.message())]
    Call { node_id: String, status: Box<Status> },
    /// The key could not be generated, or the new certificate is invalid.
    #[error("use the renewed certificate")]
    Identity(#[from] node::Error),
    /// The new certificate belongs to another node.
    #[error("a manager renewed the certificate of node {node_id} with one for node {other}")]
    OtherNode {
        node_id: String,
        /// The node in the certificate.
        other: String,
    },
}

/// Joins the cluster of the manager at `remote` (`HOST:PORT`) with a join token.
///
/// The root certificate is fetched over an unverified connection and must match the digest in the token. The
/// token is sent only over a second connection, to a manager with a certificate from that root.
pub async fn join(remote: &str, token: &JoinToken, availability: &str) -> Result<Joined, JoinError> {
    let root = fetch_root(remote).await?;
    if root.digest() != *token.root_digest() {
        return Err(JoinError::FingerprintMismatch { address: remote.to_owned() });
    }
    let certificate_error = |source| JoinError::Certificate { address: remote.to_owned(), source };
    let anchors = root.anchors().map_err(|source| JoinError::Root { address: remote.to_owned(), source })?;
    let SigningRequest { request_pem, key_pem } = SigningRequest::generate().map_err(JoinError::Request)?;
    let request = pb::IssueRequest {
        token: token.to_string(),
        csr_pem: request_pem,
        availability: availability.to_owned(),
        // Managers of format 6 check these.
        supports_data_path_port: true,
        supports_encryption: true,
        format_version: format_version::FormatVersion::CURRENT.number(),
    };
    let mut client = CaClient::new(connect_with(remote, joining_node_config(Some(anchors))));
    let issued = with_timeout(client.issue(request)).await.map_err(|status| to_join_error(remote, status))?;
    let identity = NodeIdentity::from_pem(&issued.certificate_pem, &key_pem, &issued.root_pem)
        .map_err(certificate_error)?;
    Ok(Joined { identity, managers: issued.managers })
}

/// Asks a manager to remove the node of the channel's certificate, whose join has failed.
pub async fn cancel_join(channel: Channel) -> Result<(), Status> {
    match with_timeout(CaClient::new(channel).cancel_join(pb::CancelJoinRequest {})).await {
        Ok(pb::CancelJoinResponse {}) => Ok(()),
        // The response to an earlier call was lost.
        Err(status) if status.details() == NODE_REMOVED_DETAILS => Ok(()),
        Err(status) => Err(status),
    }
}

/// Renews a node's certificate over a channel that authenticates with the current one. The new certificate
/// may have another role.
pub async fn renew(channel: Channel, identity: &NodeIdentity) -> Result<NodeIdentity, RenewError> {
    let SigningRequest { request_pem, key_pem } = SigningRequest::generate()?;
    let mut client = CaClient::new(channel);
    let issued =
        with_timeout(client.renew(pb::RenewRequest { csr_pem: request_pem })).await.map_err(|status| {
            RenewError::Call { node_id: identity.node_id().to_owned(), status: Box::new(status) }
        })?;
    let renewed = NodeIdentity::from_pem(&issued.certificate_pem, &key_pem, &issued.root_pem)?;
    if renewed.node_id() != identity.node_id() {
        return Err(RenewError::OtherNode {
            node_id: identity.node_id().to_owned(),
            other: renewed.node_id().to_owned(),
        });
    }
    Ok(renewed)
}

async fn fetch_root(remote: &str) -> Result<RootCa, JoinError> {
    let mut client = CaClient::new(connect_with(remote, joining_node_config(None)));
    let response = with_timeout(client.get_root(pb::GetRootRequest {}))
        .await
        .map_err(|status| to_join_error(remote, status))?;
    RootCa::from_pem(&response.root_pem, None)
        .map_err(|source| JoinError::Root { address: remote.to_owned(), source })
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(response) => response.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded(format!("no answer within {} s", CALL_TIMEOUT.as_secs()))),
    }
}

/// Distinguishes a rejection by the manager from a failed connection.
fn to_join_error(remote: &str, status: Status) -> JoinError {
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Cancelled => {
            JoinError::Unreachable { address: remote.to_owned(), reason: status.message().to_owned() }
        }
        _ => JoinError::Refused { message: status.message().to_owned() },
    }
}
