//! Rate limits per client, by the generic cell rate algorithm (GCRA): a token bucket in one timestamp.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use route::RateLimit;

/// The limit of clients that are tracked for a route, about 5 MB. Further ones are not limited until there is room.
const CLIENTS_MAX: usize = 100_000;
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct RateLimiter {
    pub(crate) limit: RateLimit,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The time at which the bucket of each client is full again.
    full_at: HashMap<IpAddr, Instant>,
    pruned_at: Option<Instant>,
}

impl RateLimiter {
    pub(crate) fn new(limit: RateLimit) -> RateLimiter {
        RateLimiter { limit, state: Mutex::default() }
    }

    /// Counts a request, or returns the time until the client may send one.
    pub(crate) fn acquire(&self, client: IpAddr, now: Instant) -> Result<(), Duration> {
        // Each step leaves the map consistent.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.pruned_at.is_none_or(|at| now.duration_since(at) >= PRUNE_INTERVAL) {
            state.full_at.retain(|_, full_at| *full_at > now);
            state.pruned_at = Some(now);
        }
        let key = key(client);
        let previous = state.full_at.get(&key).copied();
        let full_at = previous.unwrap_or(now).max(now) + self.limit.period / self.limit.requests.get();
        let wait = full_at.duration_since(now + self.limit.period);
        if !wait.is_zero() {
            return Err(wait);
        }
        if previous.is_some() || state.full_at.len() < CLIENTS_MAX {
            state.full_at.insert(key, full_at);
        }
        Ok(())
    }
}

/// An IPv6 client can choose any address of its /64.
fn key(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_per_minute() -> RateLimiter {
        RateLimiter::new(RateLimit { requests: 2.try_into().unwrap(), period: Duration::from_secs(60) })
    }

    #[test]
    fn each_client_has_a_burst_and_then_the_rate() {
        let (limiter, start) = (two_per_minute(), Instant::now());

        for (client, second, wait) in [
            ("192.0.2.1", 0, 0),
            ("::ffff:192.0.2.1", 0, 0),
            ("192.0.2.1", 1, 29),
            ("2001:db8::1", 1, 0),
            ("2001:db8::2", 1, 0),
            ("2001:db8::3", 1, 30),
            ("192.0.2.1", 30, 0),
            ("192.0.2.1", 30, 30),
        ] {
            let result = limiter.acquire(client.parse().unwrap(), start + Duration::from_secs(second));

            assert_eq!(result.err().unwrap_or_default().as_secs(), wait, "{client} at {second}");
        }
    }

    #[test]
    fn memory_is_bounded_and_released() {
        let (limiter, start) = (two_per_minute(), Instant::now());
        let count = || limiter.state.lock().unwrap().full_at.len();

        (0..CLIENTS_MAX as u32 + 10)
            .for_each(|number| limiter.acquire(number.to_be_bytes().into(), start).unwrap());
        assert_eq!(count(), CLIENTS_MAX);

        limiter.acquire([192, 0, 2, 1].into(), start + Duration::from_secs(60)).unwrap();
        assert_eq!(count(), 1);
    }
}
