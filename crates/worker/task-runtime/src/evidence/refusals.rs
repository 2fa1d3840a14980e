//! The addresses on its networks that keep refusing the connections of a task.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

use container::CpuActivity;
use engine::Engine;
use network::RefusalMonitor;

/// The number of samples in which a reported address has refused a connection.
const SAMPLES_MIN: u64 = 3;
/// The number of samples without a refusal after which an address is forgotten, or the monitor is closed.
const QUIET_SAMPLES: u64 = 5;
/// The number of samples without a monitor after one has seen only failures of other kinds, such as those on loopback.
const PAUSE_SAMPLES: u64 = 30;
const ADDRESSES_MAX: usize = 8;

/// Observes one task. While its connections succeed, it only reads a counter.
#[derive(Default)]
pub(super) struct Observer {
    subnets: Vec<RangeInclusive<Ipv4Addr>>,
    monitor: Option<RefusalMonitor>,
    activity: CpuActivity,
    history: History,
}

impl Observer {
    pub(super) fn new(subnets: Vec<RangeInclusive<Ipv4Addr>>) -> Self {
        Self { subnets, ..Self::default() }
    }

    pub(super) async fn observe(&mut self, engine: &Engine, id: &str, pid: i32) -> BTreeSet<SocketAddrV4> {
        if self.subnets.is_empty() {
            return BTreeSet::new();
        }
        let mut refusals = self.monitor.as_mut().map(RefusalMonitor::refusals).unwrap_or_default();
        refusals.retain(|address| self.subnets.iter().any(|subnet| subnet.contains(address.ip())));
        let failed_attempts = if self.activity.needs_poll(engine.containers(), id) {
            RefusalMonitor::failed_attempts(pid).unwrap_or(0)
        } else {
            self.history.failed_attempts
        };
        self.history.record(failed_attempts, refusals);
        if !self.history.needs_monitor() {
            self.monitor = None;
        } else if self.monitor.is_none() {
            // After an error, the task is ending, or the next attempt succeeds.
            self.monitor = engine.network().refusal_monitor(id).await.ok().flatten();
        }
        self.history.lasting()
    }
}

/// Times are the numbers of samples.
#[derive(Default)]
struct History {
    now: u64,
    failed_attempts: u64,
    monitored_until: u64,
    paused_until: u64,
    /// The number of samples with a refusal, and the last of them.
    addresses: BTreeMap<SocketAddrV4, (u64, u64)>,
}

impl History {
    fn record(&mut self, failed_attempts: u64, refusals: BTreeSet<SocketAddrV4>) {
        let has_failed = failed_attempts > std::mem::replace(&mut self.failed_attempts, failed_attempts);
        let was_monitored = self.needs_monitor();
        self.now += 1;
        let now = self.now;
        if !refusals.is_empty() || (has_failed && !was_monitored && now >= self.paused_until) {
            (self.monitored_until, self.paused_until) = (now + QUIET_SAMPLES, 0);
        } else if has_failed && was_monitored {
            self.paused_until = now + PAUSE_SAMPLES;
        }
        for address in refusals {
            if self.addresses.len() < ADDRESSES_MAX || self.addresses.contains_key(&address) {
                let entry = self.addresses.entry(address).or_default();
                *entry = (entry.0 + 1, now);
            }
        }
        self.addresses.retain(|_, (_, last)| now < *last + QUIET_SAMPLES);
    }

    fn needs_monitor(&self) -> bool {
        self.now < self.monitored_until
    }

    fn lasting(&self) -> BTreeSet<SocketAddrV4> {
        self.addresses
            .iter()
            .filter(|(_, (count, _))| *count >= SAMPLES_MIN)
            .map(|(address, _)| *address)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use problem::latency::{REFUSAL_DELAY, naming_time};

    use super::*;
    use crate::evidence::containers::INTERVAL_MIN;

    #[test]
    fn packets_are_monitored_only_after_connections_have_failed() {
        let address = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80);
        // `r` is a sample with a refusal, and `o` one with another failure.
        for (samples, is_monitored, is_reported) in [
            ("....", false, false),
            ("rrr", true, false),
            ("rrrr", true, true),
            ("r...r...r...r", true, true),
            ("rrrr.....", false, false),
            ("oooooooo", false, false),
            ("o......rrrr", true, true),
        ] {
            let mut history = History::default();

            for sample in samples.chars() {
                let refusal = (sample == 'r' && history.needs_monitor()).then_some(address);
                history.record(
                    history.failed_attempts + u64::from(sample != '.'),
                    refusal.into_iter().collect(),
                );
            }

            assert_eq!(
                (history.needs_monitor(), !history.lasting().is_empty()),
                (is_monitored, is_reported),
                "{samples}"
            );
        }
    }

    #[test]
    fn closed_port_is_named_within_22_seconds() {
        let (mut history, address) = (History::default(), SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80));

        let samples = (1..100_u32).find(|sample| {
            let refusal = history.needs_monitor().then_some(address);
            history.record(u64::from(*sample), refusal.into_iter().collect());
            !history.lasting().is_empty()
        });

        assert!(naming_time(INTERVAL_MIN * samples.unwrap(), REFUSAL_DELAY) <= Duration::from_secs(22));
    }
}
