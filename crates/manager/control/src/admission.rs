//! Admission of nodes: gives the certificate authority access to the cluster state.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use consensus::{Member, Proposer};
use identity::{Authority, CaSource, JoinToken, NewNode, RootCa, Tokens};
use model::{Availability, FormatVersion, Node, NodeId, NodeState, Role, Timestamp, Version};
use store::{Change, Object, View};
use tokio::sync::Semaphore;
use tonic::Status;

use crate::{Error, ErrorKind, cluster::admitted_node, node::removal};

/// The time after its admission in which a node can cancel its join; longer than all time limits of a join.
const JOIN_DURATION_MAX: Duration = Duration::from_secs(10 * 60);

/// Admits nodes to the cluster, on any manager.
#[derive(Clone)]
pub struct Admission {
    proposer: Proposer,
    /// Admits nodes of an older format one at a time, since their writes of the cluster conflict with each other.
    older_joins: Arc<Semaphore>,
}

impl Admission {
    /// Creates the admission with this manager's proposer.
    pub fn new(proposer: Proposer) -> Self {
        Self { proposer, older_joins: Arc::new(Semaphore::new(1)) }
    }
}

#[async_trait]
impl CaSource for Admission {
    async fn authority(&self) -> Result<Authority, Status> {
        // A linearizable view, since a token may have been rotated on another manager a moment ago.
        authority_from_view(&self.proposer.read_linearizable().await.map_err(unavailable)?)
    }

    async fn admit(&self, node: NewNode) -> Result<(), Status> {
        let NewNode { node_id, role, availability, format_version } = node;
        let id = parse_node_id(&node_id)?;
        let availability = match availability.as_str() {
            "" | "active" => Availability::Active,
            "pause" => Availability::Pause,
            "drain" => Availability::Drain,
            other => return Err(Status::invalid_argument(format!("invalid availability: {other:?}"))),
        };
        let node = admitted_node(id, model_role(role), availability);
        let is_older = format_version < FormatVersion::CURRENT;
        let _permit = if is_older { self.older_joins.acquire().await.ok() } else { None };
        let admitted = self.proposer.update(|view| {
            if view.node(id).is_some() {
                return Ok::<_, Error>(Vec::new());
            }
            crate::format::check_node(view, "this node", format_version)?;
            let node = Node { spec_based_on: Version(view.index()), ..node.clone() };
            // An older node also writes the cluster, unchanged. It then conflicts with a concurrent rise of the format.
            let cluster = view.cluster().filter(|_| is_older).cloned();
            Ok(cluster.map(Object::Cluster).into_iter().chain([node.into()]).map(Change::Put).collect())
        });
        admitted.await.map(|_| ()).map_err(to_status)
    }

    async fn cancel_join(&self, node_id: &str) -> Result<(), Status> {
        let id = parse_node_id(node_id)?;
        let removed = self.proposer.update(|view| {
            let Some(node) = view.node(id) else { return Ok(Vec::new()) };
            let now = self.proposer.now();
            check_cancellation(view, &self.proposer.status().members, node, now)?;
            Ok::<_, Error>(removal(view, node, now))
        });
        removed.await.map(|_| ()).map_err(to_status)
    }

    fn managers(&self) -> Vec<String> {
        self.proposer.status().members.iter().map(|member| member.address.clone()).collect()
    }

    async fn role(&self, node_id: &str) -> Result<identity::Role, Status> {
        let id = parse_node_id(node_id)?;
        let view = self.proposer.read_linearizable().await.map_err(unavailable)?;
        match view.node(id).map(|node| node.role) {
            Some(Role::Worker) => Ok(identity::Role::Worker),
            Some(Role::Manager) => Ok(identity::Role::Manager),
            None => Err(Status::permission_denied(format!("node {node_id} is not part of this cluster"))),
        }
    }

    async fn is_down(&self, node_id: &str) -> Result<bool, Status> {
        let id = parse_node_id(node_id)?;
        let view = self.proposer.read_linearizable().await.map_err(unavailable)?;
        Ok(view.node(id).is_none_or(|node| node.status.state != NodeState::Ready))
    }
}

/// Refuses the removal of a node by itself unless it has just been admitted, and nothing depends on it.
fn check_cancellation(view: &View, members: &[Member], node: &Node, now: Timestamp) -> Result<(), Error> {
    let reason = if members.iter().any(|member| member.node_id == node.id.to_string()) {
        "it is a member of the Raft group"
    } else if node.meta.created_at.plus(JOIN_DURATION_MAX) < now {
        "it has not just joined"
    } else if view.volume_bindings().any(|binding| binding.copies.contains_key(&node.id)) {
        "replicas are bound to its volumes"
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::FailedPrecondition, reason))
}

/// Returns the state of the certificate authority from a view.
pub fn authority_from_view(view: &View) -> Result<Authority, Status> {
    let cluster =
        view.cluster().ok_or_else(|| Status::unavailable("this manager does not know its cluster yet"))?;
    let token = |text: &str| {
        text.parse::<JoinToken>()
            .map_err(|error| Status::internal(format!("the cluster's join token: {error}")))
    };
    let rotation = cluster.root_rotation.as_ref();
    let signing = rotation.map_or(&cluster.root_ca, |rotation| &rotation.root_ca);
    let root = RootCa::from_pem(&signing.certificate_pem, Some(&signing.key_pem))
        .map_err(|error| Status::internal(format!("the cluster's root certificate: {error}")))?;
    Ok(Authority {
        root,
        trusted_pem: cluster.trusted_roots_pem(),
        cross_signed_pem: rotation.map(|rotation| rotation.cross_signed_pem.clone()).unwrap_or_default(),
        cluster_id: cluster.id.to_string(),
        tokens: Tokens {
            worker: token(&cluster.join_tokens.worker)?,
            manager: token(&cluster.join_tokens.manager)?,
        },
        validity: cluster.spec.certificate_validity,
    })
}

fn model_role(role: identity::Role) -> Role {
    match role {
        identity::Role::Worker => Role::Worker,
        identity::Role::Manager => Role::Manager,
    }
}

fn parse_node_id(node_id: &str) -> Result<NodeId, Status> {
    node_id.parse().map_err(|error: model::NotAnId| Status::invalid_argument(error.to_string()))
}

fn to_status(error: Error) -> Status {
    match error.kind {
        ErrorKind::FailedPrecondition => Status::failed_precondition(error.message),
        _ => unavailable(error),
    }
}

fn unavailable(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}
