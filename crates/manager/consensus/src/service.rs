//! The gRPC service for other managers.

use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use tokio::sync::mpsc::error::TrySendError;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status, Streaming};
use wire::pb;
use wire::pb::raft_server::{self, RaftServer};

use crate::command::{Command, Origin};
use crate::error::{MemberError, ProposeError};
use crate::former_member::{has_rejoined, was_removed};
use crate::handle::{LocalChangeError, Raft};
use crate::join::check_reachable;
use crate::member::Peer;
use crate::transport::{FORK_INDEX_KEY, FORK_TERM_KEY, MESSAGE_BYTES_MAX, REMOVED, SENDER_ADDRESS_KEY};

/// Decides from the state whether a node may join the group.
pub(crate) type MayJoin<V> = fn(&V, node_id: &str) -> bool;

/// Returns the outcome of a forwarded entry that must not be appended to the log.
pub(crate) type RejectEntry = fn(entry: &[u8]) -> Option<Vec<u8>>;

/// The gRPC service of a manager's consensus. It serves managers only.
pub struct Service<V: Clone + Send + Sync + 'static>(Raft<V>, MayJoin<V>, RejectEntry);

impl<V: Clone + Send + Sync + 'static> Raft<V> {
    /// Returns the gRPC service for the other managers. Any node with a manager's certificate may join.
    pub fn service(&self) -> RaftServer<Service<V>> {
        self.service_for(|_, _| true, |_| None)
    }

    /// Returns the gRPC service with additional conditions for joining and for entries.
    pub(crate) fn service_for(&self, may_join: MayJoin<V>, reject: RejectEntry) -> RaftServer<Service<V>> {
        RaftServer::new(Service(self.clone(), may_join, reject)).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl<V: Clone + Send + Sync + 'static> Service<V> {
    /// Parses a message and checks that its sender is the manager that it names. The service limits the size
    /// of messages, and the sender has a manager's certificate of this cluster.
    fn parse(&self, data: &[u8], node_id: &str) -> Result<Message, Status> {
        let message = decode(data)?;
        let status = self.0.status();
        let status = status.borrow();
        if message.to != status.raft_id {
            let reason = format!("this is manager {:x}, not {:x}", status.raft_id, message.to);
            return Err(Status::invalid_argument(reason));
        }
        let sender = status.members.iter().find(|member| member.raft_id == message.from);
        if sender.is_some_and(|sender| sender.node_id != node_id) {
            let reason = format!("node {node_id} is not manager {:x}", message.from);
            return Err(Status::permission_denied(reason));
        }
        if sender.is_none() && status.removed.contains(&message.from) {
            return Err(self.removal(message.from));
        }
        if sender.is_none() && hears_from_leader(&status) {
            let reason =
                format!("manager {:x} of node {node_id} is not a member of this group", message.from);
            return Err(Status::permission_denied(reason));
        }
        Ok(message)
    }

    /// Rejects a sender that is no member, and whose node was removed from the group, unless it has joined again.
    async fn check_former_member(&self, raft_id: u64, node_id: &str) -> Result<(), Status> {
        let is_former = !self.is_member(raft_id) && was_removed(&self.0.status().borrow(), node_id);
        if is_former && !has_rejoined(&self.0, node_id, raft_id).await {
            return Err(Status::permission_denied(format!(
                "node {node_id} was demoted, and no member confirms that it is manager {raft_id:x}"
            )));
        }
        Ok(())
    }

    /// Returns the answer to a member that was removed. What this group holds of its log decides whether it accepts that.
    fn removal(&self, raft_id: u64) -> Status {
        let reason = format!("manager {raft_id:x} was removed from the cluster");
        let fork_point = self.0.fork_point(raft_id);
        let mut metadata = MetadataMap::new();
        metadata.insert(FORK_INDEX_KEY, fork_point.index.into());
        metadata.insert(FORK_TERM_KEY, fork_point.term.into());
        Status::with_details_and_metadata(Code::FailedPrecondition, reason, REMOVED.into(), metadata)
    }

    fn is_member(&self, raft_id: u64) -> bool {
        self.0.status().borrow().members.iter().any(|member| member.raft_id == raft_id)
    }

    /// Returns `true` if a manager is not in the group. Only the leader knows this for certain.
    fn has_left(&self, raft_id: u64) -> bool {
        let status = self.0.status();
        let status = status.borrow();
        status.is_leader() && !status.members.iter().any(|member| member.raft_id == raft_id)
    }

    /// Rejects a node that is not a member of the group. A demoted node has a manager's certificate until it
    /// expires. Only the leader is sure to know every member.
    fn require_member(&self, node_id: &str) -> Result<(), Status> {
        let status = self.0.status();
        let status = status.borrow();
        if !status.is_leader() || status.members.iter().any(|member| member.node_id == node_id) {
            return Ok(());
        }
        Err(Status::permission_denied(format!("node {node_id} is not a manager of this cluster")))
    }
}

#[tonic::async_trait]
impl<V: Clone + Send + Sync + 'static> raft_server::Raft for Service<V> {
    async fn step(
        &self,
        request: Request<Streaming<pb::RaftMessage>>,
    ) -> Result<Response<pb::StepResponse>, Status> {
        let caller = identity::require_manager(&request);
        let address = request
            .metadata()
            .get(SENDER_ADDRESS_KEY)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned);
        let mut stream = request.into_inner();
        let node_id = match caller {
            Ok(peer) => peer.node_id,
            Err(refused) if refused.details() == REMOVED => {
                // Its node was removed as well, which says nothing of its log.
                let Some(first) = stream.message().await? else { return Err(refused) };
                let raft_id = decode(&first.data)?.from;
                let is_removed = self.0.status().borrow().removed.contains(&raft_id);
                return Err(if is_removed { self.removal(raft_id) } else { refused });
            }
            Err(refused) => return Err(refused),
        };
        let mut checked_sender = None;
        while let Some(pb::RaftMessage { data, disk_full }) = stream.message().await? {
            let message = self.parse(&data, &node_id)?;
            // If this sender is removed later, `parse` rejects it.
            if checked_sender.replace(message.from) != Some(message.from) {
                self.check_former_member(message.from, &node_id).await?;
            }
            if message.msg_type == MessageType::MsgSnapshot {
                return Err(Status::invalid_argument("a snapshot must be sent with the install call"));
            }
            if let Some(address) = address.as_ref().filter(|_| !self.is_member(message.from)) {
                let peer = Peer { node_id: node_id.clone(), address: address.clone() };
                // If the queue is full, the next message repeats it.
                let _ = self.0.commands().try_send(Command::UnlistedPeer { raft_id: message.from, peer });
            }
            match self.0.commands().try_send(Command::Step { message, is_disk_full: disk_full }) {
                // If the queue is full, the message is dropped: raft retransmits it, and a longer queue would
                // only add latency.
                Ok(()) | Err(TrySendError::Full(_)) => {}
                Err(TrySendError::Closed(_)) => {
                    return Err(Status::unavailable("this manager stopped"));
                }
            }
        }
        Ok(Response::new(pb::StepResponse {}))
    }

    async fn install(
        &self,
        request: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<pb::StepResponse>, Status> {
        use pb::snapshot_chunk::Part;
        let node_id = identity::require_manager(&request)?.node_id;
        let mut stream = request.into_inner();
        let first = stream.message().await?.and_then(|chunk| chunk.part);
        let Some(Part::Message(head)) = first else {
            return Err(Status::invalid_argument("a snapshot must start with its message"));
        };
        let mut message = self.parse(&head, &node_id)?;
        self.check_former_member(message.from, &node_id).await?;
        if message.msg_type != MessageType::MsgSnapshot {
            return Err(Status::invalid_argument("the message is not a snapshot message"));
        }
        let limit = self.0.config().snapshot_bytes_max;
        let mut data = message.get_snapshot().data.to_vec();
        while let Some(chunk) = stream.message().await? {
            let Some(Part::Data(part)) = chunk.part else {
                return Err(Status::invalid_argument("the message of a snapshot must be followed by data"));
            };
            if data.len() + part.len() > limit {
                return Err(Status::resource_exhausted(format!(
                    "the snapshot exceeds the limit of {limit} bytes"
                )));
            }
            data.extend_from_slice(&part);
        }
        message.mut_snapshot().data = data.into();
        let _stopped = self.0.commands().send(Command::Step { message, is_disk_full: false }).await;
        Ok(Response::new(pb::StepResponse {}))
    }

    async fn propose(
        &self,
        request: Request<pb::ProposeRequest>,
    ) -> Result<Response<pb::ProposeResponse>, Status> {
        self.require_member(&identity::require_manager(&request)?.node_id)?;
        let entry = request.into_inner().entry.to_vec();
        if let Some(outcome) = (self.2)(&entry) {
            return Ok(Response::new(pb::ProposeResponse { outcome: outcome.into(), ..Default::default() }));
        }
        let response = match self.0.propose_from(Origin::Forwarded, entry).await {
            Ok(applied) => pb::ProposeResponse {
                refusal: pb::ProposeRefusal::None.into(),
                index: applied.index,
                outcome: applied.outcome.into(),
            },
            Err(error) => pb::ProposeResponse {
                refusal: refusal_of(&error).into(),
                index: 0,
                outcome: Default::default(),
            },
        };
        Ok(Response::new(response))
    }

    async fn add_member(
        &self,
        request: Request<pb::AddMemberRequest>,
    ) -> Result<Response<pb::MembershipResponse>, Status> {
        let node_id = identity::require_manager(&request)?.node_id;
        let member = request.into_inner().member.unwrap_or_default();
        let pb::Member { raft_id, node_id: named, address } = member;
        if named != node_id {
            let reason = format!("node {node_id} cannot join as {named}");
            return Err(Status::permission_denied(reason));
        }
        let leads = self.0.status().borrow().is_leader();
        if leads && !(self.1)(&self.0.views().borrow(), &node_id) {
            return Err(Status::permission_denied(format!(
                "node {node_id} is not to be a manager of this cluster"
            )));
        }
        let done = match leads.then_some(check_reachable(&address, self.0.latency())) {
            Some(check) => check.await.map_err(LocalChangeError::Failed),
            None => Ok(()),
        };
        let done = match done {
            Ok(()) => self.0.add_member_as_leader(raft_id, Peer { node_id, address }).await,
            refused => refused,
        };
        self.answer(done)
    }

    async fn remove_member(
        &self,
        request: Request<pb::RemoveMemberRequest>,
    ) -> Result<Response<pb::MembershipResponse>, Status> {
        let node_id = identity::require_manager(&request)?.node_id;
        let raft_id = request.into_inner().raft_id;
        if self.has_left(raft_id) {
            // A removed member that did not receive the response asks again.
            return self.answer(Ok(()));
        }
        self.require_member(&node_id)?;
        let done = self.0.remove_member_as_leader(raft_id).await;
        self.answer(done)
    }

    async fn list_members(
        &self,
        request: Request<pb::ListMembersRequest>,
    ) -> Result<Response<pb::MembershipResponse>, Status> {
        identity::require_manager(&request)?;
        self.answer(Ok(()))
    }
}

impl<V: Clone + Send + Sync + 'static> Service<V> {
    /// Returns the response to a membership change. A change whose outcome is unknown is an error of the call, so that the
    /// caller repeats it: only a rejection is final.
    fn answer(&self, done: Result<(), LocalChangeError>) -> Result<Response<pb::MembershipResponse>, Status> {
        let status = self.0.status();
        let status = status.borrow();
        let members = status.members.iter().map(to_pb).collect();
        let leader = status.leader.as_ref().map(to_pb);
        let membership_response = |not_leader, refused: String| pb::MembershipResponse {
            not_leader,
            leader: leader.clone(),
            refused,
            members,
        };
        let response = match done {
            Ok(()) => membership_response(false, String::new()),
            Err(LocalChangeError::NotLeader) => membership_response(true, String::new()),
            Err(LocalChangeError::Failed(MemberError::Refused(reason))) => membership_response(false, reason),
            Err(LocalChangeError::Failed(
                error @ (MemberError::NoLeader | MemberError::Unknown | MemberError::Stopped { .. }),
            )) => return Err(Status::unavailable(error.to_string())),
        };
        Ok(Response::new(response))
    }
}

/// Returns `true` if this manager leads, or received a message from the leader within an election timeout.
///
/// Only then are messages of unknown members rejected. A demoted node, whose certificate still states the manager role,
/// could otherwise depose the leader. A manager without a leader may lack the entry that added the present one, and must
/// accept its messages to catch up, except those of [former members](crate::former_member).
fn hears_from_leader(status: &crate::Status) -> bool {
    status.leader.as_ref().is_some_and(|leader| leader.is_reachable)
}

fn decode(data: &[u8]) -> Result<Message, Status> {
    let mut message = Message::default();
    message
        .merge_from_bytes(data)
        .map_err(|error| Status::invalid_argument(format!("not a consensus message: {error}")))?;
    Ok(message)
}

fn to_pb(member: &crate::Member) -> pb::Member {
    let crate::Member { raft_id, node_id, address, role: _, is_reachable: _ } = member;
    pb::Member { raft_id: *raft_id, node_id: node_id.clone(), address: address.clone() }
}

fn refusal_of(error: &ProposeError) -> pb::ProposeRefusal {
    match error {
        ProposeError::NoLeader | ProposeError::NotLeader { .. } => pb::ProposeRefusal::NotLeader,
        ProposeError::TooLarge { .. } | ProposeError::Empty => pb::ProposeRefusal::TooLarge,
        ProposeError::Unknown => pb::ProposeRefusal::Unknown,
        ProposeError::Busy => pb::ProposeRefusal::Busy,
        ProposeError::DiskFull => pb::ProposeRefusal::DiskFull,
        ProposeError::Stopped { .. } => pb::ProposeRefusal::Stopped,
    }
}
