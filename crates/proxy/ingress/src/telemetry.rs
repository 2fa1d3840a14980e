//! What the ingress proxy records of HTTP requests.
//!
//! * [`HttpMetrics`] counts them by status and duration.
//! * [`Tracer`] keeps the spans of those that are sampled.
//! * [`AccessLog`] writes those of some routes to a file.
//!
//! It exports neither metrics nor spans: the daemon fetches them.

mod access_log;
mod http_metrics;
mod trace_context;
mod tracer;

pub use access_log::{AccessLog, AccessLogEntry, CLIENT_CLOSED_REQUEST};
pub use http_metrics::{HttpCounters, HttpMetrics};
pub use tracer::{Outcome, PendingSpan, Span, Tracer};
