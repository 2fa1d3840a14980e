//! Computation of assignments from views. Pure.
//!
//! Most items are the same for many nodes. They belong to a [`Topic`](topic::Topic), and are computed and encoded once.
//! The others are a node's own: its tasks with their templates, secrets and networks, and its settings.

mod changed_keys;
mod data_path;
mod index;
mod own_items;
mod policy;
mod publisher;
mod routes;
mod snapshot;
mod topic;
mod volumes;
mod withdrawal;

use std::collections::BTreeMap;

use model::NodeId;

pub(crate) use publisher::{Publisher, Update};
pub use withdrawal::withdrawn_endpoints;

/// The addresses of managers, by node.
pub type ManagerAddresses = BTreeMap<NodeId, String>;

#[cfg(test)]
mod tests;
