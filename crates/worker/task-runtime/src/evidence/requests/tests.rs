//! Simulated traffic.

use std::time::Duration;

use problem::latency::{AUTHENTICATION_WAIT_MAX, LOG_DELAY, naming_time};
use problem::node_report::requests::{RequestFault, RequestOutcomes};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::failure_detector::FailureDetector;

/// The readings of an hour.
const HOUR: usize = 1800;

fn successes(successes: u64) -> RequestOutcomes {
    RequestOutcomes { has_arrivals: true, successes, ..RequestOutcomes::default() }
}

fn errors(fault: RequestFault, count: u64, others: u64) -> RequestOutcomes {
    RequestOutcomes { faults: vec![(fault, count)], ..successes(others) }
}

/// Returns the seconds until the state changes, within an hour.
fn change(
    detector: &mut FailureDetector,
    mut reading: impl FnMut(usize) -> Option<RequestOutcomes>,
) -> Option<usize> {
    let was_failing = detector.failing().is_some();
    let index = (0..HOUR).find(|index| {
        detector.advance(reading(*index), 0);
        detector.failing().is_some() != was_failing
    });
    index.map(|index| 2 * (index + 1))
}

/// Returns an hour with 0.5 % errors, 5 % long polls of 30 s, and an update every 5 minutes that fails all requests for
/// 2 s from 10 per second on. For the proxy, a 404 and the upgrade to a WebSocket are successes.
fn ordinary_traffic(per_second: f64, seed: u64) -> Vec<RequestOutcomes> {
    let mut random = StdRng::seed_from_u64(seed);
    let (mut readings, mut seconds) = (vec![RequestOutcomes::default(); HOUR + 15], 0.0_f64);
    let mut failures = 0;
    while seconds < 3600.0 {
        let (index, choice) = (seconds as usize / 2, random.random::<f64>());
        let is_replaced = index % 150 == 149;
        readings[index].has_arrivals = true;
        if choice < 0.005 || (is_replaced && per_second >= 10.0) {
            failures += 1;
            readings[index].faults.push((RequestFault::Status(500), 1));
            readings[index].consecutive_failures.insert((index / 150).to_string(), failures);
        } else if is_replaced {
            readings[index].has_ignored = true;
        } else if choice < 0.055 {
            readings[index + 15].successes += 1;
            readings[index + 15].long_requests += 1;
        } else {
            readings[index].successes += 1;
            if std::mem::take(&mut failures) > 0 {
                readings[index].consecutive_failures.clear();
            }
        }
        seconds -= (1.0 - random.random::<f64>()).ln() / per_second;
    }
    readings
}

#[test]
fn an_hour_of_ordinary_traffic_is_no_failure() {
    for (per_second, seeds) in [(0.2, 100), (1.0, 100), (10.0, 20), (1000.0, 3)] {
        for seed in 0..seeds {
            let mut readings = ordinary_traffic(per_second, seed).into_iter();

            assert_eq!(
                change(&mut FailureDetector::default(), |_| readings.next()),
                None,
                "{per_second}/s, seed {seed}"
            );
        }
    }
}

#[test]
fn failures_begin_within_16_seconds_and_end_with_successes() {
    for (reading, is_unanswered) in [
        (errors(RequestFault::Status(500), 2, 0), false),
        (errors(RequestFault::NotHttp, 2, 0), false),
        (errors(RequestFault::Closed, 2, 0), false),
        (errors(RequestFault::TimedOut, 2, 0), false),
        (errors(RequestFault::QueueFull, 4, 1), false),
        (successes(0), true),
    ] {
        let mut detector = FailureDetector::default();
        assert_eq!(change(&mut detector, |_| Some(successes(2))), None);

        let seconds = change(&mut detector, |_| Some(reading.clone())).unwrap();
        assert!(seconds <= 16 && is_named_within_22_seconds(Duration::ZERO, seconds), "{reading:?}");

        let report = detector.failing().unwrap();
        assert_eq!((report.is_outage, report.is_unanswered), (true, is_unanswered));
        assert_eq!(report.faults.first().map(|it| it.0), reading.faults.first().map(|it| it.0));
        assert_eq!(change(&mut detector, |_| Some(reading.clone())), None);
        assert_eq!(change(&mut detector, |_| Some(successes(2))), Some(6));
    }
}

#[test]
fn ejected_replica_fails_until_it_answers() {
    let (mut detector, mut failures) = (FailureDetector::default(), 0);
    let mut reading = |index: usize| {
        let is_asked = failures < 6 || index.is_multiple_of(15);
        failures += u32::from(is_asked);
        let outcomes = if is_asked { errors(RequestFault::Status(503), 1, 1) } else { successes(2) };
        Some(RequestOutcomes { consecutive_failures: [("a".to_owned(), failures)].into(), ..outcomes })
    };

    assert_eq!(change(&mut detector, &mut reading), Some(12));
    assert_eq!(change(&mut detector, &mut reading), None);
    assert!(detector.failing().is_some_and(|report| report.tasks.contains("a") && !report.is_outage));
    assert_eq!(change(&mut detector, |_| Some(successes(2))), Some(2));
}

#[test]
fn outage_with_one_request_a_minute_is_noticed_and_outlasts_its_visitors() {
    for reading in [errors(RequestFault::Status(500), 1, 0), successes(0)] {
        let mut detector = FailureDetector::default();

        assert_eq!(
            change(&mut detector, |index| index.is_multiple_of(30).then(|| reading.clone())),
            Some(302)
        );
        assert_eq!(change(&mut detector, |_| None), Some(302));
    }
}

#[test]
fn service_that_is_known_for_long_polling_may_hold_all_requests() {
    let answers = RequestOutcomes { long_requests: 60, ..successes(60) };
    let reading = |index: usize| Some(if index.is_multiple_of(30) { answers.clone() } else { successes(0) });

    assert_eq!(change(&mut FailureDetector::default(), reading), None);
}

#[test]
fn report_is_bounded() {
    let detectors = (0..101).map(|service: u32| {
        let mut detector = FailureDetector::default();
        let faults = Vec::from_iter((510..530).map(|status| (RequestFault::Status(status), 1)));
        change(&mut detector, |_| Some(RequestOutcomes { faults: faults.clone(), ..successes(0) })).unwrap();
        (service.to_string(), detector)
    });

    let section = super::section(&detectors.collect());

    assert_eq!((section.len(), section["0"].faults.len()), (100, 8));
}

#[test]
fn node_with_a_part_of_the_requests_reports_its_streak_within_16_seconds() {
    for reading in [errors(RequestFault::Status(500), 1, 0), successes(0)] {
        for period in 2..=5_usize {
            let mut detector = FailureDetector::default();

            for index in 0..8_usize {
                detector.advance(index.is_multiple_of(period).then(|| reading.clone()), 0);
            }

            let report = detector.streak().unwrap();
            assert_eq!((report.successes, report.is_outage, report.is_unanswered), (0, false, false));
            assert_eq!(report.faults.len(), reading.faults.len());
            detector.advance(Some(successes(1)), 0);
            assert_eq!(detector.streak(), None);
        }
    }
}

#[test]
fn ordinary_traffic_on_ten_nodes_has_too_few_streaks_for_the_leader() {
    let mut streaks = [0; HOUR];
    for node in 0..10 {
        let mut detector = FailureDetector::default();
        for (count, reading) in streaks.iter_mut().zip(ordinary_traffic(0.1, node)) {
            detector.advance(Some(reading).filter(|it| *it != RequestOutcomes::default()), 0);
            *count += u32::from(detector.streak().is_some());
        }
    }

    assert!(streaks.iter().all(|count| *count < 3));
}

fn answers(version: u32, served: u64, client_errors: u64) -> Option<RequestOutcomes> {
    let all = successes(served + client_errors);
    let refusals =
        Vec::from_iter((client_errors > 0).then_some((RequestFault::ClientError(404), client_errors)));
    Some(RequestOutcomes { has_served: served > 0, refusals, versions: [version].into(), ..all })
}

#[test]
fn only_4xx_is_a_failure_of_a_new_version_whose_predecessor_has_served() {
    for (served, version, expected) in [(9, 2, Some(18)), (9, 1, None), (1, 2, None)] {
        let mut detector = FailureDetector::default();
        assert_eq!(change(&mut detector, |_| answers(1, served, 2)), None);

        assert_eq!(change(&mut detector, |_| answers(version, 0, 2)), expected);
    }
}

#[test]
fn scanner_after_the_update_of_a_quiet_site_is_no_failure() {
    for seed in 0..300_u64 {
        let mut random = StdRng::seed_from_u64(seed);
        let reading = |index: usize| {
            let served = u64::from(random.random::<f64>() < [0.002, 0.02, 0.2][seed as usize % 3]);
            let scans = if (900..1050).contains(&index) { 20 } else { 0 };
            answers(1 + u32::from(index >= 900), served, scans).filter(|it| it.successes > 0)
        };

        assert_eq!(change(&mut FailureDetector::default(), reading), None, "seed {seed}");
    }
}

#[test]
fn requests_without_a_replica_fail_if_they_are_sustained() {
    let refused = RequestOutcomes { without_replica: 2, has_ignored: true, ..RequestOutcomes::default() };
    for (period, expected) in [(1, Some(16)), (100, None)] {
        let reading = |index: usize| index.is_multiple_of(period).then(|| refused.clone());

        assert_eq!(change(&mut FailureDetector::default(), reading), expected);
    }
}

#[test]
fn first_requests_of_a_version_are_no_outage_while_their_clients_wait() {
    for has_abandoned in [false, true] {
        let mut detector = FailureDetector::default();
        detector.advance(answers(1, 1, 0), 0);
        let reading = |_: usize| answers(2, 0, 0).map(|it| RequestOutcomes { has_abandoned, ..it });

        change(&mut detector, reading).unwrap();
        assert_eq!(detector.failing().unwrap().is_outage, has_abandoned);
        assert_eq!(change(&mut detector, reading), None);
        assert!(detector.failing().unwrap().is_outage);
    }
}

#[test]
fn changed_route_fails_only_if_it_refuses_everybody() {
    use RequestFault::{ClientError, RouteReply};
    // The answer, the reading with the change, the served requests per reading after it, and whether it fails.
    let cases = [
        (ClientError(404), 0, 0, true),
        (RouteReply(403), 0, 0, true),
        (RouteReply(404), 0, 0, true),
        (RouteReply(404), 0, 1, false),
        (RouteReply(429), 0, 0, true),
        (RouteReply(403), 0, 1, false),
        (RouteReply(403), HOUR, 0, false),
        (RouteReply(401), 0, 0, false),
        (RouteReply(302), 0, 0, false),
    ];
    for (seed, (fault, changed_at, served, expected)) in (0..70_u64).zip(cases.into_iter().cycle()) {
        let (mut random, mut detector) = (StdRng::seed_from_u64(seed), FailureDetector::default());
        assert_eq!(change(&mut detector, |_| answers(1, random.random_range(3..9), 1)), None);

        change(&mut detector, |index| {
            let refusals = vec![(fault, random.random_range(1..50))];
            let (has_arrivals, has_route_changed) = (served > 0, index == changed_at);
            Some(RequestOutcomes { refusals, has_arrivals, has_route_changed, ..answers(1, served, 0)? })
        });

        assert_eq!(detector.failing().map(|it| it.faults[0].0), expected.then_some(fault), "seed {seed}");
    }
}

#[test]
fn failing_authentication_is_an_outage() {
    let mut detector = FailureDetector::default();
    let reading = RequestOutcomes { has_arrivals: false, ..errors(RequestFault::Authentication, 2, 0) };

    assert_eq!(change(&mut detector, |_| Some(reading.clone())), Some(12));
    assert!(is_named_within_22_seconds(AUTHENTICATION_WAIT_MAX, 12));
    assert!(detector.failing().unwrap().is_outage);
}

fn is_named_within_22_seconds(wait: Duration, seconds: usize) -> bool {
    naming_time(wait + Duration::from_secs(seconds as u64), LOG_DELAY) <= Duration::from_secs(22)
}

#[test]
fn full_queue_between_successes_is_named_within_22_seconds() {
    // One request arrives per second, and two of each period find a free replica.
    for (period, phase) in [(6, 0), (6, 1), (7, 0), (7, 1)] {
        let seconds = change(&mut FailureDetector::default(), |index| {
            let served = (0..2_usize).filter(|it| (2 * index + it + phase) % period < 2).count() as u64;
            Some(errors(RequestFault::QueueFull, 2 - served, served))
        });

        assert!(is_named_within_22_seconds(Duration::ZERO, seconds.unwrap()), "{period} {phase}");
    }
}

#[test]
fn service_that_has_never_answered_fails_within_16_seconds() {
    for has_abandoned in [false, true] {
        let mut detector = FailureDetector::default();
        let reading = |_: usize| answers(1, 0, 0).map(|it| RequestOutcomes { has_abandoned, ..it });

        assert_eq!(change(&mut detector, reading), Some(16));
        assert_eq!(detector.failing().unwrap().is_outage, has_abandoned);
    }
}

#[test]
fn errors_stay_with_the_version_that_has_produced_them() {
    let reading = |versions: &[u32], failed: &[u32]| {
        Some(RequestOutcomes {
            versions: versions.iter().copied().collect(),
            failed_versions: failed.iter().copied().collect(),
            ..errors(RequestFault::Status(500), 2, 0)
        })
    };
    for (readings, expected) in [
        (vec![reading(&[3], &[2])], 2_u32),
        (vec![reading(&[], &[]), reading(&[3], &[3])], 2),
        (vec![reading(&[2, 3], &[2]), reading(&[2, 3], &[2]), reading(&[3], &[])], 2),
        (vec![reading(&[3], &[3]), reading(&[3], &[3])], 3),
        (vec![reading(&[3], &[]), reading(&[3], &[])], 3),
    ] {
        let mut detector = FailureDetector::default();
        change(&mut detector, |_| reading(&[2], &[2])).unwrap();

        for outcomes in readings {
            detector.advance(outcomes, 0);
        }

        assert_eq!(Vec::from_iter(detector.failing().unwrap().last_versions.clone()), [expected]);
    }
}

#[test]
fn only_404_without_a_change_fails_if_it_continues_the_served_requests() {
    // The readings before the first 404, their number per reading, and the seconds until it fails.
    for (gap, count, expected) in [(0, 4, Some(60)), (5, 4, None), (0, 1, None), (0, 40, None)] {
        let mut detector = FailureDetector::default();
        assert_eq!(change(&mut detector, |_| answers(1, 4, 0)), None);

        assert_eq!(change(&mut detector, |index| answers(1, 0, count).filter(|_| index >= gap)), expected);
    }
}

#[test]
fn steady_scanner_is_no_failure_when_the_visitors_leave() {
    let reading = |index: usize| {
        if index < 100 && index.is_multiple_of(2) { answers(1, 2, 0) } else { answers(1, 0, 2) }
    };

    assert_eq!(change(&mut FailureDetector::default(), reading), None);
}
