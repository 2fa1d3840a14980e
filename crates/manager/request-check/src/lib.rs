//! Compares the HTTP responses of the version of an update with those of the previous one, and stores the verdict.
//!
//! * [`run`] is the controller. While its manager is the leader, it asks all nodes for samples of responses, merges them
//!   (`evidence`), and proposes what pure functions decide (`comparison`, `outage`, `decision`).
//! * A service without proxied requests is judged by those of its frontends (`frontend`).
//! * Plain TCP ports count like routes, but an update gets a verdict from them only if they have carried HTTP.
//!
//! Proxies keep the samples, so that a new leader has the same evidence. The crate neither fails nor completes an update:
//! the orchestrator follows the verdict.

mod comparison;
mod controller;
mod decision;
mod evidence;
mod frontend;
mod gap;
mod outage;

pub use controller::run;
