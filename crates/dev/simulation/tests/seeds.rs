//! The seeds and the mutants that every change has to pass.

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

#[test]
fn thousand_seeds_keep_all_invariants() {
    let output = simulate(&["--seeds", "1000"]);

    println!("{output}");
    assert!(output.starts_with("1000 seeds in"), "{output}");
}

#[test]
fn thousand_due_times_run_once_or_are_listed_while_leaders_are_killed() {
    let output = simulate(&["--seed=1", "--model=cluster", "--workload=schedules", "--operations=334"]);

    println!("{output}");
    assert_eq!(output.matches("334 due times").count(), 3, "{output}");
    let leaders = output.split(", ").find_map(|part| part.strip_suffix(" leaders")?.parse::<u32>().ok());
    assert!(leaders >= Some(25), "{output}");
}

#[test]
fn distant_nodes_have_no_failed_operation_false_election_or_false_failure() {
    let output = simulate(&["--seeds=6", "--model=cluster", "--workload=wan"]);

    assert!(output.starts_with("6 seeds in"), "{output}");
}

#[test]
fn every_mutant_is_detected() {
    let output = simulate(&["--mutants"]);

    println!("{output}");
    assert!(output.matches(" seed ").count() >= 44, "{output}");
    for controller in membership::CONTROLLERS {
        assert!(output.contains(&format!("\n{} ", controller.name)), "nothing checks {}", controller.name);
    }
}

#[test]
fn seed_gives_the_same_run_with_and_without_logs() {
    for seed in ["1", "2", "3", "4", "5"] {
        let (summary, log) = (simulate(&["--seed", seed]), simulate(&["--seed", seed, "--log", "info"]));

        assert_eq!(log, simulate(&["--seed", seed, "--log", "info"]));
        assert_eq!(summary.lines().last(), log.lines().last());
        assert!(summary.contains(" trace "), "{summary}");
    }
}
