//! Errors of the membership. Those with a capital letter have Docker's text, which clients compare.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use format::error_chain;
use model::NodeId;
use tokio::sync::watch::error::RecvError;
use tokio::time::error::Elapsed;

use super::environment::EnvironmentError;

/// The advice for a missing or damaged record.
const RECOVERY_HINT: &str = "put it back from a backup, or run `drover swarm join` without leaving first; on the only \
                      manager, run `drover swarm init --force-new-cluster`";

/// The reason why a host cannot initialize, restore, join, leave or unlock a cluster.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] model::Invalid),
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    InvalidToken(#[from] identity::InvalidToken),
    #[error(transparent)]
    InvalidUnlockKey(#[from] identity::InvalidUnlockKey),
    #[error("invalid data path port {requested}: it must be from {} to {}", .allowed.start(), .allowed.end())]
    DataPathPort { requested: u32, allowed: RangeInclusive<u16> },
    #[error("invalid join token: a join token is necessary to join a cluster")]
    NoToken,
    #[error("at least 1 RemoteAddr is required to join")]
    NoRemoteAddress,
    #[error("this node is part of the cluster already: change its availability with `drover node update`")]
    AvailabilityOfMember,
    #[error("this node is not part of a swarm: there is nothing to recover")]
    NothingToRecover,
    #[error("swarm could not be unlocked: invalid key provided")]
    WrongUnlockKey,
    #[error("swarm is not locked")]
    NotLocked,
    #[error(
        "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm and join another one."
    )]
    AlreadyInCluster,
    #[error("This node is not part of a swarm")]
    NotInCluster,
    #[error(
        "This node is not a swarm manager: only a manager has the state from which a new cluster can be made. Run this \
         command on one, or leave the swarm and join again."
    )]
    NotManager,
    #[error(
        "Swarm is encrypted and needs to be unlocked before a new cluster can be made of it. Please use \"docker \
         swarm unlock\" to unlock it."
    )]
    Locked,
    #[error(transparent)]
    PortConflict(#[from] PortConflict),
    /// A manager leaves only with `--force`.
    #[error("{consequence}")]
    NeedsForce { consequence: String },
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Join(#[from] identity::JoinError),
    /// A join has failed, and no manager has removed the node again.
    #[error("{}. The cluster may still list this host as node {node} ({reason}): remove it with `drover node demote` and \
         `drover node rm`", error_chain(.cause))]
    JoinNotCancelled { cause: Box<NodeError>, node: String, reason: String },
    #[error("reconnect this node")]
    Reconnect(#[source] NodeError),
    #[error("nothing was restored")]
    Restore(#[source] NodeError),
    /// The request was carried out, but the node reports an error in its status.
    #[error("{status}")]
    NotRunning { status: String },
}

/// The classes of [`Error`] that callers tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    Invalid,
    Unauthorized,
    Conflict,
    /// The present membership does not allow the operation.
    Unavailable,
    Internal,
}

impl Error {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid(_)
            | Self::Address(_)
            | Self::InvalidToken(_)
            | Self::NoToken
            | Self::InvalidUnlockKey(_)
            | Self::DataPathPort { .. }
            | Self::PortConflict(_)
            | Self::NoRemoteAddress
            | Self::AvailabilityOfMember
            | Self::NothingToRecover => ErrorKind::Invalid,
            Self::WrongUnlockKey => ErrorKind::Unauthorized,
            Self::NotLocked => ErrorKind::Conflict,
            Self::AlreadyInCluster
            | Self::NotInCluster
            | Self::NotManager
            | Self::Locked
            | Self::NeedsForce { .. } => ErrorKind::Unavailable,
            Self::State(_)
            | Self::Node(_)
            | Self::Join(_)
            | Self::JoinNotCancelled { .. }
            | Self::Reconnect(_)
            | Self::Restore(_)
            | Self::NotRunning { .. } => ErrorKind::Internal,
        }
    }
}

/// A port that is not available on a host whose dockerd is in a swarm.
#[derive(Debug, thiserror::Error)]
pub enum PortConflict {
    #[error(
        "Docker Swarm or another program on this host uses {port}/tcp: give --advertise-addr and --listen-addr \
         another port, such as {free}, or none"
    )]
    Manager { port: u16, free: u16 },
    #[error(
        "Docker Swarm or another program on this host uses {port}/udp, the data path port of the cluster: to run \
         beside Swarm, create a cluster with `drover swarm init --data-path-port {free}`"
    )]
    DataPath { port: u16, free: u16 },
}

/// The reason why the addresses of a node cannot be chosen. `purpose` is `listen`, `advertise` or `data path`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("{purpose} address must be a non-zero IP address")]
    Unspecified { purpose: &'static str },
    #[error(
        "data path address {0} is not an address of this host: specify one of its own with --data-path-addr, or \
         --data-path-addr {0} if NAT translates it to this host"
    )]
    NotOnHost(IpAddr),
    #[error(
        "data path address {0} is not an address of this host, which has no route to it: if NAT translates it, \
         specify the address behind it with --listen-addr"
    )]
    NoRoute(IpAddr),
    #[error("{purpose} address {address} is not a routable unicast address")]
    NotRoutable { purpose: &'static str, address: IpAddr },
    #[error("invalid {purpose} address {text:?}: {port:?} is not a port")]
    InvalidPort { purpose: &'static str, text: String, port: String },
    #[error("interface {name} has more than one address: name the {purpose} address itself")]
    AmbiguousInterface { purpose: &'static str, name: String },
    #[error("{purpose} address {text:?} is neither an IP address nor an interface of this host")]
    Unknown { purpose: &'static str, text: String },
    #[error("could not find the system's IP address - specify one with --advertise-addr")]
    NoCandidate,
    #[error("could not choose an IP address to advertise since this system has multiple addresses on different interfaces \
         ({}) - specify one with --advertise-addr", .0.join(" and "))]
    SeveralCandidates(Vec<String>),
}

/// An error of the state directory.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error(transparent)]
    List(io::Error),
    #[error(transparent)]
    Replace(file_system::atomic::Error),
    #[error("{path} is missing beside {}: {RECOVERY_HINT}", .leftovers.join(", "))]
    MissingRecord { path: PathBuf, leftovers: Vec<String> },
    #[error("{path} is damaged: {RECOVERY_HINT}")]
    DamagedRecord { path: PathBuf, source: serde_json::Error },
    #[error("read {path}")]
    NewerFormat { path: PathBuf, source: format_version::NewerFormat },
    #[error("write the state of this node")]
    WriteRecord(#[source] io::Error),
    #[error("complete the state of this node")]
    MarkComplete(#[source] io::Error),
    #[error("remove the incomplete state of a cluster")]
    RemoveIncomplete(#[source] io::Error),
    #[error("save the addresses of the managers")]
    SaveManagers(#[source] io::Error),
    #[error("inspect the log")]
    InspectLog(#[source] io::Error),
    #[error("write the keys")]
    WriteKeys(#[source] io::Error),
    #[error("lock this manager")]
    Lock(#[source] io::Error),
    #[error("unlock this manager")]
    Unlock(#[source] io::Error),
    #[error("decrypt the secrets of the manager")]
    Decrypt(#[source] io::Error),
}

impl StateError {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }
}

/// The reason why the worker or the manager of a node does not run, or has no certificate.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(
        "this node would use {own}, but the cluster uses another IP version ({manager}): specify an address of that \
         version with --advertise-addr, or the address for containers with --data-path-addr"
    )]
    OtherIpVersion { own: IpAddr, manager: IpAddr },
    #[error("this node reaches no manager at its advertised address ({}): allow these connections, or give the managers \
         an --advertise-addr that all nodes reach", .0.join("; "))]
    ManagersUnreachable(Vec<String>),
    #[error(transparent)]
    PortConflict(#[from] PortConflict),
    #[error("ask for the data path port of the cluster: {}", .0.message())]
    AskDataPathPort(tonic::Status),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Disk(#[from] consensus::DiskError),
    #[error(transparent)]
    Identity(#[from] identity::NodeError),
    #[error(transparent)]
    RootCa(#[from] identity::RootError),
    #[error(transparent)]
    Certify(#[from] identity::CertifyError),
    /// The cluster state has no usable root CA.
    #[error("{}", .0.message())]
    Authority(tonic::Status),
    #[error("listen on {address}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("listen on {0}: address already in use")]
    AddressInUse(SocketAddr),
    #[error("the certificate names no node id")]
    NodeId(#[source] <NodeId as FromStr>::Err),
    #[error("list this host's networks")]
    Describe(#[source] EnvironmentError),
    #[error("give this host's network the node's address")]
    Underlay(#[source] EnvironmentError),
    #[error(transparent)]
    Tunnel(EnvironmentError),
    #[error("start the agent")]
    Agent(#[source] agent::OpenError),
    #[error("start the cluster's log")]
    StartLog(#[source] consensus::StartError),
    #[error("write the first entry of the log")]
    FirstEntry(#[source] consensus::UpdateError),
    #[error("add this node")]
    AddRestoredNode(#[source] store::Conflict),
    #[error("replace the data key")]
    DataKey(#[source] consensus::DataKeyError),
    #[error("the cluster's log does not know this node")]
    NotInLog(#[source] Elapsed),
    #[error("the cluster's log stopped")]
    LogStopped(#[source] RecvError),
    #[error("this daemon is ending")]
    ShuttingDown(#[source] RecvError),
    #[error("{}", .0.as_ref().map_or("the cluster's log stopped".to_owned(), ToString::to_string))]
    LogFailed(Option<consensus::StopReason>),
    #[error("this node was removed from the cluster while it joined")]
    RemovedWhileJoining,
    #[error("the other managers did not give it a vote within {} s", .0.as_secs())]
    NoVote(Duration),
    /// The control loop of the role reports an error in its status.
    #[error("{status}")]
    RoleNotReached { status: String },
    #[error("no manager is known")]
    NoManager,
    /// The error of each manager that was asked for a certificate, with its address.
    #[error("{}", describe_renewals(.0))]
    Renewal(Vec<(String, identity::RenewError)>),
}

fn describe_renewals(errors: &[(String, identity::RenewError)]) -> String {
    let texts = errors.iter().map(|(manager, error)| format!("{manager}: {}", error_chain(error)));
    texts.collect::<Vec<_>>().join("; ")
}

/// A failed step towards the assigned role.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    #[error("renew this node's expired certificate")]
    RenewExpired(#[source] NodeError),
    #[error("renew this node's certificate")]
    Renew(#[source] NodeError),
    #[error("make this node a manager")]
    Promote(#[source] NodeError),
    #[error("restart this manager")]
    Restart(#[source] NodeError),
    #[error("make this manager a worker")]
    Demote(#[source] NodeError),
}
