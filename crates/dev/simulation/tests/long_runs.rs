//! The long runs of `make test-release`.

mod support;

use support::{assert_seed_is_deterministic, assert_seeds_pass, run_schedules};

#[test]
fn thousand_seeds_keep_all_invariants() {
    assert_seeds_pass(1000, &[]);
}

#[test]
fn thousand_due_times_run_once_or_are_listed_while_leaders_are_killed() {
    assert!(run_schedules(334) >= 25);
}

#[test]
fn distant_nodes_have_no_failure_in_six_seeds() {
    assert_seeds_pass(6, &["--model=cluster", "--workload=wan"]);
}

#[test]
fn releases_keep_their_invariants_in_fifty_seeds() {
    assert_seeds_pass(50, &["--model=cluster", "--workload=releases"]);
}

#[test]
fn maintenance_keeps_its_invariants_in_fifty_seeds() {
    assert_seeds_pass(50, &["--model=cluster", "--workload=maintenance"]);
}

#[test]
fn host_directory_keeps_its_invariant_in_fifty_seeds() {
    assert_seeds_pass(50, &["--model=cluster", "--workload=host-directory"]);
}

#[test]
fn images_keep_their_invariants_in_twenty_seeds() {
    assert_seeds_pass(20, &["--model=cluster", "--workload=images"]);
}

#[test]
fn further_seeds_give_the_same_run_with_and_without_logs() {
    ["2", "3", "4", "5"].into_iter().for_each(assert_seed_is_deterministic);
}
