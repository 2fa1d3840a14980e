//! Tests with a real file system and real mounts.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod content;
mod crashes;
mod delivery;
mod identity;
mod import;
mod lifecycle;
mod mounts;
mod project;
mod staging;
mod standby;
mod support;
mod task_options;
