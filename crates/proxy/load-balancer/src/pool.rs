//! The choice among the backends of an upstream, under the policy of their service.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use crate::p2c::{Candidate, choose};
use crate::versions::Versions;
use crate::{BackendGuard, PoolMember, Service, TriedBackends, Unit};

/// The limit of backends of other versions that are tried for an asset.
const OTHER_VERSION_ATTEMPTS_MAX: usize = 2;
/// The time before the first held request would time out, from which a fallback gets requests again.
const FALLBACK_MARGIN: Duration = Duration::from_secs(5);

/// An immutable snapshot of the backends of an upstream.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    pub(crate) service: Arc<Service>,
    pub(crate) members: Box<[Arc<PoolMember>]>,
    pub(crate) fallbacks: Vec<Arc<PoolMember>>,
    pub(crate) versions: Versions,
}

/// The backends that a client prefers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Preference {
    Any,
    /// The id of the backend that a sticky cookie names, or that has authenticated the connection.
    Sticky(u64),
    /// The id of the only backend that may be used, even if it is ejected.
    Only(u64),
    /// Those of a version other than this one, even if they are ejected or draining.
    OtherVersion(u32),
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
        preference: Preference,
        tried: &TriedBackends,
        position: Position,
    ) -> Result<Option<BackendGuard>, PickError> {
        let limit = self.service.max_concurrency().filter(|_| unit == Unit::Request);
        let preferred = self.preferred(preference, tried)?;
        if self.members.is_empty() && unit == Unit::Request {
            return self.pick_fallback(tried, limit);
        }
        let member =
            preferred.or_else(|| self.choose(tried, limit)).ok_or_else(|| self.error(tried, limit))?;
        let would_overtake = limit.is_some() && position == Position::Last && self.service.queue.length() > 0;
        if would_overtake || preferred.is_some_and(|member| member.is_full(limit)) {
            return Err(PickError::Busy);
        }
        let is_asset = preferred.is_some() && matches!(preference, Preference::OtherVersion(_));
        let guard = if is_asset { Some(member.begin_despite_drain()) } else { member.begin(unit) };
        let Some(mut guard) = guard else { return Ok(None) };
        // An ejected replica gets its probe, and other requests only as the last resort.
        let needs_probe = unit == Unit::Request && preferred.is_none() && member.replica.outlier.is_ejected();
        if needs_probe && !guard.begin_probe() && self.has_available(tried) {
            return Ok(None);
        }
        // The permit comes last: dropping it locks the queue, which the caller may have locked.
        Ok(limit.is_none_or(|limit| guard.acquire_permit(limit)).then_some(guard))
    }

    /// A fallback may stop at any moment, so that requests rather wait for its successor, unless it drains for too long.
    fn pick_fallback(
        &self,
        tried: &TriedBackends,
        limit: Option<NonZeroU32>,
    ) -> Result<Option<BackendGuard>, PickError> {
        let policy = self.service.policy();
        let hold_time = if policy.holds_from_zero { policy.queue_timeout } else { Duration::ZERO };
        let usable = self.fallbacks.iter().filter(|member| {
            member.age() + FALLBACK_MARGIN >= hold_time
                && !tried.contains(member.id)
                && !member.is_full(limit)
        });
        let member = usable.min_by_key(|member| member.active()).ok_or_else(|| self.error(tried, limit))?;
        let mut guard = member.begin_despite_drain();
        Ok(limit.is_none_or(|limit| guard.acquire_permit(limit)).then_some(guard))
    }

    pub(crate) fn members_and_fallbacks(&self) -> impl Iterator<Item = &Arc<PoolMember>> {
        self.members.iter().chain(&self.fallbacks)
    }

    /// Returns the preferred backend, or `None` if any may be used.
    fn preferred(
        &self,
        preference: Preference,
        tried: &TriedBackends,
    ) -> Result<Option<&Arc<PoolMember>>, PickError> {
        let find = |id: u64| self.members.iter().find(|member| member.id == id && !tried.contains(id));
        Ok(match preference {
            Preference::Sticky(id) => find(id).filter(|member| member.keeps_sticky_clients()),
            Preference::Only(id) => Some(find(id).ok_or(PickError::NoBackend)?),
            Preference::OtherVersion(version) if tried.count() < OTHER_VERSION_ATTEMPTS_MAX => {
                let all = self.members.iter().chain(self.versions.draining());
                all.filter(|member| member.backend.version != version && !tried.contains(member.id))
                    .min_by_key(|member| (matches!(member.state(), Candidate::Ejected(_)), member.active()))
            }
            Preference::Any | Preference::OtherVersion(_) => None,
        })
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
            match state {
                _ if is_excluded => Candidate::Excluded,
                // One hanging request would otherwise keep all others away from a new version until its verdict.
                Candidate::Available(_)
                    if member.responses.needs_requests() && self.versions.are_several() =>
                {
                    Candidate::Available(0)
                }
                Candidate::Available(_) | Candidate::Ejected(_) | Candidate::Excluded => state,
            }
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
