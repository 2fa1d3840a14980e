//! Runs of the simulation, each in a process of its own.

use std::process::Command;

/// Runs the simulation, and returns its output if it has succeeded.
pub fn simulate(arguments: &[&str]) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().expect("the program starts");
    let text =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    assert!(output.status.success(), "{text}");
    text
}

pub fn assert_seeds_pass(count: u32, flags: &[&str]) {
    let output = simulate(&[&["--seeds", &count.to_string()], flags].concat());

    println!("{output}");
    assert!(output.starts_with(&format!("{count} seeds in")), "{output}");
}

/// Runs three scheduled jobs while leaders are killed, and returns the number of leaders.
pub fn run_schedules(due_times: u32) -> u32 {
    let operations = format!("--operations={due_times}");
    let output = simulate(&["--seed=1", "--model=cluster", "--workload=schedules", &operations]);

    println!("{output}");
    assert_eq!(output.matches(&format!("{due_times} due times")).count(), 3, "{output}");
    output
        .split(", ")
        .find_map(|part| part.strip_suffix(" leaders")?.parse().ok())
        .expect("a count of leaders")
}

pub fn assert_seed_is_deterministic(seed: &str) {
    let (summary, log) = (simulate(&["--seed", seed]), simulate(&["--seed", seed, "--log", "info"]));

    assert_eq!(log, simulate(&["--seed", seed, "--log", "info"]));
    assert_eq!(summary.lines().last(), log.lines().last());
    assert!(summary.contains(" trace "), "{summary}");
}
