//! The measurement of the load of a service.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// The load of a service on this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// A random number that changes when the counters restart.
    pub epoch: u64,
    /// The time since the counters started.
    pub elapsed: Duration,
    /// The integral of `requests` over time, without requests that began before the measurement. Its increase, divided
    /// by that of `elapsed`, is the mean between two readings.
    pub request_time: Duration,
    /// The HTTP requests that are in flight or queued. An upgraded connection counts until it is closed.
    pub requests: usize,
    /// The TCP connections that are open or queued.
    pub connections: usize,
    /// The requests and connections that are queued.
    pub waiting: usize,
    /// The requests and connections that have arrived.
    pub arrived: u64,
    /// Of these, the ones beyond the length or the timeout of the queue.
    pub rejected: u64,
}

/// The integral of a number of requests over time.
#[derive(Debug)]
pub(crate) struct RequestTimeCounter {
    epoch: u64,
    started_at: Instant,
    updated_at: Instant,
    requests: u32,
    request_time: Duration,
}

impl Default for RequestTimeCounter {
    fn default() -> RequestTimeCounter {
        let now = Instant::now();
        RequestTimeCounter {
            epoch: rand::random(),
            started_at: now,
            updated_at: now,
            requests: 0,
            request_time: Duration::ZERO,
        }
    }
}

impl RequestTimeCounter {
    pub(crate) fn add(&mut self, requests: i32, now: Instant) {
        self.request_time += (now - self.updated_at) * self.requests;
        self.updated_at = now;
        self.requests = self.requests.saturating_add_signed(requests);
    }

    /// Returns a load with the epoch and the times.
    pub(crate) fn read(&mut self, now: Instant) -> Load {
        self.add(0, now);
        Load {
            epoch: self.epoch,
            elapsed: now - self.started_at,
            request_time: self.request_time,
            ..Load::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_and_open_requests_count_with_their_time() {
        let mut counter = RequestTimeCounter::default();
        let start = counter.started_at;
        let at = |milliseconds| start + Duration::from_millis(milliseconds);

        for (requests, time) in [(1, 10), (1, 20), (-1, 25), (-1, 30), (1, 90)] {
            counter.add(requests, at(time));
        }

        let load = counter.read(at(100));
        assert_eq!((load.request_time.as_millis(), load.elapsed.as_millis()), (35, 100));
    }
}
