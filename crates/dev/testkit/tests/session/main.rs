//! Integration tests of agents and a manager, over real TLS on the loopback interface, with a real Raft log and a
//! fake container runtime.

#![allow(clippy::unwrap_used)]

mod agents;
mod authorization;
mod cluster;
mod content_relay;
mod fake_runtime;
mod linearizable_reads;
mod logs;
mod node_calls;
mod protocol;
mod sustained_writes;
