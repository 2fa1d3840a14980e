//! Scheduled backups of the cluster state.
//!
//! [`BackupSchedule`] is a controller of each manager, and keeps its [`Status`] while the manager does not run.
//!
//! The format of backups and the names of their files belong to the crate `backup`.

mod encryption;
mod error;
mod schedule;
mod status;

pub use encryption::Encryption;
pub use schedule::{BackupConfig, BackupSchedule};
pub use status::{ManagerState, Status};
