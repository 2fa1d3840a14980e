//! The retry budget of a service: a token bucket that requests fill, as in Finagle and gRPC.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// In the long run, retries add a fifth to the load at most.
const REQUESTS_PER_RETRY: usize = 5;
/// The retries in a full bucket. There is one more for each request in flight, since a replica fails with all of its
/// requests at once.
const BURST: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    /// The requests that it takes to fill the bucket. While it is full, requests write nothing.
    deficit: AtomicUsize,
}

impl RetryBudget {
    pub(crate) fn deposit(&self) {
        let _full = self.deficit.fetch_update(Relaxed, Relaxed, |deficit| deficit.checked_sub(1));
    }

    pub(crate) fn can_withdraw(&self, in_flight: impl Fn() -> usize) -> bool {
        after_retry(self.deficit.load(Relaxed), in_flight).is_some()
    }

    pub(crate) fn withdraw(&self, in_flight: impl Fn() -> usize) -> bool {
        self.deficit.fetch_update(Relaxed, Relaxed, |deficit| after_retry(deficit, &in_flight)).is_ok()
    }
}

/// Returns the deficit after a retry, if the budget allows one. Counting the requests in flight is costly.
fn after_retry(deficit: usize, in_flight: impl Fn() -> usize) -> Option<usize> {
    let used = deficit.div_ceil(REQUESTS_PER_RETRY);
    (used < BURST || used < BURST + in_flight()).then_some(deficit + REQUESTS_PER_RETRY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_allows_a_burst_and_then_a_fifth_of_the_requests() {
        let budget = RetryBudget::default();
        (0..1000).for_each(|_| budget.deposit());

        let burst = (0..1000).filter(|_| budget.withdraw(|| 30)).count();
        let sustained = (0..1000).inspect(|_| budget.deposit()).filter(|_| budget.withdraw(|| 30)).count();

        assert_eq!((burst, sustained), (130, 200));
    }
}
