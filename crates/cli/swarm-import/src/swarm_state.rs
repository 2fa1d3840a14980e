//! Reads the cluster state of Docker Swarm from the directory of a manager.
//!
//! [`read`] decrypts the last Raft snapshot, applies the write-ahead log, and returns a [`State`] with the objects in the JSON
//! of the Engine API. Unlike that API, it includes the content of secrets and the credentials of registries.
//!
//! Files are opened read-only and without locks, so dockerd may run. This module does not ask dockerd whether the state is
//! current, which that of a follower need not be.

mod budget;
mod decode;
mod directory;
mod error;
mod keys;
mod protobuf;
mod schema;
mod state;
mod store;
mod wal;

pub use directory::{read, read_once};
pub use error::{Corruption, Error};
pub use state::{Object, State};
