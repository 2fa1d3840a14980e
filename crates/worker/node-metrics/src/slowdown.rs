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
/// The usual duration is this percentile of the hour, so that it stays during a slowdown of 45 minutes.
const USUAL_PERCENTILE: u64 = 25;
/// The number of slow requests, and of intervals with them, below which nothing is reported.
const SLOW_REQUESTS_MIN: f64 = 5.0;
const SLOW_SLOTS_MIN: usize = 2;
/// The intervals before a slowdown with which it is compared: ten minutes.
const EARLIER_SLOTS: usize = 60;
/// The intervals over which a rate of arrivals is measured.
const RATE_SLOTS: usize = 3;
/// The factor from which the load has risen.
const LOAD_FACTOR: f64 = 1.25;
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// Returns the slowdown that lasts until the last interval of a series, which has this slot.
pub(crate) fn find(series: &[&Traffic], last_slot: u64) -> Option<SlowRequests> {
    let usual_bucket = sum(series).percentile_bucket(USUAL_PERCENTILE)?;
    let usual_seconds = *DURATION_BOUNDS_SECONDS.get(usual_bucket)?;
    let limit = (usual_seconds * SLOW_FACTOR).max(SLOW_SECONDS_MIN);
    let first_slow_bucket = DURATION_BOUNDS_SECONDS.iter().position(|bound| *bound >= limit)? + 1;
    let slow = |traffic: &Traffic| traffic.point.durations.iter().skip(first_slow_bucket).sum::<u64>();
    let fast = |traffic: &Traffic| traffic.point.durations.iter().take(first_slow_bucket).sum::<u64>();

    // An interval in which no request ends neither begins nor ends a slowdown.
    let last_fast = series.iter().rposition(|it| slow(it) < 3 * fast(it))?;
    let start =
        last_fast + series[last_fast..].iter().position(|it| slow(it) > 0 && slow(it) >= 3 * fast(it))?;
    let (earlier, present) = (&series[start.saturating_sub(EARLIER_SLOTS)..start], &series[start..]);
    // The intervals in which the load has already risen would raise the usual rate.
    let is_calm =
        |it: &&Traffic| it.point.percentile_bucket(50).is_some_and(|median| median <= usual_bucket + 1);
    let calm = Vec::from_iter(earlier.iter().copied().filter(is_calm));
    let has_lasted = present.iter().filter(|it| slow(it) > 0).count() >= SLOW_SLOTS_MIN
        && mean(present, slow) * present.len() as f64 >= SLOW_REQUESTS_MIN;
    let has_replaced_fast_ones =
        mean(present, slow) > 2.0 * mean(&calm, slow) && 2.0 * mean(present, fast) < mean(&calm, fast);
    if !has_lasted || !has_replaced_fast_ones {
        return None;
    }

    let (usual_count, usual_replicas) = (mean(&calm, |it| it.point.requests), calm.last()?.replicas);
    let first_replicas = present[0].replicas;
    let expected_count = usual_count * first_replicas as f64 / usual_replicas.max(1) as f64;
    let first_count = arrivals(&series[start - 1..series.len().min(start + RATE_SLOTS)]);
    // Three standard deviations of random arrivals.
    let noise = 3.0 * (expected_count / present.len().min(RATE_SLOTS) as f64).sqrt();
    let latest = &series[(series.len() - 1).saturating_sub(RATE_SLOTS).max(start - 1)..];
    let median_bucket = sum(&latest[1..]).percentile_bucket(50).unwrap_or(0).max(first_slow_bucket);
    let capacity =
        earlier.iter().chain(present).map(|it| successes(&it.point) as f64 / it.replicas.max(1) as f64);
    let first_slot = (last_slot + 1).saturating_sub(present.len() as u64);
    let interval = INTERVAL_SECONDS as f64;
    Some(SlowRequests {
        since: i64::try_from(first_slot * INTERVAL_SECONDS * 1000).unwrap_or(i64::MAX),
        seconds: *DURATION_BOUNDS_SECONDS.get(median_bucket - 1)?,
        usual_seconds,
        arrival_rate: arrivals(latest) / interval,
        usual_rate: usual_count / interval,
        replica_capacity: capacity.fold(0.0, f64::max) / interval,
        has_load_risen: first_count > (expected_count * LOAD_FACTOR).max(expected_count + noise),
        usual_replicas,
        first_replicas,
    })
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

fn successes(point: &IngressPoint) -> u64 {
    point.statuses.range(..CLIENT_CLOSED_REQUEST).map(|(_, count)| count).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses phases such as `6x 20@0.1 5@30 +10`: six intervals, each with 20 requests of 0.1 s and five of 30 s, and with
    /// ten more in flight than before. `r2` means two replicas instead of one.
    fn series(text: &str) -> Vec<Traffic> {
        let (mut series, mut in_flight) = (Vec::new(), 0);
        for phase in text.split(", ") {
            let (count, words) = phase.split_once("x ").unwrap();
            for _ in 0..count.parse::<usize>().unwrap() {
                let mut point = IngressPoint { durations: vec![0; 17], ..IngressPoint::default() };
                let mut replicas = 1;
                for word in words.split(' ') {
                    if let Some((requests, seconds)) = word.split_once('@') {
                        let (requests, seconds): (u64, f64) =
                            (requests.parse().unwrap(), seconds.parse().unwrap());
                        point.durations[DURATION_BOUNDS_SECONDS.partition_point(|it| *it < seconds)] +=
                            requests;
                        point.requests += requests;
                    } else if let Some(number) = word.strip_prefix('r') {
                        replicas = number.parse().unwrap();
                    } else {
                        in_flight += word.parse::<u64>().unwrap();
                    }
                }
                point.statuses.insert(200, point.requests);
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
            ("one slow interval", "9x 20@0.1, 1x 20@8", None),
            ("recovery", "9x 20@0.1, 5x 20@8, 1x 20@0.1 9@30", None),
            ("twice as slow", "9x 20@0.7, 5x 20@1.4", None),
            ("slower, but still fast", "9x 20@0.001, 5x 20@0.5", None),
            ("only long polls", "20x 20@25", None),
            ("long polls at night", "9x 100@0.1 20@25, 5x 20@25", None),
            ("new long polls", "30x 20@0.1, 3x 20@0.1 100@25", None),
            ("a few downloads of a quiet site", "9x 3@0.1, 3x 1@20", None),
            ("the new normal", "9x 20@0.1, 40x 20@8", None),
        ] {
            assert_eq!(slowdown(text).map(|it| it.has_load_risen), has_load_risen, "{case}");
        }
    }

    #[test]
    fn spike_has_the_arrivals_and_the_capacity() {
        let found = slowdown("9x 10@0.7, 1x 15@3 +15, 2x 15@12 +15").unwrap();

        assert_eq!([found.usual_rate, found.arrival_rate, found.replica_capacity], [1.0, 3.0, 1.5]);
        assert_eq!((found.usual_seconds, found.seconds, found.since), (1.0, 10.0, 999 * 10_000));
    }
}
