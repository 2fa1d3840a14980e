//! The one list of problems: the leader computes it, and every manager serves it.
//!
//! * [`ProblemMonitor`]: the controller. The leader fetches the reports of nodes, runs the detectors, and opens and closes
//!   problems. Followers copy its [`Snapshot`], and continue from that if they are elected.
//! * [`ProblemState`]: the list on this manager.
//! * [`outbox`]: the notifications that are due. It is part of the snapshot; [`notification`] sends them.
//!
//! It writes nothing to the log. Problems are thus also found on a full disk, change no version on which a user has based
//! an update, and require no format version.

mod controller;
mod detectors;
mod evaluation;
mod leader;
mod limits;
pub mod notification;
pub mod outbox;
mod reports;
mod request_logs;
mod silence;
mod snapshot;
mod state;
mod tracker;

pub use controller::ProblemMonitor;
pub use snapshot::{Snapshot, SnapshotFile};
pub use state::ProblemState;
