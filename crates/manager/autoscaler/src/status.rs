//! The load of services in words, for events and `service why`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use model::{LoadSignal, ServiceId};

use crate::observation::ScaleDownBlocker;

/// The total load of a service by one signal, and the target of each replica.
pub(crate) struct SignalLoad {
    pub signal: LoadSignal,
    pub total: f64,
    pub target: f64,
}

impl SignalLoad {
    /// Returns the number of replicas that meets the target. The tolerance is for averages, which only approach a value.
    pub fn replicas(&self) -> u64 {
        (self.total / self.target - 0.001).ceil() as u64
    }
}

impl fmt::Display for SignalLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (total, target) = (self.total, (self.target * 1000.0).round() / 1000.0);
        let plural = if total.round_ties_even() == 1.0 { "" } else { "s" };
        let size = |bytes: f64| format::size::binary(bytes as i64);
        match self.signal {
            LoadSignal::Requests => write!(f, "{total:.0} request{plural} in flight, target {target} each"),
            LoadSignal::Connections => write!(f, "{total:.0} open connection{plural}, target {target} each"),
            LoadSignal::Cpu => write!(f, "{total:.2} CPUs busy, target {target} each"),
            LoadSignal::Memory => write!(f, "{} of memory used, target {} each", size(total), size(target)),
        }
    }
}

pub(crate) struct Status {
    pub loads: Vec<SignalLoad>,
    pub has_traffic: bool,
    /// Set if the load needs more replicas than the maximum.
    pub is_saturated: bool,
    pub blocker: Option<ScaleDownBlocker>,
}

/// The latest observation of each autoscaled service; empty unless this manager is the leader.
#[derive(Default)]
pub struct Statuses(Mutex<BTreeMap<ServiceId, Status>>);

impl Statuses {
    /// Returns the load of a service, and what keeps it from scaling down.
    pub fn describe(&self, service: ServiceId) -> Option<String> {
        let statuses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Status { loads, has_traffic, blocker, is_saturated: _ } = statuses.get(&service)?;
        let mut parts: Vec<String> = loads.iter().map(ToString::to_string).collect();
        if parts.is_empty() {
            parts.push(if *has_traffic { "it has traffic" } else { "no traffic is measured" }.to_owned());
        }
        parts.extend(blocker.as_ref().map(|blocker| match blocker {
            ScaleDownBlocker::Update => "not scaling down during an update".to_owned(),
            ScaleDownBlocker::NoneReady => "not scaling down before a replica is ready".to_owned(),
            ScaleDownBlocker::WarmUp => "not scaling down while replicas warm up".to_owned(),
            ScaleDownBlocker::Unmeasured(node, cause) => {
                format!("not scaling down without the load of node {node} ({cause})")
            }
        }));
        Some(parts.join("; "))
    }

    /// Returns the services whose load needs more replicas than their maximum, with that load.
    pub fn saturated(&self) -> BTreeMap<ServiceId, String> {
        let statuses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let text = |status: &Status| Vec::from_iter(status.loads.iter().map(ToString::to_string)).join("; ");
        statuses.iter().filter(|(_, it)| it.is_saturated).map(|(id, it)| (*id, text(it))).collect()
    }

    pub(crate) fn replace(&self, statuses: BTreeMap<ServiceId, Status>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = statuses;
    }
}
