//! The load of services between two readings of the counters of the proxy; pure.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::extension::ProxyLoad;
use ingress::Load;

/// The time for which a service is reported after its last traffic, since the leader looks only at the latest report.
const LINGER: Duration = Duration::from_millis(500);

/// The last counters of each service, and the time in their epoch until which it is reported.
#[derive(Default)]
pub(super) struct ProxySampler(BTreeMap<String, (Load, Duration)>);

impl ProxySampler {
    /// Returns the services that have traffic.
    pub fn measure(&mut self, counters: BTreeMap<String, Load>) -> BTreeMap<String, ProxyLoad> {
        let (mut previous, mut loads) = (std::mem::take(&mut self.0), BTreeMap::new());
        for (service, now) in counters {
            let known = previous.remove(&service).filter(|(before, _)| before.epoch == now.epoch);
            let (before, mut reported_until) = known.unwrap_or((now, Duration::ZERO));
            if now.requests + now.connections > 0 || now.arrived != before.arrived {
                reported_until = now.elapsed + LINGER;
            }
            if now.elapsed < reported_until {
                loads.insert(service.clone(), load_between(&before, &now));
            }
            self.0.insert(service, (now, reported_until));
        }
        loads
    }
}

fn load_between(before: &Load, now: &Load) -> ProxyLoad {
    let elapsed = now.elapsed.saturating_sub(before.elapsed);
    // The mean has less noise, but lags behind a queue that grows.
    let requests = match now.waiting > 0 || elapsed.is_zero() {
        true => now.requests as f64,
        false => now.request_time.saturating_sub(before.request_time).div_duration_f64(elapsed),
    };
    let rejected = now.rejected.saturating_sub(before.rejected);
    let admitted = now.arrived.saturating_sub(before.arrived).saturating_sub(rejected);
    ProxyLoad {
        // By Little's law, if rejected requests took as long as the others.
        requests: requests + requests.max(1.0) * rejected as f64 / admitted.max(1) as f64,
        held_connections: now.waiting.min(now.connections) as f64,
        has_backlog: now.waiting > 0 || rejected > 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_the_mean_or_the_backlog_and_includes_rejected_requests() {
        let later = Load { elapsed: Duration::from_secs(1), ..Load::default() };
        let busy = Load { request_time: Duration::from_secs(4), arrived: 300, ..later };
        for (now, expected) in [
            (later, None),
            (Load { arrived: 1, ..later }, Some((0.0, false))),
            (busy, Some((4.0, false))),
            (Load { requests: 30, waiting: 22, ..busy }, Some((30.0, true))),
            (Load { rejected: 200, ..busy }, Some((12.0, true))),
            (Load { epoch: 1, requests: 2, rejected: 200, ..busy }, Some((2.0, false))),
        ] {
            let mut sampler = ProxySampler::default();
            sampler.measure([("web".to_owned(), Load::default())].into());

            let loads = sampler.measure([("web".to_owned(), now)].into());

            assert_eq!(loads.get("web").map(|load| (load.requests, load.has_backlog)), expected, "{now:?}");
        }
    }
}
