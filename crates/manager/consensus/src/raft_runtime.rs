//! The runtime for the streams of Raft messages.
//!
//! When thousands of nodes reconnect, tasks of the main runtime wait for longer than the election timeout. A lost quorum would
//! then end the sessions of all other nodes as well.

use std::sync::{Mutex, PoisonError};

use tokio::runtime::{Builder, Handle, Runtime};

use crate::error::StartError;

/// Returns the runtime, whose thread starts with the first call and ends with the process.
pub fn raft_runtime() -> Result<Handle, StartError> {
    static RUNTIME: Mutex<Option<Runtime>> = Mutex::new(None);
    let mut runtime = RUNTIME.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(runtime) = &*runtime {
        return Ok(runtime.handle().clone());
    }
    let built =
        Builder::new_multi_thread().worker_threads(1).thread_name("raft-transport").enable_all().build();
    Ok(runtime.insert(built.map_err(StartError::Thread)?).handle().clone())
}
