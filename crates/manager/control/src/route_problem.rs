//! What keeps a route from working, or makes it unsafe.

use std::fmt;
use std::time::Duration;

/// An entry in the status of a route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteProblem {
    pub fault: RouteFault,
    /// The description, which does not change with time.
    pub text: String,
    /// The time until a failed order is repeated.
    pub retry_in: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteFault {
    Certificate(CertificateFault),
    /// Another service has the URL.
    Conflict,
    /// It refuses all requests, since something that its options name is missing.
    Closed,
    /// It has less protection than its labels suggest.
    Unsafe,
    /// A node cannot listen on its port.
    PortTaken,
    NoTask,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateFault {
    Expired,
    Expiring,
    /// Its secrets cannot be read.
    Invalid,
    /// ACME is disabled, or does not apply to the host.
    NotOrdered,
    /// The first order is in progress.
    Ordering,
    OrderFailed,
    /// No client trusts its issuer.
    Staging,
}

impl RouteProblem {
    pub(crate) fn new(fault: RouteFault, text: impl Into<String>) -> Self {
        Self { fault, text: text.into(), retry_in: None }
    }

    pub(crate) fn of_certificate(fault: CertificateFault, text: impl Into<String>) -> Self {
        Self::new(RouteFault::Certificate(fault), text)
    }
}

impl fmt::Display for RouteProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        let Some(retry_in) = self.retry_in else { return Ok(()) };
        write!(f, " (next attempt within {} min)", retry_in.as_secs().div_ceil(60).max(1))
    }
}
