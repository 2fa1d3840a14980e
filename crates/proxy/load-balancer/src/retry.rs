//! What follows when an HTTP request gets no response from a backend. The client's protocol is no input.

use std::time::Duration;

use crate::{Attempts, BackendGuard, PoolMember, ResponseClass, Upstream};

/// The limit of a body that is kept for a retry, as in gRPC for Go. An HTTP/2 backend that does not process a request is
/// sent no more than its initial flow-control window, which is 64 KiB in nginx.
pub const RETRY_BODY_BYTES_MAX: usize = 256 * 1024;
/// The number of refusals after which a backend that refuses is not asked again, and the backoff that each adds.
const REFUSALS_MAX: u32 = 5;
const REFUSAL_BACKOFF: Duration = Duration::from_millis(10);

/// The way in which an attempt has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The connection ended before it took a byte. A reused one was opened for another request.
    Unsent {
        is_reused: bool,
    },
    /// The connection ended later, or the node is down. The request may have been processed.
    Closed {
        is_reused: bool,
    },
    /// The backend ended the connection after earlier requests, and has not processed this one.
    Unprocessed,
    /// The backend has not processed the request, and may accept none at all.
    Refused,
    TimedOut,
    /// The backend sent an invalid response, or reported an internal error in its place.
    Invalid,
}

/// The condition under which a request may be sent again. Interim responses do not change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replay {
    Safe,
    IfUnprocessed,
    /// A part of its body was discarded.
    Impossible,
}

impl Replay {
    /// Returns the condition of a new request. `declared_bytes` is 0 for a body of unknown length.
    pub fn of(is_idempotent: bool, declared_bytes: u64) -> Replay {
        let fits = declared_bytes <= RETRY_BODY_BYTES_MAX as u64;
        if is_idempotent && fits { Replay::Safe } else { Replay::IfUnprocessed }
    }
}

/// The next step of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Retry { backoff: Duration },
    Fail,
}

/// What a failure says about its backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    /// It may get the same request again.
    Healthy,
    /// It has closed an idle connection, or crashed.
    Unknown,
    /// It is avoided for a while.
    Broken,
    /// Only outlier detection may eject it. Under overload all replicas are slow, and avoiding each of them would
    /// leave them idle while requests wait.
    Slow,
    /// The failure counts like an error response.
    Erroneous,
}

/// `replay` is [`Replay::Safe`] only if the policy and the budget allow a second delivery.
fn decide(failure: Failure, replay: Replay, refusals: u32) -> (Decision, Health) {
    let retry = |backoff| match replay {
        Replay::Safe | Replay::IfUnprocessed => Decision::Retry { backoff },
        Replay::Impossible => Decision::Fail,
    };
    match failure {
        Failure::Closed { .. } if replay != Replay::Safe => (Decision::Fail, Health::Broken),
        Failure::Unsent { is_reused } | Failure::Closed { is_reused } => {
            (retry(Duration::ZERO), if is_reused { Health::Unknown } else { Health::Broken })
        }
        Failure::Unprocessed => (retry(Duration::ZERO), Health::Healthy),
        Failure::Refused if refusals < REFUSALS_MAX => (retry(REFUSAL_BACKOFF * refusals), Health::Healthy),
        Failure::Refused => (retry(Duration::ZERO), Health::Broken),
        Failure::TimedOut => (Decision::Fail, Health::Slow),
        Failure::Invalid => (Decision::Fail, Health::Erroneous),
    }
}

impl Attempts {
    /// Returns `true` if [`Failure::Closed`] would be followed by a retry at this moment.
    pub fn would_retry(&self, replay: Replay, member: &PoolMember) -> bool {
        replay == Replay::Safe && !self.is_retry() && member.service.can_retry()
    }

    /// Decides on a request whose attempt has failed before the final response, and records the health of its backend.
    pub fn after(
        &mut self,
        failure: Failure,
        replay: Replay,
        backend: &mut BackendGuard,
        upstream: &Upstream,
        ejection_time: Duration,
    ) -> Decision {
        let needs_budget = matches!(failure, Failure::Closed { .. }) && replay == Replay::Safe;
        let is_denied = needs_budget && !self.retry_delivered(backend.member());
        let replay = if is_denied { Replay::IfUnprocessed } else { replay };
        let (decision, health) = decide(failure, replay, self.refusals);
        self.refusals += u32::from(failure == Failure::Refused);
        let (member, is_closed) = (backend.member(), matches!(failure, Failure::Closed { .. }));
        if !member.is_lost() && (is_closed || !matches!(health, Health::Healthy | Health::Unknown)) {
            self.count_for_version(member, ResponseClass::Error);
        }
        // A replica that has crashed is still ejected, when it refuses the next connection.
        let needs_samples = is_closed && upstream.has_several_versions() && member.responses.needs_samples();
        match health {
            Health::Healthy => self.tried.forget(backend.member().id),
            Health::Unknown => self.record_stale_connection(backend.member(), upstream),
            Health::Broken if needs_samples => backend.count_failure(),
            Health::Broken => backend.record_failure(ejection_time),
            Health::Slow => backend.record_timeout(ejection_time),
            Health::Erroneous => {
                backend.count_failed_request();
                backend.record_class(ResponseClass::Error);
            }
        }
        decision
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;
    use std::sync::Arc;

    use super::*;
    use crate::{Backend, Policy, Service, Unit};

    const EJECTION_TIME: Duration = Duration::from_secs(600);

    #[test]
    fn each_failure_has_one_decision() {
        use Health::{Broken, Erroneous, Healthy, Slow, Unknown};

        let (now, later) = (Duration::ZERO, 4 * REFUSAL_BACKOFF);
        let ([now, later], fail) = ([now, later].map(|backoff| Decision::Retry { backoff }), Decision::Fail);
        for (failure, refusals, safe, if_unprocessed) in [
            (Failure::Unsent { is_reused: true }, 0, (now, Unknown), (now, Unknown)),
            (Failure::Unsent { is_reused: false }, 0, (now, Broken), (now, Broken)),
            (Failure::Closed { is_reused: true }, 0, (now, Unknown), (fail, Broken)),
            (Failure::Closed { is_reused: false }, 0, (now, Broken), (fail, Broken)),
            (Failure::Unprocessed, 9, (now, Healthy), (now, Healthy)),
            (Failure::Refused, 4, (later, Healthy), (later, Healthy)),
            (Failure::Refused, 5, (now, Broken), (now, Broken)),
            (Failure::TimedOut, 0, (fail, Slow), (fail, Slow)),
            (Failure::Invalid, 0, (fail, Erroneous), (fail, Erroneous)),
        ] {
            let replays = [Replay::Safe, Replay::IfUnprocessed, Replay::Impossible];

            let decided = replays.map(|replay| decide(failure, replay, refusals));

            assert_eq!(decided, [safe, if_unprocessed, (fail, if_unprocessed.1)], "{failure:?}");
        }
    }

    /// Returns six replicas that take one request each.
    fn limited_upstream() -> Upstream {
        let (upstream, service) = (Upstream::new(Arc::default()), Arc::new(Service::default()));
        service.set_policy(Policy { max_concurrency: NonZeroU32::new(1), ..Policy::default() });
        let backends = (1..=6).map(|port: u16| Backend::new(([127, 0, 0, 1], port).into(), port.to_string()));
        upstream.replace(Some(service), backends.collect());
        upstream
    }

    fn saturate(upstream: &Upstream) -> Vec<BackendGuard> {
        std::iter::from_fn(|| Attempts::new(Unit::Request).next_backend(upstream).ok()).collect()
    }

    #[test]
    fn timeouts_of_an_overloaded_service_leave_all_replicas_in_use() {
        for timeouts in 1..=6 {
            let upstream = limited_upstream();
            for round in 0..100 {
                let backends = saturate(&upstream);

                assert_eq!(backends.len(), 6, "{timeouts} timeouts in each of {round} rounds");
                for mut backend in backends {
                    if (backend.backend().address.port() + round) % 6 < timeouts {
                        let mut attempts = Attempts::new(Unit::Request);
                        attempts.after(
                            Failure::TimedOut,
                            Replay::Safe,
                            &mut backend,
                            &upstream,
                            EJECTION_TIME,
                        );
                    } else {
                        backend.record_response(ResponseClass::Success);
                    }
                }
            }
        }
    }

    #[test]
    fn replica_that_was_slow_to_accept_is_used_again_with_its_next_response() {
        let upstream = limited_upstream();
        let mut backend = saturate(&upstream).remove(0);
        backend.record_failure(EJECTION_TIME);

        backend.record_response(ResponseClass::Success);
        drop(backend);

        assert_eq!(saturate(&upstream).len(), 6);
    }

    #[test]
    fn timeout_releases_sticky_clients_until_the_next_response() {
        let backend = crate::Backend::new(([127, 0, 0, 1], 80).into(), "task");
        let member = crate::BackendRegistry::default().register(backend, &std::sync::Arc::default());
        let mut guard = member.begin(crate::Unit::Request).unwrap();

        guard.record_timeout(Duration::from_secs(600));

        assert!(!member.keeps_sticky_clients() && !guard.has_failed_recently());
        guard.record_success();
        assert!(member.keeps_sticky_clients());
    }
}
