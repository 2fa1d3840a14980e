//! The state of a service on this node, which all its upstreams and all threads share.

use std::num::NonZeroU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::load::RequestTimeCounter;
use crate::member_index::MemberIndex;
use crate::outcomes::Outcomes;
use crate::outlier::{OutlierState, is_outlier};
use crate::queue::Queue;
use crate::responses::Recorders;
use crate::retry_budget::RetryBudget;
use crate::{HeldServices, Load, Policy, PoolMember, ResponseClass, Unit, lock};

/// The state of a service. The default is that of a service without an id.
#[derive(Debug, Default)]
pub struct Service {
    pub(crate) members: Mutex<MemberIndex>,
    pub(crate) queue: Queue,
    pub(crate) responses: Recorders,
    pub(crate) outcomes: Outcomes,
    policy: Mutex<Policy>,
    // Copies of the parts of the policy that each request reads.
    max_concurrency: AtomicU32,
    is_measured: AtomicBool,
    forbids_retries: AtomicBool,
    retry_budget: RetryBudget,
    request_time: Mutex<RequestTimeCounter>,
    arrived: AtomicU64,
    ejections: AtomicU64,
    retries: AtomicU64,
    retries_denied: AtomicU64,
}

/// The state that the backends of one task share.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    /// The requests that count against the limit of concurrency.
    pub(crate) permits: AtomicU32,
    pub(crate) outlier: OutlierState,
    /// The attempts of requests that have failed in any way since its last successful response.
    pub(crate) consecutive_failures: AtomicU32,
}

/// The counters of a service since it was added to the table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceCounters {
    pub name: String,
    /// Requests and connections in the queue.
    pub waiting: u64,
    /// Requests and connections that found the queue full.
    pub queue_overflows: u64,
    pub queue_timeouts: u64,
    /// Replicas that are ejected for their error responses.
    pub ejected: u64,
    pub ejections: u64,
    /// Repetitions of delivered requests.
    pub retries: u64,
    /// Those that the budget did not allow.
    pub retries_denied: u64,
}

impl Service {
    pub(crate) fn new(id: &str, held: Arc<HeldServices>) -> Service {
        Service { queue: Queue::new(id, held), ..Service::default() }
    }

    pub(crate) fn set_policy(&self, policy: Policy) {
        if std::mem::replace(&mut *lock(&self.policy), policy) == policy {
            return;
        }
        self.max_concurrency.store(policy.max_concurrency.map_or(0, NonZeroU32::get), Relaxed);
        self.is_measured.store(policy.is_measured, Relaxed);
        self.forbids_retries.store(!policy.retries_delivered, Relaxed);
        if policy.outlier_errors.is_none() {
            lock(&self.members).all().for_each(|member| member.replica.outlier.restore(Instant::now()));
        }
        self.queue.dispatch();
    }

    pub(crate) fn policy(&self) -> Policy {
        *lock(&self.policy)
    }

    pub(crate) fn max_concurrency(&self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.max_concurrency.load(Relaxed))
    }

    pub(crate) fn is_measured(&self) -> bool {
        self.is_measured.load(Relaxed)
    }

    pub(crate) fn record_arrival(&self) {
        self.retry_budget.deposit();
        if self.is_measured() {
            self.arrived.fetch_add(1, Relaxed);
        }
    }

    /// Starts to measure the time of a request. If it returns `true`, [`Service::end_measurement`] must follow.
    pub(crate) fn begin_measurement(&self, unit: Unit) -> bool {
        let is_measured = unit == Unit::Request && self.is_measured();
        if is_measured {
            lock(&self.request_time).add(1, Instant::now());
        }
        is_measured
    }

    pub(crate) fn end_measurement(&self) {
        lock(&self.request_time).add(-1, Instant::now());
    }

    pub(crate) fn can_retry(&self) -> bool {
        !self.forbids_retries.load(Relaxed) && self.retry_budget.can_withdraw(|| self.sum(PoolMember::active))
    }

    pub(crate) fn withdraw_retry(&self) -> bool {
        if self.forbids_retries.load(Relaxed) {
            return false;
        }
        let is_granted = self.retry_budget.withdraw(|| self.sum(PoolMember::active));
        let counter = if is_granted { &self.retries } else { &self.retries_denied };
        counter.fetch_add(1, Relaxed);
        is_granted
    }

    pub(crate) fn record_response(&self, member: &PoolMember, class: ResponseClass) {
        let outlier = &member.replica.outlier;
        let errors = outlier.record(class);
        // The comparison visits all replicas, so it is not repeated for each further error.
        if errors == 0 || self.policy().outlier_errors.is_none_or(|limit| errors % limit != 0) {
            return;
        }
        // Held until the ejection, so that two threads cannot exceed the share together.
        let members = lock(&self.members);
        if !outlier.is_ejected() && is_outlier_among(&members, member, errors) {
            outlier.eject(Instant::now());
            self.ejections.fetch_add(1, Relaxed);
        }
    }

    /// Records the response to a probe. A replica also returns if the others have become as bad, or too few.
    pub(crate) fn record_probe(&self, member: &PoolMember, class: ResponseClass) {
        let outlier = &member.replica.outlier;
        let errors = outlier.record(class);
        let members = lock(&self.members);
        if errors > 0 && outlier.is_ejected() && is_outlier_among(&members, member, errors) {
            outlier.eject(Instant::now());
        } else {
            outlier.restore(Instant::now());
        }
    }

    pub(crate) fn load(&self) -> Load {
        let present = |unit| self.queue.count(unit) + self.sum(|member| member.active_of(unit));
        let times = lock(&self.request_time).read(Instant::now());
        Load {
            requests: present(Unit::Request),
            connections: present(Unit::Connection),
            waiting: self.queue.length(),
            arrived: self.arrived.load(Relaxed),
            rejected: self.queue.overflows.load(Relaxed) + self.queue.timeouts.load(Relaxed),
            ..times
        }
    }

    pub(crate) fn counters(&self, name: String) -> ServiceCounters {
        let ejected =
            lock(&self.members).one_per_task().filter(|member| member.replica.outlier.is_ejected()).count();
        ServiceCounters {
            name,
            waiting: self.queue.length() as u64,
            queue_overflows: self.queue.overflows.load(Relaxed),
            queue_timeouts: self.queue.timeouts.load(Relaxed),
            ejected: ejected as u64,
            ejections: self.ejections.load(Relaxed),
            retries: self.retries.load(Relaxed),
            retries_denied: self.retries_denied.load(Relaxed),
        }
    }

    fn sum(&self, count: impl Fn(&PoolMember) -> usize) -> usize {
        lock(&self.members).all().map(|member| count(&member)).sum()
    }
}

fn is_outlier_among(members: &MemberIndex, member: &PoolMember, consecutive_errors: u32) -> bool {
    let others = members.one_per_task().filter(|other| !Arc::ptr_eq(&other.replica, &member.replica));
    let needs_samples = member.responses.needs_samples();
    let others = others.filter(|other| !needs_samples || other.backend.version == member.backend.version);
    let (ejected, in_use): (Vec<_>, Vec<_>) = others.partition(|other| other.replica.outlier.is_ejected());
    let error_rates = in_use.iter().map(|other| other.replica.outlier.error_rate()).collect();
    is_outlier(consecutive_errors, error_rates, ejected.len())
}
