//! The state of one connection or request, from its first backend to its last.

use tokio::time::Instant;

use crate::{BackendGuard, PickError, PoolMember, Service, TriedBackends, Upstream};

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
    /// The id of the backend that a sticky cookie names, or that has authenticated the connection.
    pub(crate) sticky: Option<u64>,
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
            sticky: None,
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
        Attempts { sticky: Some(member.id), ..Attempts::new(Unit::Request) }
    }

    /// Picks the first backend in advance, so that a change of the table cannot take it away. The request does not count
    /// as arrived yet, since its route may still refuse it.
    pub fn reserve(&mut self, upstream: &Upstream) -> Result<(), PickError> {
        self.reserved = Some(upstream.pick(self.unit, self.sticky, &self.tried)?);
        Ok(())
    }

    /// Gives up a reservation that counts against a limit or as load.
    pub fn cancel_counted_reservation(&mut self) {
        self.reserved.take_if(|guard| guard.has_permit() || guard.member().service.is_measured());
    }

    /// Returns a backend that was not tried. After [`PickError::Busy`], the caller may [wait](Attempts::wait).
    pub fn next_backend(&mut self, upstream: &Upstream) -> Result<BackendGuard, PickError> {
        let picked =
            self.reserved.take().map_or_else(|| upstream.pick(self.unit, self.sticky, &self.tried), Ok);
        match &picked {
            Ok(guard) => {
                self.arrive(&guard.member().service);
                self.record(guard);
            }
            Err(_) => self.arrive(&upstream.pool().service),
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
        if self.sticky == Some(member.id) || !upstream.pool().has_available(&self.tried) {
            self.tried.forget(member.id);
        }
    }

    pub(crate) fn record(&mut self, guard: &BackendGuard) {
        self.tried.add(guard.member().id);
        self.had_backend = true;
    }

    fn arrive(&mut self, service: &Service) {
        if !std::mem::replace(&mut self.has_arrived, true) {
            service.record_arrival();
        }
    }
}
