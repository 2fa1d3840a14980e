//! The agent of a node: a session with one of the managers, and a runner for each assigned task.
//!
//! * [`Agent`] keeps the session and starts the runners. It stores its assignments in a journal, so that it continues
//!   after a restart while no manager is reachable. Without a session, it withdraws failed endpoints for its node, and
//!   without a leader it restarts crashed replicas.
//! * [`Runtime`] is the interface to the host; the binary implements it with real containers.
//! * [`Attachments`] lets managers attach standalone containers to networks.
//! * [`next_step`] decides the next step of a runner.
//!
//! It never decides where a task runs or whether it is replaced, and never uses the kernel directly.

mod agent;
mod attachment;
mod config;
mod connections;
mod drain;
mod endpoint_overrides;
mod exit;
#[cfg(test)]
mod fake;
mod journal;
mod keepers;
mod known_nodes;
mod lease;
mod local_restart;
mod local_statuses;
mod logs;
mod network_change;
mod network_reconciler;
mod network_state;
mod peers;
mod planned_gap;
mod planned_restart;
mod reconnection;
mod recovery;
mod restarter;
mod runner;
mod runtime;
mod service_change;
mod service_index;
mod session;
mod session_sender;
mod step;
mod task_assignment;
mod tunnel;
mod unresponsive;
mod volume_gate;

pub use agent::{Agent, OpenError};
pub use attachment::{AttachError, AttachedContainer, Attachments};
pub use config::{Config, Connection, DesiredCertificate};
pub use drain::DrainScope;
pub use journal::Error as JournalError;
pub use network_change::{EndpointDelta, NetworkChange, OverlayChange};
pub use network_state::{
    Backend, NamedService, NetworkState, Overlay, Peer, PublishedPort, Routing, ServiceEndpoint,
};
pub use peers::WATCHED_PEERS_MAX;
pub use planned_restart::announce_restart;
pub use reconnection::Reconnection;
pub use restarter::{RestartOptions, RestartRequest, Restarter};
pub use runtime::{
    ContainerPhase, DatabasePresence, DirectoryContents, Error as RuntimeError, Exit, HeldImage, LogLine,
    LogOptions, LogStream, ObservedProcesses, Runtime, StartedContainer, TaskAssignment, TaskContainer,
    VolumeUser,
};
pub use service_change::ServiceChange;
pub use service_index::ServiceIndex;
pub use step::{RunnerStep, next_step};
pub use tunnel::{Tunnel, TunnelPeer};
pub use wire::assignment::AssignedImage;
