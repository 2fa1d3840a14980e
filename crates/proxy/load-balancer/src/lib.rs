//! The choice of a backend for each connection or request of the proxy.

mod backend;
mod backend_registry;
mod p2c;

pub use backend::{Backend, BackendCounters, BackendGuard, HttpVersion, PoolMember};
pub use backend_registry::BackendRegistry;
pub use p2c::{Candidate, TriedBackends, choose};
