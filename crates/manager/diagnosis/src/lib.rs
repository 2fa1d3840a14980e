//! Finds what is wrong with a cluster, from its state and the reports of its nodes.
//!
//! [`explanation`] says why a service is not in its desired state. [`service_problems`] and [`network_problems`] detect
//! the problems of services, and of the data path, names and routes.
//!
//! All functions are pure: `problem-monitor` collects their input, and tracks problems over time.

pub mod explanation;
pub mod network_problems;
pub mod risk_problems;
pub mod service_problems;
