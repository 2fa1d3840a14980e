//! The seeds that every change has to pass.

mod support;

use support::{assert_seed_is_deterministic, assert_seeds_pass, run_schedules, simulate};

/// Six of them run the cluster model, with each of its default workloads.
#[test]
fn thirty_seeds_keep_all_invariants() {
    assert_seeds_pass(30, &[]);
}

/// The seed selects the procedure.
#[test]
fn data_path_switches_despite_obstacles() {
    simulate(&["--seed=40", "--model=cluster", "--workload=controllers"]);
}

#[test]
fn due_times_run_once_or_are_listed_while_leaders_are_killed() {
    assert!(run_schedules(40) >= 3);
}

#[test]
fn endpoints_serve_only_while_they_listen_and_overload_keeps_the_capacity() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=endpoints"]);
}

#[test]
fn nodes_serve_without_a_quorum_and_counts_are_right_after_its_return() {
    assert_seeds_pass(3, &["--model=cluster", "--workload=quorum-loss"]);
}

#[test]
fn listed_backups_are_complete_and_only_the_owner_changes_a_target() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=backups"]);
}

#[test]
fn moves_of_running_replicas_lose_no_write() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=moves"]);
}

#[test]
fn replica_starts_only_on_the_host_directory_with_its_data() {
    assert_seeds_pass(2, &["--model=cluster", "--workload=host-directory", "--operations=24"]);
}

#[test]
fn restores_are_complete_or_undone_and_delete_nothing() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=restores"]);
}

#[test]
fn releases_queue_and_have_final_outcomes() {
    assert_seeds_pass(2, &["--model=cluster", "--workload=releases"]);
}

#[test]
fn maintenance_uses_no_attempt_repeats_no_job_and_keeps_unreplaced_tasks() {
    assert_seeds_pass(2, &["--model=cluster", "--workload=maintenance"]);
}

#[test]
fn replicas_keep_their_places_beside_waiting_ones() {
    assert_seeds_pass(2, &["--model=cluster", "--workload=capacity"]);
}

#[test]
fn tags_keep_their_meaning_and_deployed_images_stay_available() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=images"]);
}

#[test]
fn distant_nodes_have_no_failed_operation_false_election_or_false_failure() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=wan"]);
}

#[test]
fn seed_gives_the_same_run_with_and_without_logs() {
    assert_seed_is_deterministic("1");
}
