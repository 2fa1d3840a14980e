//! Chooses the notifications of the next request, so that a refused one holds up no other. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use problem::{Detected, Problem};
use tokio::time::Instant;

use super::DeliveryError;
use super::retry::Retry;
use crate::outbox::{Action, Notification};

/// The refusals after which the notification of an ended problem is dropped.
const REFUSALS_MAX: u32 = 10;
/// The time after which an open alert is sent again. By default, Alertmanager resolves it after five minutes.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The results of recent requests to one receiver. The keys are the ids of problems.
#[derive(Default)]
pub(crate) struct Queue {
    /// The failures that may concern any request.
    outage: Option<Retry>,
    failed: BTreeMap<String, Failed>,
    delivered_at: BTreeMap<String, Instant>,
}

#[derive(Default)]
struct Failed {
    attempts: u32,
    /// Half the number of notifications in its last request.
    batch_max: usize,
    /// The failures of requests that had nothing else.
    alone: Option<Retry>,
    /// Those of them that were about the content.
    refusals: u32,
}

impl Queue {
    /// Returns those of all waiting notifications that the next request may have: the ones with the fewest attempts.
    pub fn select(&mut self, mut due: Vec<Notification>, now: Instant) -> Vec<Notification> {
        // Another leader may have delivered what failed here.
        let ids: BTreeSet<&String> = due.iter().map(|it| &it.problem.id).collect();
        self.failed.retain(|id, _| ids.contains(id));
        self.outage.take_if(|_| due.is_empty());
        let waits = |retry: Option<&Retry>| retry.is_some_and(|it| now < it.due_at);
        if waits(self.outage.as_ref().filter(|it| it.pauses_all())) {
            return Vec::new();
        }
        due.retain(|it| !self.failed.get(&it.problem.id).is_some_and(|it| waits(it.alone.as_ref())));
        let rank = |it: &Notification| {
            self.failed.get(&it.problem.id).map_or((0, usize::MAX), |it| (it.attempts, it.batch_max))
        };
        let Some(first @ (_, batch_max)) = due.iter().map(rank).min() else { return due };
        due.into_iter().filter(|it| rank(it) == first).take(batch_max).collect()
    }

    /// Records the result of a request. Also a reset or a status 500 splits it, since its content may be the reason.
    pub fn record(&mut self, batch: &[Notification], result: Result<(), DeliveryError>, now: Instant) {
        let (ids, outage) = (batch.iter().map(|it| it.problem.id.clone()), self.outage.take());
        let Err(error) = result else {
            self.delivered_at.retain(|_, time| now < *time + REPEAT_INTERVAL);
            // Alerts are repeated together. One by one, they would leave no request for those that have failed.
            let first = self.delivered_at.values().next().copied().unwrap_or(now);
            for id in ids {
                self.failed.remove(&id);
                self.delivered_at.insert(id, first);
            }
            return;
        };
        for id in ids.filter(|_| !error.is_about_receiver()) {
            let failed = self.failed.entry(id).or_default();
            failed.attempts += 1;
            failed.batch_max = batch.len().div_ceil(2);
            if batch.len() == 1 {
                failed.alone = Some(Retry::after(failed.alone.take(), error.clone(), now));
                failed.refusals += u32::from(error.is_about_content());
            }
        }
        self.outage = (!error.is_about_content()).then(|| Retry::after(outage, error, now));
    }

    /// Returns the repetition of an open alert, if that is due.
    pub(crate) fn repetition(&self, problem: &Problem, now: Instant) -> Option<Notification> {
        let is_due = self.delivered_at.get(&problem.id).is_none_or(|time| now >= *time + REPEAT_INTERVAL);
        is_due.then(|| Notification { action: Action::Open, problem: problem.clone() })
    }

    /// Returns the ids of the problems whose notification the receiver keeps refusing.
    pub(crate) fn undeliverable(&self) -> impl Iterator<Item = &String> {
        self.failed.iter().filter(|(_, it)| it.refusals >= REFUSALS_MAX).map(|(id, _)| id)
    }

    pub(crate) fn has_failures(&self) -> bool {
        self.outage.is_some() || !self.failed.is_empty()
    }

    pub(crate) fn problem(&self) -> Option<Detected> {
        self.outage
            .iter()
            .chain(self.failed.values().filter_map(|it| it.alone.as_ref()))
            .find_map(Retry::problem)
    }
}

#[cfg(test)]
mod tests {
    use model::WebhookFormat;
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};
    use reqwest::StatusCode;

    use super::*;
    use crate::notification::message::tests::webhook;
    use crate::outbox::{Completeness, Outbox};

    const STATUSES: [StatusCode; 4] = [
        StatusCode::BAD_REQUEST,
        StatusCode::PAYLOAD_TOO_LARGE,
        StatusCode::INTERNAL_SERVER_ERROR,
        StatusCode::TOO_MANY_REQUESTS,
    ];

    /// Returns problems, of which the last five begin later.
    fn problems(random: &mut StdRng) -> Vec<Problem> {
        let problem = |number: i64| {
            let word = if number == 0 || random.random_bool(0.1) { "forbidden" } else { "" };
            let text =
                ["x", "&", "é", "\u{1}"][random.random_range(0..4_usize)].repeat(random.random_range(0..500));
            Problem {
                id: number.to_string(),
                since: number / 15 * 300,
                cause: format!("{word}{text}"),
                ..Problem::default()
            }
        };
        (0..20).map(problem).collect()
    }

    /// Each receiver refuses a word and more than some number of notifications, and fails at random.
    #[test]
    fn hostile_receiver_gets_all_that_it_accepts_once_in_bounded_requests() {
        for (seed, format) in (0..30).zip(WebhookFormat::ALL.into_iter().cycle()) {
            let (mut random, webhook, start) = (StdRng::seed_from_u64(seed), webhook(format), Instant::now());
            let (refusal, count_max) =
                (STATUSES[random.random_range(0..3_usize)], random.random_range(1..8_usize));
            let (problems, mut outbox, mut queue) =
                (problems(&mut random), Outbox::default(), Queue::default());
            let mut missing: BTreeSet<&String> =
                problems.iter().filter(|it| !it.cause.contains("forbidden")).map(|it| &it.id).collect();
            let seconds_max: i64 = if refusal.is_server_error() { 2400 } else { 400 };

            for second in 0.. {
                if missing.is_empty() && queue.problem().is_some() {
                    break;
                }
                assert!(second < seconds_max, "seed {seed}: {missing:?}");
                let now = start + Duration::from_secs(i64::unsigned_abs(second));
                let open: Vec<_> = problems.iter().filter(|it| it.since <= second).collect();
                outbox.observe(&open, Completeness::Complete, 0);
                let mut batch = queue.select(outbox.due(Completeness::Complete, 0), now);
                if batch.is_empty() {
                    continue;
                }
                let body = webhook.request(&mut batch, 0).body;
                assert!(body.len() <= webhook.limits().1, "seed {seed}");
                let fault = random.random_bool(0.1).then(|| STATUSES[random.random_range(0..4_usize)]);
                let is_refused = body.contains("forbidden") || batch.len() > count_max;
                if let Some(status) = fault.or(is_refused.then_some(refusal)) {
                    queue.record(&batch, Err(DeliveryError::Refused { status, retry_after: None }), now);
                } else {
                    assert!(batch.iter().all(|it| missing.remove(&it.problem.id)), "seed {seed}");
                    queue.record(&batch, Ok(()), now);
                    outbox.acknowledge(&batch);
                }
            }
        }
    }

    fn refused(status: u16, retry_after: Option<Duration>) -> DeliveryError {
        DeliveryError::Refused { status: StatusCode::from_u16(status).unwrap_or_default(), retry_after }
    }

    fn notification(number: u64) -> Notification {
        Notification {
            action: Action::Open,
            problem: Problem { id: number.to_string(), ..Problem::default() },
        }
    }

    #[test]
    fn notification_that_always_fails_delays_no_other() {
        for error in [refused(500, None), refused(403, None), DeliveryError::Request("closed".into())] {
            let (mut queue, start, mut failures) = (Queue::default(), Instant::now(), 0);
            let mut due: Vec<u64> = (0..20).collect();

            for second in 0..600 {
                let now = start + Duration::from_secs(second);
                due.extend((second % 100 == 99).then_some(second));
                let batch = queue.select(due.iter().copied().map(notification).collect(), now);
                if batch.iter().any(|it| it.problem.id == "0") {
                    queue.record(&batch, Err(error.clone()), now);
                    failures += 1;
                } else if !batch.is_empty() {
                    queue.record(&batch, Ok(()), now);
                    due.retain(|it| batch.iter().all(|sent| sent.problem.id.parse::<u64>() != Ok(*it)));
                }
                assert!(second < 10 || due.len() == 1, "{error} at {second}");
            }
            assert!(failures < 25 && queue.problem().is_some(), "{error}: {failures}");
        }
    }

    #[test]
    fn receiver_that_is_unreachable_or_asks_for_a_pause_gets_no_other_request() {
        let pause = Some(Duration::from_secs(9));
        for error in [refused(429, None), refused(503, pause), DeliveryError::Unreachable(String::new())] {
            let (mut queue, now) = (Queue::default(), Instant::now());

            queue.record(&[notification(0)], Err(error), now);

            assert!(queue.select(vec![notification(1)], now).is_empty());
        }
    }

    #[test]
    fn alerts_are_repeated_together() {
        let (mut queue, start) = (Queue::default(), Instant::now());

        queue.record(&[notification(0)], Ok(()), start);
        queue.record(&[notification(1)], Ok(()), start + REPEAT_INTERVAL / 2);

        assert!(queue.repetition(&notification(1).problem, start + REPEAT_INTERVAL).is_some());
    }

    #[test]
    fn open_alert_is_repeated_each_minute() {
        let (mut queue, problem, start) = (Queue::default(), Problem::default(), Instant::now());

        for (second, is_due) in [(0, true), (59, false), (60, true), (61, false)] {
            let now = start + Duration::from_secs(second);
            let due = queue.repetition(&problem, now);
            assert_eq!(due.is_some(), is_due, "{second}");
            queue.record(due.as_slice(), Ok(()), now);
        }
    }
}
