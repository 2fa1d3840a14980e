//! A few seeds. The crate `simulation` runs many, and the mutants.

use super::*;

#[test]
fn invariants_hold_under_all_kinds_of_faults() {
    let mut total = Statistics::default();

    for seed in 0..40 {
        total += run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }

    assert!(!format!("{total:?}").contains(": 0"), "something never happened: {total:?}");
}

#[test]
fn group_without_faults_elects_once() {
    let statistics = Group::new(7, |_| FaultMix::default()).run().unwrap();

    assert_eq!(statistics.leaders, 1);
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 40..50 {
        assert_eq!(run(seed), run(seed));
    }
}

#[test]
fn log_that_is_not_synced_is_detected() {
    mutant::activate("log-not-synced");

    assert!((0..40).any(|seed| run(seed).is_err()));
}
