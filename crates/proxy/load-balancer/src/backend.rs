//! The runtime state of one backend: its counters, ejection after a failure, and draining.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::p2c::Candidate;
use crate::responses::Recorder;
use crate::service::Replica;
use crate::{ResponseClass, Service, Unit};

/// The next id.
static MEMBERS: AtomicU64 = AtomicU64::new(1);

/// A replica that accepts connections.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Backend {
    pub address: SocketAddr,
    /// The id of its task.
    pub task: String,
    /// Connections and flows to it are opened with the address of their client as the source.
    #[serde(default)]
    pub preserves_client_address: bool,
    /// The version of its task template; 0 if it is unknown.
    #[serde(default)]
    pub version: u32,
    /// It is about to stop. It gets requests only while there is no other backend, and its connections are not reused.
    #[serde(default)]
    pub is_fallback: bool,
}

impl Backend {
    /// Creates a backend that sees the address of the proxy.
    pub fn new(address: SocketAddr, task: impl Into<String>) -> Backend {
        Backend {
            address,
            task: task.into(),
            preserves_client_address: false,
            version: 0,
            is_fallback: false,
        }
    }
}

/// The counters of a backend since it was added to the table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackendCounters {
    pub backend: Backend,
    /// Connections, requests (on HTTP ports) or flows in flight.
    pub active: usize,
    /// Connections, requests or flows that were assigned to it.
    pub total: u64,
    /// Of these, the ones that it refused, did not answer in time, or reset before its first byte.
    pub failed: u64,
    /// Bytes sent to the backend.
    pub bytes_in: u64,
    /// Bytes received from the backend.
    pub bytes_out: u64,
}

/// The state of a backend, shared by all worker threads.
#[derive(Debug)]
pub struct PoolMember {
    /// Unique among all backends since the start of the process.
    pub id: u64,
    pub backend: Backend,
    pub(crate) service: Arc<Service>,
    pub(crate) replica: Arc<Replica>,
    pub(crate) responses: Arc<Recorder>,
    created_at: Instant,
    /// What is in flight, by [`Unit`].
    active: [AtomicUsize; 2],
    total: AtomicU64,
    failed: AtomicU64,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    /// The end of the ejection, in milliseconds after `created_at`.
    ejected_until_ms: AtomicU64,
    /// The time until which sticky clients leave after a timeout, likewise. A response ends it.
    timed_out_until_ms: AtomicU64,
    /// The detected [`HttpVersion`], as one of the constants below.
    http_version: AtomicU8,
    /// The backend is a fallback, or is in no table any more.
    is_draining: AtomicBool,
    /// It is draining because its node is down.
    is_lost: AtomicBool,
    /// Notified when nothing is in flight to a draining backend any more.
    ended: Arc<Notify>,
}

/// The version of HTTP that a backend speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpVersion {
    Http1,
    Http2,
}

const UNKNOWN: u8 = 0;
const HTTP1: u8 = 1;
const HTTP2: u8 = 2;

/// A guard that counts as an active connection, request or flow of a backend until it is dropped.
#[derive(Debug)]
pub struct BackendGuard {
    member: Arc<PoolMember>,
    unit: Unit,
    is_measured: bool,
    /// It counts against the limit of concurrency.
    has_permit: bool,
    /// Its response decides whether an ejected replica returns.
    is_probe: bool,
}

impl PoolMember {
    pub(crate) fn new(
        backend: Backend,
        service: Arc<Service>,
        replica: Arc<Replica>,
        ended: Arc<Notify>,
    ) -> PoolMember {
        PoolMember {
            id: MEMBERS.fetch_add(1, Ordering::Relaxed),
            responses: service.responses.get(backend.version),
            is_draining: AtomicBool::new(backend.is_fallback),
            backend,
            service,
            replica,
            created_at: Instant::now(),
            active: Default::default(),
            total: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            bytes_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            ejected_until_ms: AtomicU64::new(0),
            timed_out_until_ms: AtomicU64::new(0),
            http_version: AtomicU8::new(UNKNOWN),
            is_lost: AtomicBool::new(false),
            ended,
        }
    }

    pub(crate) fn state(&self) -> Candidate {
        let outlier = &self.replica.outlier;
        let is_outlier = outlier.is_ejected() && !outlier.is_probe_due(Instant::now());
        if is_outlier || self.has_failed_recently() {
            Candidate::Ejected(self.active())
        } else {
            Candidate::Available(self.active())
        }
    }

    /// Returns `true` unless the backend fails for other clients too. The errors of a single sticky client all come from
    /// one replica, and must not end the other sessions on it.
    pub(crate) fn keeps_sticky_clients(&self) -> bool {
        !self.has_failed_recently()
            && !self.is_before(&self.timed_out_until_ms)
            && !self.replica.outlier.has_failed_probe()
    }

    pub(crate) fn is_full(&self, limit: Option<NonZeroU32>) -> bool {
        limit.is_some_and(|limit| self.replica.permits.load(Ordering::Relaxed) >= limit.get())
    }

    /// Returns `true` if its service has a limit of one request per replica.
    pub fn is_serial(&self) -> bool {
        self.service.max_concurrency() == Some(NonZeroU32::MIN)
    }

    fn has_failed_recently(&self) -> bool {
        self.is_before(&self.ejected_until_ms)
    }

    fn is_before(&self, until_ms: &AtomicU64) -> bool {
        let until = until_ms.load(Ordering::Relaxed);
        until != 0 && self.age_ms() < until
    }

    /// Returns `true` if its service holds clients, and it was added within the time that these may wait.
    pub fn may_be_starting(&self) -> bool {
        let policy = self.service.policy();
        policy.holds_from_zero && self.age() < policy.queue_timeout
    }

    /// Returns the detected version of HTTP.
    pub fn http_version(&self) -> Option<HttpVersion> {
        match self.http_version.load(Ordering::Relaxed) {
            HTTP1 => Some(HttpVersion::Http1),
            HTTP2 => Some(HttpVersion::Http2),
            _ => None,
        }
    }

    pub fn set_http_version(&self, http_version: HttpVersion) {
        let number = match http_version {
            HttpVersion::Http1 => HTTP1,
            HttpVersion::Http2 => HTTP2,
        };
        self.http_version.store(number, Ordering::Relaxed);
    }

    /// Counts a new connection, request or flow, unless the backend is draining.
    pub(crate) fn begin(self: &Arc<Self>, unit: Unit) -> Option<BackendGuard> {
        // Incremented before the check: either this call sees that the backend is draining, or whoever drains it sees
        // the counter.
        let guard = self.guard(unit);
        if self.is_draining() {
            return None;
        }
        self.total.fetch_add(1, Ordering::Relaxed);
        Some(guard)
    }

    /// Counts a request even if the backend is draining: for an asset that another version lacks, or as a fallback.
    pub(crate) fn begin_despite_drain(self: &Arc<Self>) -> BackendGuard {
        self.total.fetch_add(1, Ordering::Relaxed);
        self.guard(Unit::Request)
    }

    fn guard(self: &Arc<Self>, unit: Unit) -> BackendGuard {
        self.active[unit as usize].fetch_add(1, Ordering::SeqCst);
        let is_measured = self.service.begin_measurement(unit);
        BackendGuard { member: self.clone(), unit, is_measured, has_permit: false, is_probe: false }
    }

    /// Records the result of a probe of an update for the version of this backend.
    pub fn record_update_probe(&self, source: u32, class: ResponseClass) {
        self.responses.record_probe(source, class);
    }

    /// Records a request in a TCP connection for the version of this backend.
    pub fn record_relayed_request(&self) {
        self.responses.record_request();
    }

    /// Records the first bytes that follow such a request, with their status if they begin a final response.
    pub fn record_relayed_response(&self, source: u32, status: Option<u16>) {
        match status {
            Some(status) => self.responses.record(source, ResponseClass::of(status, None)),
            None => self.responses.clear_open_requests(),
        }
    }

    /// Starts draining: no new connections, requests or flows.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Ordering::SeqCst);
    }

    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::SeqCst)
    }

    /// Records that the node of a draining backend is down.
    pub(crate) fn mark_lost(&self) {
        self.is_lost.store(self.is_draining(), Ordering::Relaxed);
    }

    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Returns the number of connections, requests and flows in flight.
    pub fn active(&self) -> usize {
        self.active_of(Unit::Request) + self.active_of(Unit::Connection)
    }

    pub(crate) fn active_of(&self, unit: Unit) -> usize {
        self.active[unit as usize].load(Ordering::SeqCst)
    }

    pub fn counters(&self) -> BackendCounters {
        BackendCounters {
            backend: self.backend.clone(),
            active: self.active(),
            total: self.total.load(Ordering::Relaxed),
            failed: self.failed.load(Ordering::Relaxed),
            bytes_in: self.bytes_in.load(Ordering::Relaxed),
            bytes_out: self.bytes_out.load(Ordering::Relaxed),
        }
    }

    /// Returns the time since it was added to the table.
    pub(crate) fn age(&self) -> Duration {
        self.created_at.elapsed()
    }

    fn age_ms(&self) -> u64 {
        self.age().as_millis() as u64
    }
}

impl BackendGuard {
    pub fn member(&self) -> &Arc<PoolMember> {
        &self.member
    }

    pub fn backend(&self) -> &Backend {
        &self.member.backend
    }

    /// Returns `true` if the backend is avoided after a failure.
    pub fn has_failed_recently(&self) -> bool {
        self.member.has_failed_recently()
    }

    /// Counts a failure that is no reason to avoid the backend.
    pub fn count_failure(&self) {
        self.member.failed.fetch_add(1, Ordering::Relaxed);
        if self.unit == Unit::Request {
            self.count_failed_request();
        }
    }

    pub(crate) fn count_failed_request(&self) {
        self.member.replica.consecutive_failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Records a failure, and ejects the backend for a while.
    pub fn record_failure(&self, ejection_time: Duration) {
        self.count_failure();
        let until = self.member.age_ms() + ejection_time.as_millis() as u64;
        self.member.ejected_until_ms.store(until, Ordering::Relaxed);
    }

    /// Records a timeout. The backend stays in use, but it may hang, so that its sticky clients are balanced again.
    pub(crate) fn record_timeout(&mut self, period: Duration) {
        self.count_failure();
        self.member
            .timed_out_until_ms
            .store(self.member.age_ms() + period.as_millis() as u64, Ordering::Relaxed);
        self.record_class(ResponseClass::Error);
    }

    /// Records a success, which ends the ejection after a failure.
    pub fn record_success(&self) {
        for until in [&self.member.ejected_until_ms, &self.member.timed_out_until_ms] {
            if until.load(Ordering::Relaxed) != 0 {
                until.store(0, Ordering::Relaxed);
            }
        }
    }

    /// Records the head of a response. A backend that answers is no longer avoided, unless it is an outlier.
    pub fn record_response(&mut self, class: ResponseClass) {
        self.record_success();
        self.record_class(class);
    }

    /// Records the result of a request for outlier detection.
    pub(crate) fn record_class(&mut self, class: ResponseClass) {
        match std::mem::take(&mut self.is_probe) {
            true => self.member.service.record_probe(&self.member, class),
            false => self.member.service.record_response(&self.member, class),
        }
    }

    /// Makes this request the probe of its ejected replica. Returns `false` if none is due.
    pub(crate) fn begin_probe(&mut self) -> bool {
        self.is_probe = self.member.replica.outlier.begin_probe(Instant::now());
        self.is_probe
    }

    /// Counts this request against a limit of concurrency. Returns `false` if the replica is at that limit.
    pub(crate) fn acquire_permit(&mut self, limit: NonZeroU32) -> bool {
        let add = |permits| (permits < limit.get()).then(|| permits + 1);
        self.has_permit =
            self.member.replica.permits.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        self.has_permit
    }

    /// Returns `true` if this request counts against a limit of concurrency.
    pub fn has_permit(&self) -> bool {
        self.has_permit
    }

    /// Stops counting against the limit of concurrency, and lets the next request in.
    pub fn release_permit(&mut self) {
        if std::mem::take(&mut self.has_permit) {
            self.member.replica.permits.fetch_sub(1, Ordering::Relaxed);
            self.member.service.queue.dispatch();
        }
    }

    pub fn count_in(&self, bytes: usize) {
        self.member.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn count_out(&self, bytes: usize) {
        self.member.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl Drop for BackendGuard {
    fn drop(&mut self) {
        let before = self.member.active[self.unit as usize].fetch_sub(1, Ordering::SeqCst);
        if before == 1 && self.member.is_draining() {
            self.member.ended.notify_waiters();
        }
        if self.is_probe {
            self.member.replica.outlier.end_probe(Instant::now());
        }
        if self.is_measured {
            self.member.service.end_measurement();
        }
        self.release_permit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> Arc<PoolMember> {
        let address = "127.0.0.1:1".parse().unwrap();
        crate::BackendRegistry::default().register(Backend::new(address, "t"), &Arc::default())
    }

    #[test]
    fn active_count_lasts_until_the_guard_is_dropped() {
        let member = member();

        let first = member.begin(Unit::Request);
        let second = member.begin(Unit::Request);
        assert_eq!(member.state(), Candidate::Available(2));
        drop((first, second));

        assert_eq!(member.state(), Candidate::Available(0));
        assert_eq!(member.counters().total, 2);
    }

    #[test]
    fn draining_backend_finishes_active_requests_and_accepts_no_more() {
        let member = member();
        let guard = member.begin(Unit::Request);

        member.start_draining();

        assert!(member.begin(Unit::Request).is_none());
        assert_eq!((member.active(), member.counters().total), (1, 1));
        drop(guard);
        assert_eq!(member.active(), 0);
    }

    #[test]
    fn ejection_ends_after_a_timeout_or_a_response() {
        let member = member();
        let guard = member.begin(Unit::Request).unwrap();

        guard.record_failure(Duration::from_secs(60));
        assert_eq!(member.state(), Candidate::Ejected(1));
        guard.record_success();
        assert_eq!(member.state(), Candidate::Available(1));
        guard.record_failure(Duration::ZERO);
        assert_eq!(member.state(), Candidate::Available(1));

        assert_eq!(member.counters().failed, 2);
    }
}
