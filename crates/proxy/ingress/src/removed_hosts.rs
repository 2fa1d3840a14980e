//! The hosts that services have lost in a change of their routes. Requests for them count for these services, so that
//! a mistyped host is noticed. Only requests without a route read this.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError, RwLock, Weak};

use load_balancer::Upstream;

const HOSTS_MAX: usize = 64;

/// The latest first.
#[derive(Default)]
pub(crate) struct RemovedHosts(RwLock<VecDeque<(String, Weak<Upstream>)>>);

impl RemovedHosts {
    pub(crate) fn insert(&self, host: &str, upstream: &Arc<Upstream>) {
        let mut hosts = self.0.write().unwrap_or_else(PoisonError::into_inner);
        hosts.push_front((host.to_owned(), Arc::downgrade(upstream)));
        hosts.truncate(HOSTS_MAX);
    }

    pub(crate) fn retain(&self, is_removed: impl Fn(&str) -> bool) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).retain(|(host, _)| is_removed(host));
    }

    /// Returns an upstream of the service that had the host of this authority.
    pub(crate) fn upstream(&self, authority: &[u8]) -> Option<Arc<Upstream>> {
        let name = authority.split(|byte| *byte == b':').next()?;
        let hosts = self.0.read().unwrap_or_else(PoisonError::into_inner);
        hosts.iter().find(|(host, _)| host.as_bytes().eq_ignore_ascii_case(name))?.1.upgrade()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_removed_hosts_have_an_upstream() {
        let (hosts, upstream) = (RemovedHosts::default(), Arc::new(Upstream::new(Arc::default())));

        for number in 0..=HOSTS_MAX {
            hosts.insert(&format!("h{number}.test"), &upstream);
        }
        hosts.retain(|host| host != "h2.test");

        let found = ["h0.test", "H1.test:80", "h2.test", "other.test"]
            .map(|it| hosts.upstream(it.as_bytes()).is_some());
        assert_eq!(found, [false, true, false, false]);
    }
}
