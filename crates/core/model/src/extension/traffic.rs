//! The policy by which proxies distribute the requests of a service.

use std::collections::BTreeSet;
use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;

use super::Reader;
use crate::LabelError;

const QUEUE_TIMEOUT_MAX: Duration = Duration::from_secs(60 * 60);
/// Each port costs an element of an nftables set in the network namespace of every client.
const BALANCED_PORTS_MAX: usize = 16;

/// The load balancing policy of a service. The proxy of each node applies it on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficPolicy {
    /// The limit of HTTP requests in flight to each replica.
    pub max_concurrency: Option<NonZeroU32>,
    /// The limit of requests and connections that wait for a replica.
    pub queue_length: u16,
    pub queue_timeout: Duration,
    /// Set if a request may be repeated once after a replica has received it.
    pub retries_delivered: bool,
    /// The consecutive error responses that eject a replica, if any do.
    pub outlier_errors: Option<NonZeroU32>,
    /// The ports of the virtual IPs on which each HTTP request is balanced.
    pub balanced_ports: BTreeSet<u16>,
}

impl Default for TrafficPolicy {
    fn default() -> Self {
        Self {
            max_concurrency: None,
            queue_length: 2048,
            queue_timeout: Duration::from_secs(30),
            retries_delivered: true,
            outlier_errors: NonZeroU32::new(5),
            balanced_ports: BTreeSet::new(),
        }
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> TrafficPolicy {
    let default = TrafficPolicy::default();
    let count = |text: &str| text.trim().parse().ok().map(NonZeroU32::new);
    let retries = |text: &str| matches!(text.trim(), "0" | "1").then(|| text.trim() == "1");
    TrafficPolicy {
        max_concurrency: reader.value(&label::MAX_CONCURRENCY, count).flatten(),
        queue_length: reader
            .value(&label::QUEUE_LENGTH, |text| text.trim().parse().ok())
            .unwrap_or(default.queue_length),
        queue_timeout: reader.parse(&label::QUEUE_TIMEOUT, queue_timeout).unwrap_or(default.queue_timeout),
        retries_delivered: reader.value(&label::RETRIES, retries).unwrap_or(default.retries_delivered),
        outlier_errors: reader.value(&label::OUTLIER_ERRORS, count).unwrap_or(default.outlier_errors),
        balanced_ports: reader.value(&label::BALANCE_REQUESTS, ports).unwrap_or_default(),
    }
}

fn queue_timeout(text: &str) -> Result<Duration, LabelError> {
    label::value::duration(text.trim())
        .filter(|timeout| (Duration::from_millis(1)..=QUEUE_TIMEOUT_MAX).contains(timeout))
        .ok_or_else(|| LabelError::range(&label::QUEUE_TIMEOUT, text, "use a duration of 1ms to 1h"))
}

fn ports(text: &str) -> Option<BTreeSet<u16>> {
    let ports = text.split(',').map(|port| port.trim().parse().ok().map(NonZeroU16::get));
    ports.collect::<Option<BTreeSet<_>>>().filter(|ports| ports.len() <= BALANCED_PORTS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_and_timeouts_beyond_their_limits_are_refused() {
        let list = |count: u16| (1..=count).map(|port| port.to_string()).collect::<Vec<_>>().join(", ");

        assert_eq!(ports(&list(16)).unwrap().len(), 16);
        for text in [&list(17), "", "0", "80,", "65536", "80:8080"] {
            assert_eq!(ports(text), None, "{text}");
        }
        assert_eq!(queue_timeout("1h"), Ok(QUEUE_TIMEOUT_MAX));
        for text in ["0", "61m", "-1s", "5"] {
            assert!(queue_timeout(text).is_err(), "{text}");
        }
    }
}
