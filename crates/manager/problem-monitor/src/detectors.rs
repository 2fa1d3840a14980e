//! The problems of this manager's own connections: to the other managers, and to the nodes that report.

pub(crate) mod manager;
pub(crate) mod node;
