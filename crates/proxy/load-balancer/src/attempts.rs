//! The state of one connection or request, from its first backend to its last.

use std::sync::Arc;

use tokio::time::Instant;

use crate::pool::Preference;
use crate::{BackendGuard, PickError, PoolMember, ResponseClass, Service, TriedBackends, Upstream};

/// The unit of load balancing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unit {
    /// An HTTP request, to which the limit of concurrency applies.
    Request,
    /// A TCP connection or a UDP flow.
    Connection,
}

/// The attempts to serve one connection or request.
#[derive(Debug)]
pub struct Attempts {
    pub tried: TriedBackends,
    pub(crate) unit: Unit,
    pub(crate) preference: Preference,
    /// The [source](crate::Sample::source) of a request whose attempts count for the versions of their backends.
    pub source: Option<u32>,
    /// Equal for the requests of all clients for one path.
    pub path_hash: u32,
    /// Set while a response with status 404 is to be followed by [`Attempts::repeat_on_other_version`].
    pub repeats_not_found: bool,
    /// The backend whose response with status 404 was discarded.
    not_found_on: Option<Arc<PoolMember>>,
    /// The end of its time in the queue, from the first wait on.
    pub(crate) deadline: Option<Instant>,
    pub(crate) had_backend: bool,
    pub(crate) refusals: u32,
    reserved: Option<BackendGuard>,
    has_arrived: bool,
    is_retry: bool,
}

impl Attempts {
    pub fn new(unit: Unit) -> Attempts {
        Attempts {
            tried: TriedBackends::default(),
            unit,
            preference: Preference::Any,
            source: None,
            path_hash: 0,
            repeats_not_found: false,
            not_found_on: None,
            deadline: None,
            had_backend: false,
            refusals: 0,
            reserved: None,
            has_arrived: false,
            is_retry: false,
        }
    }

    /// Creates the attempts of a request that goes to this backend as long as that is usable.
    pub fn sticky(member: &PoolMember) -> Attempts {
        Attempts { preference: Preference::Sticky(member.id), ..Attempts::new(Unit::Request) }
    }

    /// Creates the attempts of a request that goes to no other backend.
    pub fn only(member: &PoolMember) -> Attempts {
        Attempts { preference: Preference::Only(member.id), ..Attempts::new(Unit::Request) }
    }

    /// Prefers another version than that of a backend that lacks an asset. It needs no retry budget, since a page may
    /// have many assets, and it counts for neither version.
    pub fn repeat_on_other_version(&mut self, member: &Arc<PoolMember>) {
        self.preference = Preference::OtherVersion(member.backend.version);
        self.not_found_on = Some(member.clone());
        self.tried = TriedBackends::default();
        (self.source, self.repeats_not_found, self.deadline) = (None, false, None);
    }

    /// Returns the task for the sticky cookie of a response. An asset from another version does not move the session.
    pub fn sticky_task<'a>(&'a self, responder: &'a BackendGuard) -> &'a str {
        &self.not_found_on.as_ref().unwrap_or(responder.member()).backend.task
    }

    /// Records the head of a response, for its backend and for the version of that.
    pub fn record_response(&self, backend: &mut BackendGuard, status: u16, class: ResponseClass) {
        if let Some(source) = self.source {
            backend.member().record_outcome(source, self.path_hash, status, class);
        }
        self.count_for_version(backend.member(), class);
        backend.record_response(class);
    }

    /// Counts the result of a request for the version of a backend. The errors of a fallback are part of its planned stop.
    pub fn count_for_version(&self, member: &PoolMember, class: ResponseClass) {
        if let Some(source) = self.source
            && !member.backend.is_fallback
        {
            member.responses.record(source, class);
        }
    }

    /// Picks the first backend in advance, so that a change of the table cannot take it away. The request does not count
    /// as arrived yet, since its route may still refuse it.
    pub fn reserve(&mut self, upstream: &Upstream) -> Result<(), PickError> {
        self.reserved = Some(upstream.pick(self.unit, self.preference, &self.tried)?);
        Ok(())
    }

    /// Gives up a reservation that counts against a limit or as load.
    pub fn cancel_counted_reservation(&mut self) {
        self.reserved.take_if(|guard| guard.has_permit() || guard.member().service.is_measured());
    }

    /// Returns a backend that was not tried. After [`PickError::Busy`], the caller may [wait](Attempts::wait).
    pub fn next_backend(&mut self, upstream: &Upstream) -> Result<BackendGuard, PickError> {
        let picked =
            self.reserved.take().map_or_else(|| upstream.pick(self.unit, self.preference, &self.tried), Ok);
        match &picked {
            Ok(guard) => {
                self.arrive(&guard.member().service);
                self.await_answer(&guard.member().service);
                self.record(guard);
            }
            Err(_) => {
                let pool = upstream.pool();
                self.arrive(&pool.service);
                if upstream.has_backends() {
                    self.await_answer(&pool.service);
                }
            }
        }
        picked
    }

    /// Returns `true` if the request was already delivered once.
    pub fn is_retry(&self) -> bool {
        self.is_retry
    }

    /// Asks to repeat a request that a backend has received. Returns `true` at most once, since the request may be what
    /// made the backend fail.
    pub fn retry_delivered(&mut self, member: &PoolMember) -> bool {
        let is_granted = !self.is_retry && member.service.withdraw_retry();
        (self.is_retry, self.deadline) = (true, None);
        is_granted
    }

    /// Records that a pooled connection was closed. Its backend may have closed an idle connection, or crashed. It is
    /// tried again only for its sticky clients, or if no other is available.
    pub(crate) fn record_stale_connection(&mut self, member: &PoolMember, upstream: &Upstream) {
        let is_preferred = match self.preference {
            Preference::Any => false,
            Preference::Sticky(id) | Preference::Only(id) => id == member.id,
            Preference::OtherVersion(version) => version != member.backend.version,
        };
        if is_preferred || !upstream.pool().has_available(&self.tried) {
            self.tried.forget(member.id);
        }
    }

    pub(crate) fn record(&mut self, guard: &BackendGuard) {
        self.tried.add(guard.member().id);
        if self.source.is_some() && !self.had_backend && !guard.backend().is_fallback {
            guard.member().responses.record_request();
        }
        self.had_backend = true;
    }

    fn await_answer(&self, service: &Service) {
        if self.source.is_some() {
            service.outcomes.record_arrival();
        }
    }

    fn arrive(&mut self, service: &Service) {
        if !std::mem::replace(&mut self.has_arrived, true) {
            service.record_arrival();
        }
    }
}
