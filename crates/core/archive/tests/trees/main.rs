//! End-to-end tests of packing, unpacking and copying on a real file system.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod concurrent_changes;
mod hostile;
#[cfg(target_os = "linux")]
mod mirror;
mod round_trip;
mod semantics;
mod support;
