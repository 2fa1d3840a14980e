//! Latency, jitter and loss between hosts, also on kernels without netem.
//!
//! The bridge drops the frames of a delayed pair, as in a partition. A process captures them before that, and sends them
//! to the port of the receiver when they are due.

mod forwarder;
mod queue;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::links;
use crate::namespace::PinnedNamespaces;
use crate::state::State;
pub use forwarder::run_forwarder;

const TIME_MAX: Duration = Duration::from_secs(60);
/// The kernel's default.
const GSO_MAX_SEGMENTS: u32 = 65_535;

/// The properties of the path from one host to another.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delay {
    /// The mean time that a frame takes.
    pub time: Duration,
    /// The largest deviation from that time. Frames keep their order.
    pub jitter: Duration,
    pub loss_percent: f64,
}

impl Delay {
    pub(crate) fn validate(&self) -> Result<()> {
        let reason = if self.time > TIME_MAX {
            "the delay must be at most 1m"
        } else if self.jitter > self.time {
            "the jitter must not exceed the delay"
        } else if !(0.0..=100.0).contains(&self.loss_percent) {
            "the loss must be between 0 and 100 percent"
        } else {
            return Ok(());
        };
        Err(Error::Spec(reason.to_owned()))
    }
}

/// Returns the delayed pairs of sender and receiver.
pub(crate) fn pairs(state: &State) -> impl Iterator<Item = ((String, String), Delay)> {
    state
        .delays
        .iter()
        .flat_map(|(from, delays)| delays.iter().map(|(to, delay)| ((from.clone(), to.clone()), *delay)))
}

/// Makes a host with delays send single frames: a packet socket cannot pass on GSO packets of VXLAN.
pub(crate) fn configure_host(namespaces: &PinnedNamespaces, state: &State, host: &str) -> Result<()> {
    let count = if state.delays.contains_key(host) { 1 } else { GSO_MAX_SEGMENTS };
    links::set_gso_max_segments(namespaces, host, count)
}
