//! The data root and the run directory of a daemon as a whole: their creation, permissions and locks, the format
//! [`version`] and the [`engine_id`].
//!
//! It does not read the subdirectories, which belong to the components.

mod directories;
pub mod engine_id;
mod error;
mod lock;
pub mod version;

pub use directories::{create, create_run_directory};
pub use error::Error;
pub use lock::{DirectoryLock, lock_directory};
