//! The policy of a service. It is sent to the proxy's process as JSON, so that the serialized names must stay.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The load balancing policy of a service on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// The limit of HTTP requests in flight to each replica.
    pub max_concurrency: Option<NonZeroU32>,
    /// The limit of requests and connections that wait for a replica.
    pub queue_length: u16,
    pub queue_timeout: Duration,
    /// Set if a request may be repeated once after a replica has received it.
    pub retries_delivered: bool,
    /// The consecutive error responses that eject a replica, if any do.
    pub outlier_errors: Option<NonZeroU32>,
    /// Set if requests and connections wait while there is no replica.
    pub holds_from_zero: bool,
    /// Set if the [`Load`](crate::Load) is measured.
    pub is_measured: bool,
}

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            max_concurrency: None,
            queue_length: 2048,
            queue_timeout: Duration::from_secs(30),
            retries_delivered: true,
            outlier_errors: NonZeroU32::new(5),
            holds_from_zero: false,
            is_measured: false,
        }
    }
}
