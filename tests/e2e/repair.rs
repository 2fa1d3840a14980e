//! Failures of hosts and networks, the list of problems, and the runbooks.

mod elections;
mod latency;
mod memory_pressure;
mod partition;
mod problems;
mod quorum_loss;
pub mod runbooks;
mod spike;
mod without_managers;
