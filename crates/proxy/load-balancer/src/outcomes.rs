//! What has become of the requests to a service since the last reading, as the evidence of problems.
//!
//! A request that is served only reads this state, except for the first one after a reading.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use problem::node_report::requests::{RequestFault, RequestOutcomes};

use crate::repeated_errors::RepeatedErrors;
use crate::{PoolMember, ResponseClass, Service, Upstream, lock};

#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    has_arrivals: AtomicBool,
    has_ignored: AtomicBool,
    has_served: AtomicBool,
    repeated_refusals: AtomicU64,
    /// The hashes of the latest paths with a 4xx, the latest first.
    refused_paths: Mutex<[u32; 4]>,
    refusals: Mutex<BTreeMap<RequestFault, u64>>,
    without_replica: AtomicU64,
    faults: Mutex<BTreeMap<RequestFault, u64>>,
    failed_versions: Mutex<BTreeSet<u32>>,
    repeated: RepeatedErrors,
}

impl Outcomes {
    pub(crate) fn record_arrival(&self) {
        if !self.has_arrivals.load(Relaxed) {
            self.has_arrivals.store(true, Relaxed);
        }
    }

    fn record_refusal(&self, path_hash: u32, fault: RequestFault) {
        *lock(&self.refusals).entry(fault).or_default() += 1;
        if !fault.is_refusal() {
            return;
        }
        let mut paths = lock(&self.refused_paths);
        if paths.contains(&path_hash) {
            self.repeated_refusals.fetch_add(1, Relaxed);
        } else {
            paths.rotate_right(1);
            paths[0] = path_hash;
        }
    }

    fn record_error(&self, fault: Option<RequestFault>) {
        match fault {
            Some(fault) => *lock(&self.faults).entry(fault).or_default() += 1,
            None => self.has_ignored.store(true, Relaxed),
        }
    }
}

impl PoolMember {
    /// Records the head of the response to a client.
    pub(crate) fn record_outcome(&self, source: u32, path_hash: u32, status: u16, class: ResponseClass) {
        let failures = &self.replica.consecutive_failures;
        let repeated = &self.service.outcomes.repeated;
        match class {
            ResponseClass::Success => {
                repeated.record_success(source);
                let has_served = &self.service.outcomes.has_served;
                if status >= 400 {
                    self.service.outcomes.record_refusal(path_hash, RequestFault::ClientError(status));
                } else if !has_served.load(Relaxed) {
                    has_served.store(true, Relaxed);
                }
                if failures.load(Relaxed) != 0 {
                    failures.store(0, Relaxed);
                }
            }
            // Answers to the unknown methods and versions that scanners send.
            ResponseClass::Error if matches!(status, 501 | 505) => self.service.outcomes.record_error(None),
            ResponseClass::Error if !repeated.record_error(source) => {}
            ResponseClass::Error => {
                failures.fetch_add(1, Relaxed);
                lock(&self.service.outcomes.failed_versions).insert(self.backend.version);
                let fault = if status < 500 { RequestFault::Grpc } else { RequestFault::Status(status) };
                self.service.outcomes.record_error(Some(fault));
            }
        }
    }
}

impl Upstream {
    /// Records a request that the proxy answers itself. It has no fault if the replicas are not the cause.
    pub fn record_local_reply(&self, fault: Option<RequestFault>) {
        if !self.has_backends() {
            self.pool().service.outcomes.without_replica.fetch_add(1, Relaxed);
        }
        self.pool().service.outcomes.record_error(fault.filter(|_| self.has_backends()));
    }

    /// Records a request that its route refuses, or a response that redirects in a loop.
    pub fn record_refusal(&self, path_hash: u32, fault: RequestFault) {
        self.pool().service.outcomes.record_refusal(path_hash, fault);
    }
}

impl Service {
    /// Returns the outcomes since the last call, if there are any.
    pub(crate) fn take_outcomes(&self) -> Option<RequestOutcomes> {
        let Outcomes {
            has_arrivals,
            has_ignored,
            has_served,
            repeated_refusals,
            refused_paths: _,
            refusals,
            without_replica,
            faults,
            failed_versions,
            repeated,
        } = &self.outcomes;
        repeated.end_reading();
        let mut taken = RequestOutcomes {
            has_arrivals: has_arrivals.swap(false, Relaxed),
            has_ignored: has_ignored.swap(false, Relaxed),
            has_served: has_served.swap(false, Relaxed),
            repeated_refusals: repeated_refusals.swap(0, Relaxed),
            refusals: std::mem::take(&mut *lock(refusals)).into_iter().collect(),
            without_replica: without_replica.swap(0, Relaxed),
            successes: self.responses.take_successes(),
            faults: std::mem::take(&mut *lock(faults)).into_iter().collect(),
            failed_versions: std::mem::take(&mut *lock(failed_versions)),
            ..RequestOutcomes::default()
        };
        if taken == RequestOutcomes::default() {
            return None;
        }
        for member in lock(&self.members).one_per_task() {
            taken.versions.insert(member.backend.version);
            let failures = member.replica.consecutive_failures.load(Relaxed);
            if failures > 0 {
                taken.failed_versions.insert(member.backend.version);
                taken.consecutive_failures.insert(member.backend.task.clone(), failures);
            }
        }
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Attempts, Backend, Unit};

    #[test]
    fn refusal_is_repeated_only_if_its_path_is_a_recent_one() {
        for (paths, expected) in [(&[1, 2, 1][..], 1), (&[1, 2, 3, 4, 5, 1], 0)] {
            let outcomes = Outcomes::default();

            paths.iter().for_each(|path| outcomes.record_refusal(*path, RequestFault::ClientError(404)));

            assert_eq!(outcomes.repeated_refusals.into_inner(), expected);
        }
    }

    #[test]
    fn each_outcome_is_read_once() {
        let (upstream, service) = (Upstream::new(Arc::default()), Arc::new(Service::default()));
        upstream.replace(Some(service.clone()), vec![Backend::new(([10, 0, 0, 1], 80).into(), "a")]);

        for status in [500, 200, 404, 501, 500] {
            let mut attempts = Attempts::new(Unit::Request);
            attempts.source = Some(0);
            let mut backend = attempts.next_backend(&upstream).unwrap();
            attempts.record_response(&mut backend, status, ResponseClass::of(status, None));
        }
        upstream.record_local_reply(Some(RequestFault::QueueFull));
        upstream.record_refusal(0, RequestFault::RouteReply(429));

        let taken = service.take_outcomes().unwrap();
        assert_eq!(taken.refusals, [(RequestFault::ClientError(404), 1), (RequestFault::RouteReply(429), 1)]);
        assert_eq!((taken.has_arrivals, taken.successes, taken.consecutive_failures["a"]), (true, 2, 1));
        assert_eq!(taken.faults, [(RequestFault::Status(500), 2), (RequestFault::QueueFull, 1)]);
        assert_eq!(taken.failed_versions, taken.versions);
        assert_eq!(service.take_outcomes(), None);
    }
}
