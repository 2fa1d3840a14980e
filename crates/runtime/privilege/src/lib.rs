//! Privileges of container processes: capabilities, seccomp filters and the AppArmor profile.
//!
//! [`capability::CapabilitySet`] is computed from Docker's default set and the capabilities that a user adds and
//! drops. [`Seccomp`] selects a seccomp profile, which [`Seccomp::filter`] compiles into a BPF program.
//! [`apparmor`] has the default AppArmor profile.
//!
//! This crate only computes: the process that is to be restricted sets its capabilities and loads the filter itself.

pub mod apparmor;
pub mod capability;
mod seccomp;

pub use seccomp::{Seccomp, SeccompError, SocketRestriction};
