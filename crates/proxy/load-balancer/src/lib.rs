//! The choice of a backend for each connection or request of the proxy, and the policies of services.
//!
//! * An [`Upstream`] has the backends of one port or route. It picks the less loaded of two, as a [`BackendGuard`].
//! * [`Attempts`] is the state of one connection or request, from its first backend to its last. [`Attempts::after`]
//!   decides on retries, for all versions of HTTP.
//! * A [`Service`] has what all its upstreams and all threads share: the [`Policy`], the queue, the retry budget,
//!   outlier detection and the [`Load`]. A replica is identified by its task, whatever addresses it has.
//!
//! A backend is ejected in two independent ways: briefly after a failed connection (`backend`), and with all backends of
//! its replica after consecutive error responses (`outlier`).
//!
//! The [`Responses`] of each version of a service are counted and sampled, so that managers can compare them.
//!
//! Under the default policy, a request that succeeds takes no lock of its service unless it is sampled. The crate does no
//! I/O, and knows nothing of other nodes.

mod attempts;
mod backend;
mod backend_registry;
mod held_services;
mod load;
mod member_index;
mod outcomes;
mod outlier;
mod p2c;
mod policy;
mod pool;
mod queue;
mod repeated_errors;
mod responses;
mod retry;
mod retry_budget;
mod service;
mod services;
mod upstream;
mod versions;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use attempts::{Attempts, Unit};
pub use backend::{Backend, BackendCounters, BackendGuard, HttpVersion, PoolMember};
pub use backend_registry::BackendRegistry;
pub use held_services::HeldServices;
pub use load::Load;
pub use outlier::ResponseClass;
pub use p2c::TriedBackends;
pub use policy::Policy;
pub use pool::PickError;
pub use problem::latency::AUTHENTICATION_WAIT_MAX;
pub use problem::node_report::requests::{RequestFault, RequestOutcomes};
pub use queue::Rejection;
pub use responses::{Responses, Sample};
pub use retry::{Decision, Failure, RETRY_BODY_BYTES_MAX, Replay};
pub use service::{Service, ServiceCounters};
pub use services::Services;
pub use upstream::{Upstream, UpstreamCounters};

/// Locks a mutex, also after a panic: that of one request must not fail all others.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
