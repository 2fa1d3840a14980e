//! The seeds that every change has to pass, and the long runs and mutants of `make test-release`.

use std::process::Command;

/// Runs the simulation, and returns its output if it has succeeded.
fn simulate(arguments: &[&str]) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().expect("the program starts");
    let text =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    assert!(output.status.success(), "{text}");
    text
}

fn assert_seeds_pass(count: u32, flags: &[&str]) {
    let output = simulate(&[&["--seeds", &count.to_string()], flags].concat());

    println!("{output}");
    assert!(output.starts_with(&format!("{count} seeds in")), "{output}");
}

/// Runs three scheduled jobs while leaders are killed, and returns the number of leaders.
fn run_schedules(due_times: u32) -> u32 {
    let operations = format!("--operations={due_times}");
    let output = simulate(&["--seed=1", "--model=cluster", "--workload=schedules", &operations]);

    println!("{output}");
    assert_eq!(output.matches(&format!("{due_times} due times")).count(), 3, "{output}");
    output
        .split(", ")
        .find_map(|part| part.strip_suffix(" leaders")?.parse().ok())
        .expect("a count of leaders")
}

fn assert_seed_is_deterministic(seed: &str) {
    let (summary, log) = (simulate(&["--seed", seed]), simulate(&["--seed", seed, "--log", "info"]));

    assert_eq!(log, simulate(&["--seed", seed, "--log", "info"]));
    assert_eq!(summary.lines().last(), log.lines().last());
    assert!(summary.contains(" trace "), "{summary}");
}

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
fn listed_backups_are_complete_and_only_the_owner_changes_a_target() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=backups"]);
}

#[test]
fn moves_of_running_replicas_lose_no_write() {
    assert_seeds_pass(1, &["--model=cluster", "--workload=moves"]);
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

mod long_runs {
    use super::*;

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
    fn images_keep_their_invariants_in_twenty_seeds() {
        assert_seeds_pass(20, &["--model=cluster", "--workload=images"]);
    }

    #[test]
    fn every_mutant_is_detected() {
        let output = simulate(&["--mutants"]);

        println!("{output}");
        assert!(output.matches(" seed ").count() >= 49, "{output}");
        for controller in membership::CONTROLLERS {
            assert!(
                output.contains(&format!("\n{} ", controller.name)),
                "nothing checks {}",
                controller.name
            );
        }
    }

    #[test]
    fn further_seeds_give_the_same_run_with_and_without_logs() {
        ["2", "3", "4", "5"].into_iter().for_each(assert_seed_is_deterministic);
    }
}
