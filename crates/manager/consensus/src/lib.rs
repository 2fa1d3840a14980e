//! The replicated log of the managers, on top of raft-rs.
//!
//! An acknowledged entry survives the loss of any minority of the managers, and a crash of all of them at
//! once.
//!
//! * [`Raft`] is the handle of a running manager: it proposes entries, serves linearizable reads, publishes
//!   views and changes the membership.
//! * [`StateMachine`] is driven by the log; readers get its [`View`](StateMachine::View).
//! * [`ClusterState`] is the state machine of Drover's managers; a [`Proposer`] reads and changes it.
//! * [`Start`] selects between bootstrap, join and restart; [`Config`] holds the settings.
//!
//! One thread owns the Raft state. The replica in it is sans-IO: it has no clock, threads or network of its
//! own, so that the simulation (feature `simulation`) drives the same code as the program. The write-ahead log and the
//! snapshots are encrypted files in one directory. No type of raft-rs leaves this crate.
//!
//! This crate never interprets an entry, never talks to workers, and never decides what is proposed.

mod batcher;
mod cluster_state;
mod codec;
mod command;
mod config;
mod disk;
mod election_clock;
mod error;
mod former_member;
mod forward;
mod handle;
mod initial_state;
mod join;
mod leave;
mod log;
mod log_clock;
mod member;
mod proposer;
mod raft_logger;
mod raft_runtime;
mod replica;
mod runner;
mod service;
mod snapshot;
mod start;
mod state_machine;
mod status;
mod throttle;
mod transport;

#[cfg(any(test, feature = "simulation"))]
pub mod simulation;

pub use cluster_state::ClusterState;
pub use config::{Config, ENTRY_BYTES_MAX, Start};
pub use disk::Error as DiskError;
pub use disk::encryption::KEY_FILES;
pub use error::{DataKeyError, MemberError, ProposeError, ReadError, StartError};
pub use handle::Raft;
pub use initial_state::InitialState;
pub use leave::leave;
pub use log_clock::LogClock;
pub use member::{Member, MemberRole, raft_id};
pub use proposer::{PROPOSAL_DURATION, Proposer, UpdateError};
pub use raft_runtime::raft_runtime;
pub use replica::{Applied, ReplicaError};
pub use service::Service;
pub use start::has_joined;
pub use state_machine::{SnapshotPolicy, StateMachine};
pub use status::{Role, Status, StopReason};
