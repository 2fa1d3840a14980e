//! The addresses of tasks that clients may have in their caches.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// The time to live of an answer with the address of a task. A stopping task waits for it.
pub(crate) const TASK_TTL_SECONDS: u32 = 2;
/// Caches that count whole seconds, such as that of nginx, keep an answer for up to a second more.
const LIFETIME: Duration = Duration::from_secs(TASK_TTL_SECONDS as u64 + 1);

#[derive(Debug, Default)]
pub(crate) struct TaskAnswers {
    expiries: BTreeMap<Ipv4Addr, Instant>,
    pruned_at: Option<Instant>,
}

impl TaskAnswers {
    pub fn record(&mut self, addresses: &[Ipv4Addr], now: Instant) {
        if self.pruned_at.is_none_or(|time| time + LIFETIME <= now) {
            self.expiries.retain(|_, expiry| *expiry > now);
            self.pruned_at = Some(now);
        }
        self.expiries.extend(addresses.iter().map(|address| (*address, now + LIFETIME)));
    }

    pub fn remaining(&self, address: Ipv4Addr, now: Instant) -> Duration {
        self.expiries.get(&address).map_or(Duration::ZERO, |expiry| expiry.saturating_duration_since(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_kept_until_its_last_answer_expires() {
        let (mut answers, start) = (TaskAnswers::default(), Instant::now());
        let [old, renewed, unknown] = [1, 2, 3].map(Ipv4Addr::from_bits);

        answers.record(&[old, renewed], start);
        answers.record(&[renewed], start + LIFETIME);

        let remaining = [old, renewed, unknown].map(|address| answers.remaining(address, start + LIFETIME));
        assert_eq!(remaining, [Duration::ZERO, LIFETIME, Duration::ZERO]);
        assert_eq!(answers.expiries.len(), 1);
    }
}
