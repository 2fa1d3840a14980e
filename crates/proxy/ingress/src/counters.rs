//! Traffic counters per port and backend.

use serde::{Deserialize, Serialize};

use crate::{BackendCounters, HttpCounters, Transport};

/// The counters of a published port since it was opened.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PortCounters {
    pub port: u16,
    pub transport: Transport,
    /// The name of the service; empty if it is unknown.
    pub service: String,
    /// Open connections or flows.
    pub active: usize,
    /// Accepted connections or flows.
    pub total: u64,
    /// Connections, requests or flows that failed because there was no backend, or none could be reached.
    pub refused: u64,
    /// Bytes received from clients.
    pub bytes_in: u64,
    /// Bytes sent to clients.
    pub bytes_out: u64,
    /// The requests of an HTTP port.
    pub http: Option<HttpCounters>,
    /// The current backends.
    pub backends: Vec<BackendCounters>,
}
