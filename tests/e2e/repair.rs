//! Failures of hosts and networks, the list of problems, and the runbooks.

mod latency;
mod leader_failure;
mod memory_pressure;
mod partition;
mod problems;
mod quorum_loss;
pub mod runbooks;
mod worker_failure;
