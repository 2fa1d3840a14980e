//! The choice among the backends of an upstream, under the policy of their service.

use std::num::NonZeroU32;
use std::sync::Arc;

use crate::p2c::{Candidate, choose};
use crate::{BackendGuard, PoolMember, Service, TriedBackends, Unit};

/// An immutable snapshot of the backends of an upstream.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    pub(crate) service: Arc<Service>,
    pub(crate) members: Box<[Arc<PoolMember>]>,
}

/// The reason for which no backend was picked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PickError {
    /// All backends were tried, or there is none.
    NoBackend,
    /// The client has to wait in the queue.
    Busy,
}

/// The position of a client relative to those in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    /// At the head of its subqueue.
    First,
    /// Not queued yet, and so behind all that are.
    Last,
}

impl Pool {
    /// Picks a backend. Returns `None` if another thread has changed the state of the chosen one meanwhile, so that the
    /// caller has to try again with the current snapshot.
    pub(crate) fn pick(
        &self,
        unit: Unit,
        sticky: Option<u64>,
        tried: &TriedBackends,
        position: Position,
    ) -> Result<Option<BackendGuard>, PickError> {
        let limit = self.service.max_concurrency().filter(|_| unit == Unit::Request);
        let sticky = sticky.filter(|id| !tried.contains(*id)).and_then(|id| {
            self.members.iter().find(|member| member.id == id && member.keeps_sticky_clients())
        });
        let member = sticky.or_else(|| self.choose(tried, limit)).ok_or_else(|| self.error(tried, limit))?;
        let would_overtake = limit.is_some() && position == Position::Last && self.service.queue.length() > 0;
        if would_overtake || sticky.is_some_and(|member| member.is_full(limit)) {
            return Err(PickError::Busy);
        }
        let Some(mut guard) = member.begin(unit) else { return Ok(None) };
        // An ejected replica gets its probe, and other requests only as the last resort.
        let needs_probe = unit == Unit::Request && sticky.is_none() && member.replica.outlier.is_ejected();
        if needs_probe && !guard.begin_probe() && self.has_available(tried) {
            return Ok(None);
        }
        // The permit comes last: dropping it locks the queue, which the caller may have locked.
        Ok(limit.is_none_or(|limit| guard.acquire_permit(limit)).then_some(guard))
    }

    /// Returns `true` if a backend is neither tried nor ejected.
    pub(crate) fn has_available(&self, tried: &TriedBackends) -> bool {
        self.untried(tried).any(|member| matches!(member.state(), Candidate::Available(_)))
    }

    fn choose(&self, tried: &TriedBackends, limit: Option<NonZeroU32>) -> Option<&Arc<PoolMember>> {
        // Waiting for a busy backend is better than using an ejected one.
        let excludes_ejected = limit.is_some() && self.has_available(tried);
        let state = |index: usize| {
            let member = &self.members[index];
            let state = member.state();
            let is_excluded = tried.contains(member.id)
                || member.is_full(limit)
                || excludes_ejected && matches!(state, Candidate::Ejected(_));
            if is_excluded { Candidate::Excluded } else { state }
        };
        choose(self.members.len(), state, |below| rand::random_range(0..below))
            .map(|index| &self.members[index])
    }

    fn error(&self, tried: &TriedBackends, limit: Option<NonZeroU32>) -> PickError {
        let can_wait = match self.members.is_empty() {
            true => self.service.policy().holds_from_zero,
            false => limit.is_some() && self.untried(tried).next().is_some(),
        };
        if can_wait { PickError::Busy } else { PickError::NoBackend }
    }

    fn untried(&self, tried: &TriedBackends) -> impl Iterator<Item = &Arc<PoolMember>> {
        self.members.iter().filter(|member| !tried.contains(member.id))
    }
}
