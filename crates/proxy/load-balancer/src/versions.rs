//! The versions among the backends of an upstream, for assets that only one of them has.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::PoolMember;

/// The time for which the last backends of a version serve its assets after their removal. Their agents wait as long.
const ASSET_GRACE_PERIOD: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// The current backends have more than one version.
    is_mixed: bool,
    /// The last backends of other versions, each with the end of its grace period; the latest first.
    draining: Vec<(Arc<PoolMember>, Instant)>,
}

impl Versions {
    /// Returns the state after a change of the backends.
    pub(crate) fn next(&self, members: &[Arc<PoolMember>], removed: &[&Arc<PoolMember>]) -> Versions {
        let Some(first) = members.first() else { return Versions::default() };
        let mut versions: Vec<u32> = members.iter().map(|member| member.backend.version).collect();
        versions.dedup();
        let now = Instant::now();
        let removed = removed.iter().map(|member| (Arc::clone(member), now + ASSET_GRACE_PERIOD));
        let draining = removed.chain(self.draining.iter().cloned()).filter(|(member, until)| {
            now < *until
                && !member.backend.is_fallback
                && Arc::ptr_eq(&member.service, &first.service)
                && !versions.contains(&member.backend.version)
        });
        Versions { is_mixed: versions.len() > 1, draining: draining.collect() }
    }

    pub(crate) fn are_several(&self) -> bool {
        self.is_mixed || self.draining().next().is_some()
    }

    /// Returns the removed backends that still serve assets.
    pub(crate) fn draining(&self) -> impl Iterator<Item = &Arc<PoolMember>> {
        let current = self.draining.iter().take_while(|(_, until)| Instant::now() < *until);
        current.map(|(member, _)| member).filter(|member| !member.is_lost())
    }
}
