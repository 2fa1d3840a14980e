//! Decides from the last hour of a service whether its requests are far slower than before. Pure.
//!
//! That is so when slow requests have taken the place of fast ones. Long polls, streams and downloads are slow too, but
//! they come beside the fast requests, or are all that remains at night.

use engine_json::extension::{INTERVAL_SECONDS, IngressPoint};
use problem::node_report::requests::SlowRequests;
use prometheus_text::DURATION_BOUNDS_SECONDS;

use crate::reading::Traffic;

/// A slow request takes this many times the usual duration, and at least [`SLOW_SECONDS_MIN`].
const SLOW_FACTOR: f64 = 4.0;
const SLOW_SECONDS_MIN: f64 = 1.0;
/// The usual duration is this percentile of the requests before a slowdown. In each of its intervals, the same
/// percentile is slow.
const PERCENTILE: u64 = 25;
/// The number of requests before a slowdown, and of slow ones, below which nothing is reported.
const REQUESTS_MIN: u64 = 5;
const SLOW_SLOTS_MIN: usize = 2;
/// The intervals before a slowdown with whose rates it is compared: ten minutes.
const EARLIER_SLOTS: usize = 60;
/// The intervals over which a rate of arrivals is measured.
const RATE_SLOTS: usize = 3;
/// The factor by which two rates have to differ.
const RATE_TOLERANCE: f64 = 1.1;
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// The first slow interval of a series, and the buckets of the durations before it and from it on.
struct ChangePoint {
    index: usize,
    usual_bucket: usize,
    first_slow_bucket: usize,
}

/// Returns the slowdown that lasts until the last interval of a series, which has this slot.
pub(crate) fn find(series: &[&Traffic], last_slot: u64) -> Option<SlowRequests> {
    let ChangePoint { index: start, usual_bucket, first_slow_bucket } = find_start(series)?;
    let slow = |traffic: &Traffic| traffic.point.durations.iter().skip(first_slow_bucket).sum::<u64>();
    let fast = |traffic: &Traffic| traffic.point.durations.iter().take(first_slow_bucket).sum::<u64>();
    let (earlier, present) = (&series[start.saturating_sub(EARLIER_SLOTS)..start], &series[start..]);
    // The intervals in which the load has already risen would raise the usual rate.
    let is_calm =
        |it: &&Traffic| it.point.percentile_bucket(50).is_some_and(|median| median <= usual_bucket + 1);
    let calm = Vec::from_iter(earlier.iter().copied().filter(is_calm));
    let has_lasted = present.iter().filter(|it| slow(it) > 0).count() >= SLOW_SLOTS_MIN
        && present.iter().map(|it| slow(it)).sum::<u64>() >= REQUESTS_MIN;
    let has_replaced_fast_ones =
        mean(present, slow) > 2.0 * mean(&calm, slow) && 2.0 * mean(present, fast) < mean(&calm, fast);
    if !has_lasted || !has_replaced_fast_ones {
        return None;
    }

    let latest = &series[(series.len() - 1).saturating_sub(RATE_SLOTS).max(start - 1)..];
    let median_bucket = sum(&latest[1..]).percentile_bucket(50).unwrap_or(0).max(first_slow_bucket);
    // Replicas that were removed during an interval have served a part of it.
    let capacity = series[start.saturating_sub(EARLIER_SLOTS)..]
        .windows(2)
        .map(|pair| successes(pair[1]) as f64 / pair[0].replicas.max(pair[1].replicas).max(1) as f64);
    let per_replica = calm.iter().map(|it| it.point.requests as f64 / it.replicas.max(1) as f64);
    let expected = per_replica.sum::<f64>() / calm.len() as f64 * present[0].replicas as f64;
    // The standard deviation of the difference between two means of random arrivals.
    let noise = (expected / calm.len() as f64 + expected / present.len() as f64).sqrt();
    let clearly_more = |deviations: f64| (expected * RATE_TOLERANCE).max(expected + deviations * noise);
    let first_slot = (last_slot + 1).saturating_sub(present.len() as u64);
    let interval = INTERVAL_SECONDS as f64;
    Some(SlowRequests {
        since: i64::try_from(first_slot * INTERVAL_SECONDS * 1000).unwrap_or(i64::MAX),
        seconds: *DURATION_BOUNDS_SECONDS.get(median_bucket - 1)?,
        usual_seconds: *DURATION_BOUNDS_SECONDS.get(usual_bucket)?,
        arrival_rate: arrivals(latest) / interval,
        usual_rate: mean(&calm, |it| it.point.requests) / interval,
        replica_capacity: capacity.fold(0.0, f64::max) / interval,
        has_load_risen: is_overload(present, expected, arrivals(&series[start - 1..]) > clearly_more(2.0)),
        has_throughput_risen: mean(present, successes) > clearly_more(1.0),
        // The interval in which replicas were lost may still count as calm.
        usual_replicas: calm.iter().rev().take(RATE_SLOTS).map(|it| it.replicas).max()?,
        first_replicas: present[0].replicas,
    })
}

/// Finds the earliest interval from which all are slow. Only those before it define the usual duration, so that a
/// slowdown never becomes its own baseline. An interval in which no request ends neither begins nor ends it.
fn find_start(series: &[&Traffic]) -> Option<ChangePoint> {
    let buckets = Vec::from_iter(series.iter().map(|it| it.point.percentile_bucket(PERCENTILE)));
    let (mut before, mut lowest) = (IngressPoint::default(), None);
    for (index, traffic) in series.iter().enumerate() {
        // The lowest value so far, which a gradual slowdown does not raise.
        let usual = before.percentile_bucket(PERCENTILE).filter(|_| before.requests >= REQUESTS_MIN);
        lowest = lowest.into_iter().chain(usual).min();
        if let Some(usual_bucket) = lowest
            && let Some(first_slow_bucket) = first_slow_bucket(usual_bucket)
            && buckets[index].is_some()
            && buckets[index..].iter().flatten().all(|bucket| *bucket >= first_slow_bucket)
        {
            return Some(ChangePoint { index, usual_bucket, first_slow_bucket });
        }
        // Errors are often fast, and say nothing about the usual duration.
        if 2 * traffic.point.errors < traffic.point.requests {
            before.add(&traffic.point);
        }
    }
    None
}

fn first_slow_bucket(usual_bucket: usize) -> Option<usize> {
    let limit = (DURATION_BOUNDS_SECONDS.get(usual_bucket)? * SLOW_FACTOR).max(SLOW_SECONDS_MIN);
    Some(DURATION_BOUNDS_SECONDS.iter().position(|bound| *bound >= limit)? + 1)
}

/// Returns `true` if replicas get more requests than are `expected` in an interval, and have not become slower at serving
/// them. A slow database lowers their throughput instead, and the retries of its clients fail.
fn is_overload(present: &[&Traffic], expected: f64, has_more_arrivals: bool) -> bool {
    let (first, last) = (present[0], present[present.len() - 1]);
    let has_kept_throughput = present.iter().any(|it| successes(it) as f64 * RATE_TOLERANCE >= expected);
    // A small excess shows only in the queue.
    let has_queue_grown = last.in_flight >= (2 * first.in_flight).max(REQUESTS_MIN);
    (has_more_arrivals && has_kept_throughput)
        || (has_queue_grown && mean(present, |it| it.point.requests) > expected)
}

fn sum(series: &[&Traffic]) -> IngressPoint {
    let mut sum = IngressPoint::default();
    series.iter().for_each(|traffic| sum.add(&traffic.point));
    sum
}

fn mean(series: &[&Traffic], count: impl Fn(&Traffic) -> u64) -> f64 {
    series.iter().map(|traffic| count(traffic)).sum::<u64>() as f64 / series.len().max(1) as f64
}

/// Returns the mean number of arrivals in the intervals after the first. Under overload, far fewer requests end.
fn arrivals(series: &[&Traffic]) -> f64 {
    let [before, .., last] = series else { return 0.0 };
    let ended: u64 = series[1..].iter().map(|traffic| traffic.point.requests).sum();
    (ended + last.in_flight).saturating_sub(before.in_flight) as f64 / (series.len() - 1) as f64
}

fn successes(traffic: &Traffic) -> u64 {
    traffic.point.statuses.range(..CLIENT_CLOSED_REQUEST).map(|(_, count)| count).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses phases such as `6x 20@0.1 5@30 +10`: six intervals, each with 20 requests of 0.1 s and five of 30 s, and with
    /// ten more in flight than before. `r2` means two replicas instead of one, and `s499` another status than 200.
    fn series(text: &str) -> Vec<Traffic> {
        let (mut series, mut in_flight) = (Vec::new(), 0);
        for phase in text.split(", ") {
            let (count, words) = phase.split_once("x ").unwrap();
            for _ in 0..count.parse::<usize>().unwrap() {
                let mut point = IngressPoint { durations: vec![0; 17], ..IngressPoint::default() };
                let (mut replicas, mut status) = (1, 200);
                for word in words.split(' ') {
                    if let Some((requests, seconds)) = word.split_once('@') {
                        let (requests, seconds): (u64, f64) =
                            (requests.parse().unwrap(), seconds.parse().unwrap());
                        point.durations[DURATION_BOUNDS_SECONDS.partition_point(|it| *it < seconds)] +=
                            requests;
                        point.requests += requests;
                    } else if let Some(number) = word.strip_prefix('r') {
                        replicas = number.parse().unwrap();
                    } else if let Some(number) = word.strip_prefix('s') {
                        status = number.parse().unwrap();
                    } else {
                        in_flight += word.parse::<u64>().unwrap();
                    }
                }
                point.statuses.insert(status, point.requests);
                point.errors = if status >= 500 { point.requests } else { 0 };
                series.push(Traffic { point, in_flight, replicas });
            }
        }
        series
    }

    fn slowdown(text: &str) -> Option<SlowRequests> {
        find(&Vec::from_iter(&series(text)), 1000)
    }

    #[test]
    fn slow_requests_count_only_in_place_of_fast_ones() {
        for (case, text, has_load_risen) in [
            ("spike", "9x 10@0.7, 1x 15@3 +15, 2x 15@12 +15", Some(true)),
            ("slow release", "9x 20@0.1, 1x 4@8 +16, 2x 20@8", Some(false)),
            ("lost replica", "9x 40@0.1 r2, 2x 25@8 +15", Some(true)),
            ("everything hangs", "9x 20@0.1, 3x +20, 2x 20@40", Some(false)),
            ("scaled down", "9x 80@0.5 r3, 1x 60@0.7 +20, 3x 40@12 +40", Some(true)),
            ("slower in steps", "6x 20@0.6, 12x 40@4, 3x 40@8", Some(true)),
            ("one slow interval", "9x 20@0.1, 1x 20@8", None),
            ("recovery", "9x 20@0.1, 5x 20@8, 1x 20@0.1 9@30", None),
            ("twice as slow", "9x 20@0.7, 5x 20@1.4", None),
            ("slower, but still fast", "9x 20@0.001, 5x 20@0.5", None),
            ("only long polls", "20x 20@25", None),
            ("long polls at night", "9x 100@0.1 20@25, 5x 20@25", None),
            ("new long polls", "30x 20@0.1, 3x 20@0.1 100@25", None),
            ("a few downloads of a quiet site", "9x 3@0.1, 3x 1@20", None),
            ("long spike after a short history", "6x 5@0.7, 1x 14@3 +16, 99x 14@99 +16 s499", Some(true)),
            ("spike without a history", "1x 14@2 +16, 1x 14@8 +16, 3x 14@25 +16", Some(true)),
            ("small excess", "30x 13@0.7, 3x 14@2 +1, 9x 14@8 +3", Some(true)),
            ("impatient clients", "9x 5@0.7, 1x 14@3 +16 s499, 3x 14@12 +16 s499", Some(true)),
            ("fixed number of clients", "9x 10@0.4, 1x 20@6 +20, 3x 20@10", Some(true)),
            ("retries after a slow release", "9x 20@0.05, 1x 42@3 +18 s499, 5x 60@3 s499", Some(false)),
            ("retries with few workers", "9x 20@0.05, 6x 4@20 +56 s499", Some(false)),
            ("slow service after its outage", "9x 20@0.001 s502, 9x 20@8", None),
            ("slow service after one quick request", "1x 1@0.001, 9x 20@8", None),
        ] {
            assert_eq!(slowdown(text).map(|it| it.has_load_risen), has_load_risen, "{case}");
        }
    }

    #[test]
    fn removed_replicas_do_not_count_as_the_capacity_of_the_others() {
        let found = slowdown("9x 50@0.4 r3, 1x 40@0.7 +10, 3x 25@12 +25").unwrap();

        assert_eq!((found.replica_capacity, found.usual_replicas, found.first_replicas), (2.5, 3, 1));
    }

    #[test]
    fn throughput_has_to_rise_beyond_its_noise() {
        for (text, expected) in [("12x 34@0.4, 1x 40@8 +38, 3x 40@10", true), ("12x 9@0.1, 4x 10@3", false)] {
            assert_eq!(slowdown(text).unwrap().has_throughput_risen, expected, "{text}");
        }
    }

    #[test]
    fn spike_has_the_arrivals_and_the_capacity() {
        let found = slowdown("9x 10@0.7, 1x 15@3 +15, 2x 15@12 +15").unwrap();

        assert_eq!([found.usual_rate, found.arrival_rate, found.replica_capacity], [1.0, 3.0, 1.5]);
        assert_eq!((found.usual_seconds, found.seconds, found.since), (1.0, 10.0, 999 * 10_000));
    }
}
