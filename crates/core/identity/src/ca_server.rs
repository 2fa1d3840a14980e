//! The gRPC service of the certificate authority, which every manager runs.

use std::time::{Duration, SystemTime};

use format_version::FormatVersion;
use tonic::{Request, Response, Status, async_trait};
use wire::pb;

use crate::base36;
use crate::caller::{require_certificate, require_node};
use crate::node::{self, NodeIdentity, SigningRequest};
use crate::role::Role;
use crate::root::{self, RootCa, Subject};
use crate::token::JoinToken;

/// Swarm's message for a join token that is wrong or was rotated.
pub(crate) const TOKEN_REFUSED: &str = "A valid join token is necessary to join this cluster";

/// The valid join tokens.
#[derive(Debug, Clone)]
pub struct Tokens {
    pub worker: JoinToken,
    pub manager: JoinToken,
}

/// The root CA of a cluster and the settings for signing certificates.
#[derive(Debug, Clone)]
pub struct Authority {
    /// The root that signs, with its key.
    pub root: RootCa,
    /// The roots that nodes trust, as PEM. The first one is the root whose digest is in the join tokens.
    pub trusted_pem: String,
    /// The signing root's certificate, cross-signed by the former root, as PEM. Empty unless the root CA is
    /// being rotated.
    pub cross_signed_pem: String,
    pub cluster_id: String,
    pub tokens: Tokens,
    /// The validity of new node certificates.
    pub validity: Duration,
}

impl Authority {
    /// Issues a certificate to this node itself, which has the root's key. This needs no other manager, so
    /// that a cluster recovers if all its certificates have expired.
    pub fn certify_self(&self, node_id: &str, role: Role) -> Result<NodeIdentity, CertifyError> {
        let SigningRequest { request_pem, key_pem } = SigningRequest::generate()?;
        let subject = Subject { node_id, role, cluster_id: &self.cluster_id };
        let signed = self.root.issue(&request_pem, subject, self.validity, SystemTime::now())?;
        Ok(NodeIdentity::from_pem(&(signed + &self.cross_signed_pem), &key_pem, &self.trusted_pem)?)
    }
}

/// An error returned when a manager issues a certificate to itself.
#[derive(Debug, thiserror::Error)]
pub enum CertifyError {
    #[error("sign this node's certificate with the cluster's root key")]
    Sign(#[from] root::Error),
    /// The key could not be generated, or the certificate is invalid.
    #[error("use the certificate that this node issued to itself")]
    Identity(#[from] node::Error),
}

/// A joining node with a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewNode {
    /// The random id that it was given.
    pub node_id: String,
    /// The role that its token grants.
    pub role: Role,
    /// The requested availability, as it was sent: `active`, `pause` or `drain`.
    pub availability: String,
    /// The newest format version that it supports.
    pub format_version: FormatVersion,
}

/// The cluster state that certificates depend on.
#[async_trait]
pub trait CaSource: Send + Sync + 'static {
    /// Returns the signing authority. It is called for every request, so that rotations take effect.
    async fn authority(&self) -> Result<Authority, Status>;

    /// Adds a node to the cluster before it receives its certificate.
    async fn admit(&self, node: NewNode) -> Result<(), Status>;

    /// Removes a node whose join has failed.
    async fn cancel_join(&self, node_id: &str) -> Result<(), Status>;

    /// Returns the addresses of all managers, as `host:port`.
    fn managers(&self) -> Vec<String>;

    /// Returns the current role of a node, or `permission_denied` if it was removed.
    async fn role(&self, node_id: &str) -> Result<Role, Status>;

    /// Returns `true` if a node is down. A node that is up has renewed its certificate in time, so an expired
    /// one in its name comes from somebody else.
    async fn is_down(&self, node_id: &str) -> Result<bool, Status>;
}

/// The certificate authority's gRPC service, on top of a [`CaSource`].
#[derive(Debug)]
pub struct CaServer<S> {
    source: S,
}

impl<S: CaSource> CaServer<S> {
    /// Returns the gRPC service for `source`.
    pub fn service(source: S) -> pb::ca_server::CaServer<Self> {
        pb::ca_server::CaServer::new(Self { source })
    }
}

#[async_trait]
impl<S: CaSource> pb::ca_server::Ca for CaServer<S> {
    async fn get_root(
        &self,
        _request: Request<pb::GetRootRequest>,
    ) -> Result<Response<pb::GetRootResponse>, Status> {
        let authority = self.source.authority().await?;
        Ok(Response::new(pb::GetRootResponse { root_pem: authority.trusted_pem }))
    }

    async fn issue(&self, request: Request<pb::IssueRequest>) -> Result<Response<pb::IssueResponse>, Status> {
        let pb::IssueRequest {
            token,
            csr_pem,
            availability,
            supports_data_path_port: _,
            supports_encryption: _,
            format_version,
        } = request.into_inner();
        let format_version = FormatVersion::new(format_version);
        let authority = self.source.authority().await?;
        let role = role_of_token(&authority.tokens, &token)?;
        let node_id = base36::random_id();
        // The certificate is signed first, so that an invalid request adds no node.
        let response = sign(&authority, &csr_pem, &node_id, role)?;
        self.source.admit(NewNode { node_id, role, availability, format_version }).await?;
        Ok(Response::new(pb::IssueResponse { managers: self.source.managers(), ..response }))
    }

    async fn renew(&self, request: Request<pb::RenewRequest>) -> Result<Response<pb::IssueResponse>, Status> {
        let peer = require_certificate(&request, "a node's")?;
        let has_expired = peer.has_expired();
        let node_id = peer.node_id;
        if has_expired && !self.source.is_down(&node_id).await? {
            return Err(Status::permission_denied(format!(
                "the certificate of node {node_id} has expired, and the cluster still hears from a node of that id: \
                 a new one is issued once it counts as down"
            )));
        }
        let pb::RenewRequest { csr_pem } = request.into_inner();
        let role = self.source.role(&node_id).await?;
        let authority = self.source.authority().await?;
        Ok(Response::new(sign(&authority, &csr_pem, &node_id, role)?))
    }

    async fn cancel_join(
        &self,
        request: Request<pb::CancelJoinRequest>,
    ) -> Result<Response<pb::CancelJoinResponse>, Status> {
        self.source.cancel_join(&require_node(&request)?.node_id).await?;
        Ok(Response::new(pb::CancelJoinResponse {}))
    }
}

/// Returns the role that a join token grants. Both tokens are always compared, so that the time reveals
/// nothing about them.
fn role_of_token(tokens: &Tokens, token_text: &str) -> Result<Role, Status> {
    if token_text.is_empty() {
        return Err(Status::invalid_argument(TOKEN_REFUSED));
    }
    let token: JoinToken =
        token_text.parse().map_err(|error| Status::invalid_argument(format!("{error}")))?;
    let Tokens { worker, manager } = tokens;
    match (worker.matches(&token), manager.matches(&token)) {
        (_, true) => Ok(Role::Manager),
        (true, false) => Ok(Role::Worker),
        (false, false) => Err(Status::invalid_argument(TOKEN_REFUSED)),
    }
}

fn sign(
    authority: &Authority,
    request_pem: &str,
    node_id: &str,
    role: Role,
) -> Result<pb::IssueResponse, Status> {
    let subject = Subject { node_id, role, cluster_id: &authority.cluster_id };
    let signed = authority.root.issue(request_pem, subject, authority.validity, SystemTime::now()).map_err(
        |error| match error {
            root::Error::Request(_) => Status::invalid_argument(error.to_string()),
            root::Error::Certificate(_)
            | root::Error::Key(_)
            | root::Error::Mismatch
            | root::Error::NoKey
            | root::Error::Anchor(_)
            | root::Error::UnsuitableRoot(_)
            | root::Error::Sign(_) => Status::internal(error.to_string()),
        },
    )?;
    Ok(pb::IssueResponse {
        node_id: node_id.to_owned(),
        role: role.to_string(),
        certificate_pem: signed + &authority.cross_signed_pem,
        root_pem: authority.trusted_pem.clone(),
        managers: Vec::new(),
    })
}
