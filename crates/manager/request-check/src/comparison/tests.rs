//! Cases, and a seeded model of updates.

use model::VerdictState::{Passed, TooLittleEvidence, Worse};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::*;

/// Parses words such as `oN*3`: responses of the `o`ld and the `n`ew version, in capitals for errors. `X` is an error of
/// the new version for another source.
fn parse(text: &str) -> Samples {
    let words = text.split(' ').filter_map(|word| word.split_once('*'));
    let letters: String = words.map(|(letters, count)| letters.repeat(count.parse().expect(count))).collect();
    let mut samples = Samples::default();
    for (at, letter) in (0..).zip(letters.chars()) {
        let list = if matches!(letter, 'o' | 'O') { &mut samples.old } else { &mut samples.new };
        list.push(Sample {
            at: Timestamp(at),
            source: (letter == 'X').into(),
            is_error: letter.is_uppercase(),
        });
    }
    samples
}

#[test]
fn responses_decide_the_result_and_whether_requests_fail() {
    for (text, state, is_failing) in [
        ("", TooLittleEvidence, Some(false)),
        ("o*50 n*9", TooLittleEvidence, Some(false)),
        ("o*50 n*10", Passed, Some(false)),
        ("n*10", Passed, Some(false)),
        ("o*50 N*4", TooLittleEvidence, None),
        ("o*50 N*7", TooLittleEvidence, Some(true)),
        ("o*50 N*8", Worse, Some(true)),
        ("o*50 N*5 o*1", Worse, Some(true)),
        ("o*50 nN*20", Worse, Some(true)),
        ("o*50 N*8 n*64", Worse, Some(false)),
        ("on*50 oN*9", Worse, Some(true)),
        ("oO*50 nN*50", Passed, None),
        // Outages before, during and after the replacement.
        ("o*50 O*1 N*50", TooLittleEvidence, Some(true)),
        ("on*50 ONNN*20", Passed, Some(true)),
        ("o*50 n*1 N*50", TooLittleEvidence, Some(true)),
        ("on*50 N*9 on*64", TooLittleEvidence, Some(false)),
        // Requests that have never worked.
        ("o*50 Xnn*50", Passed, Some(false)),
        ("O*50 N*5", TooLittleEvidence, Some(true)),
        ("N*50", TooLittleEvidence, Some(true)),
    ] {
        let samples = parse(text);

        assert_eq!((samples.compare(), samples.is_failing(Timestamp(0))), (state, is_failing), "{text}");
        assert_eq!(samples.is_failing(Timestamp::from_seconds(301)), Some(false), "{text}");
    }
}

#[test]
fn errors_are_no_evidence_once_the_old_samples_of_their_time_are_dropped() {
    let samples = Samples { complete_since: Timestamp(70), ..parse("o*50 N*20 on*50") };

    assert_ne!(samples.compare(), Worse);
}

/// The phases of an update: their start in seconds, and the share of the new version unless no replica serves. The last
/// one is its end.
type Update = &'static [(f64, Option<f64>)];

const UPDATES: [(&str, Update); 3] = [
    ("one replica, stop-first", &[(0.0, None), (0.5, Some(1.0)), (5.5, None)]),
    ("three replicas, stop-first", &[(0.0, Some(0.33)), (5.0, Some(0.67)), (5.5, Some(1.0)), (10.5, None)]),
    ("three replicas, start-first", &[(0.0, Some(0.25)), (5.0, Some(0.5)), (10.0, Some(0.75)), (15.0, None)]),
];
const OUTAGE_SECONDS: f64 = 100.0;
const POLL_SECONDS: f64 = 0.2;
/// The time from a verdict until proxies have dropped the version.
const REACTION_SECONDS: f64 = 0.3;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Both versions have this error rate.
    Errors(f64),
    /// The database is down during a part of the update, or all of it.
    Outage,
    /// From some time on, half of the requests are of one client for a failing URL.
    RepeatedUrl,
    /// The new version always fails.
    Broken,
}

/// Returns the errors of the new version if its update fails.
fn simulate(rng: &mut StdRng, update: Update, (rate, sources): (f64, u32), fault: Fault) -> Option<usize> {
    let (start, mut end) = (-100.0 / rate, update[update.len() - 1].0);
    let (outage, repetition) = (rng.random_range(-OUTAGE_SECONDS..end), rng.random_range(-end..end));
    let (mut samples, mut time, mut poll, mut has_failed) = (Samples::default(), start, 0.0, false);
    loop {
        time -= (1.0 - rng.random::<f64>()).ln() / rate;
        if !has_failed && time > end.min(poll) {
            has_failed = error_count(&samples.new) >= ERRORS_MIN && samples.compare() == Worse;
            end = if has_failed { poll + REACTION_SECONDS } else { end };
            poll = (time / POLL_SECONDS).ceil() * POLL_SECONDS;
        }
        if time > end {
            return has_failed.then(|| error_count(&samples.new));
        }
        let phase = update.iter().rfind(|phase| phase.0 <= time);
        let Some(share) = phase.map_or(Some(0.0), |phase| phase.1) else { continue };
        let (is_new, source) = (rng.random_bool(share), rng.random_range(0..sources));
        let (source, error_rate) = match fault {
            Fault::Errors(error_rate) => (source, error_rate),
            Fault::Outage if (outage..outage + OUTAGE_SECONDS).contains(&time) => (source, 1.0),
            Fault::RepeatedUrl if time > repetition && rng.random_bool(0.5) => (sources, 1.0),
            Fault::Broken => (source, f64::from(is_new)),
            Fault::Outage | Fault::RepeatedUrl => (source, 0.002),
        };
        let list = if is_new { &mut samples.new } else { &mut samples.old };
        list.push(Sample {
            at: Timestamp(((time - start) * 1e9) as i64),
            source,
            is_error: rng.random_bool(error_rate),
        });
    }
}

#[test]
fn under_one_percent_of_good_updates_fail() {
    let rng = &mut StdRng::seed_from_u64(1);
    // The first update has no concurrent responses, and is nearest to the limit.
    for ((name, update), runs) in UPDATES.into_iter().zip([1200, 120, 120]) {
        for fault in [Fault::Errors(0.02), Fault::Outage, Fault::RepeatedUrl] {
            let loads = [(1.0, 100), (10.0, 1), (10.0, 100)].into_iter().cycle().take(runs);

            let failed = loads.filter_map(|load| simulate(rng, update, load, fault)).count();

            println!("{name}, {fault:?}: {failed} of {runs}");
            assert!(failed * 100 < runs);
        }
    }
}

#[test]
fn broken_version_fails_at_most_20_requests_at_10_per_second() {
    let rng = &mut StdRng::seed_from_u64(1);
    for (name, update) in UPDATES {
        for sources in [1, 100].repeat(100) {
            let errors = simulate(rng, update, (10.0, sources), Fault::Broken);

            assert!(errors.is_some_and(|errors| errors <= 20), "{name}, {sources} sources: {errors:?}");
        }
    }
}
