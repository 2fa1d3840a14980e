//! Metrics of a node: its containers, its host, and the traffic of its published ports.
//!
//! * [`NodeMetrics::write`] writes them for Prometheus. Containers have the names and labels of cAdvisor, and the host has
//!   the names of node-exporter, so that existing dashboards work.
//! * [`NodeMetrics::usage`] returns current usage, and that of the last hour.
//! * [`NodeMetrics::sample`] records the latter, and has to run all the time.
//! * [`NodeMetrics::watch_load`] streams the load of autoscaled services.
//! * [`trace_export`] sends the traces of the ingress proxy to an OpenTelemetry collector.
//!
//! Values are read when they are requested. Between requests, one reading each ten seconds is all that happens.

mod balancer_metrics;
mod container_metrics;
mod history;
mod host_metrics;
mod ingress_metrics;
mod kernel_metrics;
mod layer_sizes;
mod load;
mod node_metrics;
mod procfs;
mod reading;
mod responses;
mod slowdown;
mod standby_metrics;
pub mod trace_export;

pub use history::{SeriesSubject, UsageQuery};
pub use node_metrics::NodeMetrics;
