//! The pauses after status 429, which all pulls of a daemon share.
//!
//! Each rejected task is replaced by one that pulls again, and a registry counts these requests too.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use timing::Backoff;

use crate::error::Error;

/// The maximum also limits `Retry-After`, since a user may have raised the limit.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(10), max: Duration::from_secs(5 * 60) };

/// The URL of a server, and whether requests have credentials, with which its limit is higher.
pub(crate) type Account = (String, bool);

/// The servers that have refused the last request for a manifest. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct RateLimits(Arc<Mutex<BTreeMap<Account, Pause>>>);

#[derive(Debug)]
struct Pause {
    length: Duration,
    ends_at: Instant,
    registry: String,
    reason: String,
}

/// It is state and no setting, so it does not distinguish configurations.
impl PartialEq for RateLimits {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for RateLimits {}

impl RateLimits {
    /// Repeats the last error during a pause. After it, returns `true`, which means that only one attempt is worthwhile.
    pub(crate) fn check(&self, account: &Account, now: Instant) -> Result<bool, Error> {
        match self.lock().get(account) {
            Some(Pause { ends_at, registry, reason, .. }) if *ends_at > now => Err(Error::TooManyRequests {
                registry: registry.clone(),
                reason: reason.clone(),
                retry_after: Some(*ends_at - now + Duration::from_secs(1)),
            }),
            pause => Ok(pause.is_some()),
        }
    }

    /// Records the result of a request. Concurrent requests that fail prolong a pause only once.
    pub(crate) fn record(&self, account: &Account, error: Option<&Error>, now: Instant) {
        let mut pauses = self.lock();
        let Some(Error::TooManyRequests { registry, reason, retry_after }) = error else {
            pauses.remove(account);
            return;
        };
        let last = pauses.get(account);
        if last.is_none_or(|last| last.ends_at <= now) {
            let doubled = last.map_or(BACKOFF.min, |last| BACKOFF.next(last.length));
            let length = doubled.max(retry_after.unwrap_or_default()).min(BACKOFF.max);
            let (registry, reason) = (registry.clone(), reason.clone());
            pauses.insert(account.clone(), Pause { length, ends_at: now + length, registry, reason });
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Account, Pause>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_a_request_succeeds() {
        let (limits, start, account) = (RateLimits::default(), Instant::now(), ("hub".to_owned(), false));
        let error =
            Error::TooManyRequests { registry: "hub".into(), reason: "limit".into(), retry_after: None };
        let at = |second| start + Duration::from_secs(second);

        let sent = Vec::from_iter((0..1000).filter(|second| {
            let is_sent = limits.check(&account, at(*second)).is_ok();
            if is_sent {
                limits.record(&account, Some(&error), at(*second));
            }
            is_sent
        }));

        assert_eq!(sent, [0, 10, 30, 70, 150, 310, 610, 910]);
        assert!(!limits.check(&("hub".to_owned(), true), at(1000)).unwrap());
        limits.record(&account, None, at(1000));
        assert!(!limits.check(&account, at(1000)).unwrap());
    }
}
