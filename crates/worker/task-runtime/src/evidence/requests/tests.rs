//! Simulated traffic.

use std::time::Duration;

use problem::latency::{AUTHENTICATION_WAIT_MAX, LOG_DELAY, NAMING_TIME_MAX, naming_time};
use problem::node_report::requests::RequestFault::{self, ClientError, RouteReply, Status};
use problem::node_report::requests::RequestOutcomes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::ServiceRequests;

/// The readings of an hour.
const HOUR: usize = 1800;

fn served(successes: u64) -> RequestOutcomes {
    let (has_served, versions) = (successes > 0, [1].into());
    RequestOutcomes { has_arrivals: true, has_served, successes, versions, ..RequestOutcomes::default() }
}

fn errors(fault: RequestFault, count: u64, others: u64) -> RequestOutcomes {
    RequestOutcomes { faults: vec![(fault, count)], ..served(others) }
}

fn refused(fault: RequestFault, count: u64) -> RequestOutcomes {
    let successes = if matches!(fault, ClientError(_)) { count } else { 0 };
    RequestOutcomes {
        refusals: vec![(fault, count)],
        has_served: false,
        repeated_refusals: count,
        ..served(successes)
    }
}

/// Returns the seconds until the state changes, within an hour.
fn change(
    requests: &mut ServiceRequests,
    mut reading: impl FnMut(usize) -> Option<RequestOutcomes>,
) -> Option<usize> {
    let was_failing = requests.failing().is_some();
    let index = (0..HOUR).find(|index| {
        requests.advance(reading(*index), 0);
        requests.failing().is_some() != was_failing
    });
    index.map(|index| 2 * (index + 1))
}

/// Returns a service that has served a request per second for an hour.
fn busy_service() -> ServiceRequests {
    let mut requests = ServiceRequests::default();
    assert_eq!(change(&mut requests, |_| Some(served(2))), None);
    requests
}

/// Returns an hour with a share of errors, 5 % long polls of 30 s, and an update every 5 minutes that fails all requests
/// for 2 s from 10 per second on.
fn random_traffic(per_second: f64, error_share: f64, seed: u64) -> Vec<RequestOutcomes> {
    let mut random = StdRng::seed_from_u64(seed);
    let (mut readings, mut seconds) = (vec![RequestOutcomes::default(); HOUR + 15], 0.0_f64);
    while seconds < 3600.0 {
        let (index, choice) = (seconds as usize / 2, random.random::<f64>());
        readings[index].has_arrivals = true;
        if choice < error_share || (index % 150 == 149 && per_second >= 10.0) {
            readings[index].faults.push((Status(500), 1));
        } else {
            let end = &mut readings[if choice > 0.95 { index + 15 } else { index }];
            (end.has_served, end.successes) = (true, end.successes + 1);
        }
        seconds -= (1.0 - random.random::<f64>()).ln() / per_second;
    }
    readings
}

#[test]
fn share_of_errors_decides_at_any_rate() {
    for (per_second, seeds) in [(0.2, 100), (1.0, 100), (10.0, 20), (1000.0, 2)] {
        for (error_share, is_failing) in [(0.005, false), (0.06, true)] {
            for seed in 0..seeds {
                let mut readings = random_traffic(per_second, error_share, seed).into_iter();

                let seconds = change(&mut ServiceRequests::default(), |_| readings.next());

                assert_eq!(seconds.is_some(), is_failing, "{per_second}/s, {error_share}, seed {seed}");
            }
        }
    }
}

#[test]
fn outage_of_a_busy_service_is_named_in_time_and_ends_with_successes() {
    let without_replica = RequestOutcomes { without_replica: 2, has_ignored: true, ..Default::default() };
    for (reading, expected) in [
        (errors(Status(500), 2, 0), Some(Status(500))),
        (errors(RequestFault::TimedOut, 2, 0), Some(RequestFault::TimedOut)),
        (errors(RequestFault::QueueFull, 4, 1), Some(RequestFault::QueueFull)),
        (errors(RequestFault::Authentication, 2, 0), Some(RequestFault::Authentication)),
        (refused(ClientError(404), 2), Some(ClientError(404))),
        (refused(RouteReply(403), 2), Some(RouteReply(403))),
        (without_replica, Some(RequestFault::NoReplica)),
        (served(0), None),
    ] {
        let mut requests = busy_service();

        let seconds = change(&mut requests, |_| Some(reading.clone())).unwrap();

        let observation = AUTHENTICATION_WAIT_MAX + Duration::from_secs(seconds as u64);
        assert!(naming_time(observation, LOG_DELAY) <= NAMING_TIME_MAX, "{seconds} s: {reading:?}");
        let report = requests.failing().unwrap();
        assert_eq!((report.is_outage, report.is_unanswered), (true, expected.is_none()));
        assert_eq!(report.faults.first().map(|it| it.0), expected);
        assert_eq!(change(&mut requests, |_| Some(reading.clone())), None);
        assert!(change(&mut requests, |_| Some(served(2))).is_some_and(|seconds| seconds <= 6));
    }
}

#[test]
fn rare_errors_end_within_100_seconds_at_one_request_per_second() {
    let mut requests = busy_service();
    let rare =
        |index: usize| Some(if index.is_multiple_of(10) { errors(Status(500), 1, 1) } else { served(2) });
    assert!(change(&mut requests, rare).is_some());
    assert_eq!(change(&mut requests, rare), None);
    requests.advance(rare(0), 0);

    assert_eq!(change(&mut requests, |_| Some(served(2))), Some(100));
}

#[test]
fn service_that_has_never_succeeded_fails_within_a_minute() {
    for (reading, expected) in [
        (refused(ClientError(400), 2), Some(48)),
        (refused(RouteReply(308), 2), Some(48)),
        (refused(RouteReply(403), 2), Some(48)),
        (served(0), Some(48)),
        (RequestOutcomes { has_served: true, ..refused(ClientError(301), 40) }, Some(48)),
        (refused(ClientError(404), 2), Some(48)),
        (RequestOutcomes { repeated_refusals: 0, ..refused(ClientError(404), 2) }, None),
        (RequestOutcomes { repeated_refusals: 0, has_arrivals: false, ..refused(RouteReply(403), 2) }, None),
        (refused(ClientError(401), 2), None),
        (RequestOutcomes { has_ignored: true, ..served(0) }, None),
    ] {
        let mut requests = ServiceRequests::default();

        assert_eq!(change(&mut requests, |_| Some(reading.clone())), expected, "{reading:?}");
        assert!(requests.failing().is_none_or(|report| report.is_outage != report.is_unanswered));
        assert_eq!(change(&mut requests, |_| None), expected.map(|_| 72));
    }
}

#[test]
fn share_of_4xx_is_a_failure_if_an_update_has_raised_it() {
    let reading = |version: u32, count: u64, is_repeated: bool| {
        let (refusals, versions) = (vec![(ClientError(403), count)], [version].into());
        Some(RequestOutcomes {
            refusals,
            versions,
            repeated_refusals: if is_repeated { count } else { 0 },
            ..served(10)
        })
    };
    for (before, version, is_repeated, expected) in
        [(0, 2, true, Some(16)), (1, 2, true, None), (0, 1, true, None), (0, 2, false, None)]
    {
        let mut requests = ServiceRequests::default();
        assert_eq!(change(&mut requests, |_| reading(1, before, true)), None);

        assert_eq!(change(&mut requests, |_| reading(version, 2, is_repeated)), expected);
        assert_eq!(change(&mut requests, |_| reading(version, 2, is_repeated)), None);
        assert_eq!(change(&mut requests, |_| reading(3, 0, false)), expected.map(|_| 2));
    }
}

#[test]
fn refusals_after_the_gap_of_an_update_are_reported_as_such() {
    let mut requests = busy_service();
    let gap = RequestOutcomes { without_replica: 2, has_ignored: true, ..RequestOutcomes::default() };
    let new_version = RequestOutcomes { versions: [2].into(), ..refused(ClientError(400), 2) };
    for _ in 0..5 {
        requests.advance(Some(gap.clone()), 0);
    }
    requests.advance(Some(RequestOutcomes { without_replica: 1, ..new_version.clone() }), 0);

    for _ in 0..8 {
        requests.advance(Some(new_version.clone()), 0);
    }

    assert_eq!(requests.no_success.report(requests.time).unwrap().faults, [(ClientError(400), 18)]);
}

#[test]
fn ejected_replica_fails_until_it_answers() {
    let mut requests = busy_service();
    let reading = RequestOutcomes { consecutive_failures: [("a".to_owned(), 5)].into(), ..served(100) };

    assert_eq!(change(&mut requests, |_| Some(reading.clone())), Some(12));
    assert_eq!(change(&mut requests, |_| Some(reading.clone())), None);
    assert!(requests.failing().is_some_and(|report| report.tasks.contains("a") && !report.is_outage));
    assert_eq!(change(&mut requests, |_| Some(served(100))), Some(2));
}

#[test]
fn outage_with_one_request_a_minute_is_noticed() {
    for (reading, expected) in [(errors(Status(500), 1, 0), 302), (served(0), 422)] {
        let each_minute = |index: usize| index.is_multiple_of(30).then(|| reading.clone());

        assert_eq!(change(&mut ServiceRequests::default(), each_minute), Some(expected));
    }
}

#[test]
fn repeated_bursts_of_errors_fail_only_from_six_readings() {
    for (burst_readings, is_failing) in [(5, false), (6, true)] {
        let reading = |index: usize| {
            let is_in_burst = index % 100 < burst_readings;
            Some(if is_in_burst { errors(Status(500), 1000, 10) } else { served(1000) })
        };

        assert_eq!(change(&mut busy_service(), reading).is_some(), is_failing, "{burst_readings} readings");
    }
}

#[test]
fn repeated_pauses_of_a_busy_service_fail_only_from_16_s() {
    for (pause_readings, is_failing) in [(7, false), (9, true)] {
        let reading = |index: usize| Some(served(if index % 300 < pause_readings { 0 } else { 100 }));

        assert_eq!(change(&mut busy_service(), reading).is_some(), is_failing, "{pause_readings} readings");
    }
}

#[test]
fn long_polls_may_hold_all_requests() {
    let reading = |index: usize| Some(served(if index % 15 == 14 { 60 } else { 0 }));

    assert_eq!(change(&mut ServiceRequests::default(), reading), None);
}

#[test]
fn scan_of_a_quiet_site_is_no_failure() {
    for seed in 0..300_u64 {
        let mut random = StdRng::seed_from_u64(seed);
        let reading = |index: usize| {
            let has_visitor = index == 0 || random.random::<f64>() < [0.002, 0.02, 0.2][seed as usize % 3];
            let scan = (900..1050).contains(&index).then(|| refused(ClientError(404), 20));
            has_visitor.then(|| served(1)).or(scan)
        };

        assert_eq!(change(&mut ServiceRequests::default(), reading), None, "seed {seed}");
    }
}

#[test]
fn report_is_bounded() {
    let services = (0..101).map(|service: u32| {
        let mut requests = ServiceRequests::default();
        let faults = Vec::from_iter((510..530).map(|status| (Status(status), 1)));
        change(&mut requests, |_| Some(RequestOutcomes { faults: faults.clone(), ..served(0) })).unwrap();
        (service.to_string(), requests)
    });

    let section = super::section(&services.collect());

    assert_eq!((section.len(), section["0"].faults.len()), (100, 8));
}

#[test]
fn errors_stay_with_the_version_that_has_produced_them() {
    let reading = |versions: &[u32], failed: &[u32]| {
        Some(RequestOutcomes {
            versions: versions.iter().copied().collect(),
            failed_versions: failed.iter().copied().collect(),
            ..errors(Status(500), 2, 0)
        })
    };
    for (readings, expected) in [
        (vec![reading(&[3], &[2])], 2_u32),
        (vec![reading(&[], &[]), reading(&[3], &[3])], 2),
        (vec![reading(&[2, 3], &[2]), reading(&[2, 3], &[2]), reading(&[3], &[])], 2),
        (vec![reading(&[3], &[3]), reading(&[3], &[3])], 3),
        (vec![reading(&[3], &[]), reading(&[3], &[])], 3),
    ] {
        let mut requests = ServiceRequests::default();
        change(&mut requests, |_| reading(&[2], &[2])).unwrap();

        for outcomes in readings {
            requests.advance(outcomes, 0);
        }

        assert_eq!(Vec::from_iter(requests.failing().unwrap().last_versions), [expected]);
    }
}
