//! The application test: a team edits a random project and runs commands, while visitors send requests.
//!
//! A seed chooses a [`project`] and its [`step`]s. The [`model`] says what the visitors have to get. Nothing here knows
//! the inside of Drover. `tests/README.md` has the contract, and the variables that select seeds.

mod adopted_files;
mod checkout;
mod cluster;
mod diagnosis;
mod model;
mod outage;
mod project;
mod report;
mod scenario;
mod servers;
mod step;
mod team;
mod violation;
mod visitors;

use std::str::FromStr;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use cluster::Cluster;
pub use scenario::Scenario;

const SEEDS: &str = "0..8";
/// Each of these needs a lab of its own.
const SERVER_SEEDS: &str = "0..2";
/// The number of scenarios that share a lab at a time. They mostly wait for the monitor periods of updates.
const PARALLEL: usize = 2;
/// The time after which no further attempt to shorten a failure starts.
const SHRINK_SECONDS: u64 = 120;

#[test]
fn contract_holds_on_one_host() {
    check_selected_seeds(1);
}

#[test]
fn contract_holds_on_three_hosts() {
    check_selected_seeds(3);
}

#[test]
fn contract_holds_while_servers_are_added_lost_and_retired() {
    let scenarios = selected_scenarios(SERVER_SEEDS, Scenario::with_server_changes);

    map_in_parallel(parallel_count(), scenarios, |scenario| check(&[scenario], 1));
}

#[test]
fn contract_holds_while_servers_with_data_are_away() {
    let scenarios = match variable::<String>("APPLICATION_SEEDS") {
        Some(seeds) => selected_scenarios(&seeds, Scenario::with_random_outages),
        None => vec![Scenario::with_each_outage()],
    };

    map_in_parallel(parallel_count(), scenarios, |scenario| check(&[scenario], 1));
}

#[test]
fn database_keeps_only_an_image_with_which_it_has_written() {
    check(&[Scenario::with_database_upgrades(0)], 1);
}

fn check_selected_seeds(hosts: u8) {
    let mut scenarios = selected_scenarios(SEEDS, Scenario::new);
    scenarios.retain(|scenario| scenario.project.hosts == hosts);
    check(&scenarios, parallel_count());
}

fn parallel_count() -> usize {
    variable("APPLICATION_PARALLEL").unwrap_or(PARALLEL)
}

fn selected_scenarios(default_seeds: &str, scenario: fn(u64) -> Scenario) -> Vec<Scenario> {
    let seeds = variable("APPLICATION_SEEDS").unwrap_or_else(|| default_seeds.to_owned());
    let (first, end) = seeds.split_once("..").expect("APPLICATION_SEEDS is a range, such as 100..200");
    let mut scenarios: Vec<_> = (first.parse().unwrap()..end.parse().unwrap()).map(scenario).collect();
    if let Some(steps) = variable::<String>("APPLICATION_STEPS") {
        let numbers: Vec<usize> = steps.split(',').map(|number| number.parse().unwrap()).collect();
        for scenario in &mut scenarios {
            scenario.steps.retain(|(number, _)| *number == 0 || numbers.contains(number));
        }
    }
    scenarios
}

/// Runs scenarios with the same number of hosts in one lab. Panics with a report of each that fails.
pub fn check(scenarios: &[Scenario], parallel: usize) {
    let Some(first) = scenarios.first() else { return };
    let cluster = Cluster::start(first.project.hosts, first.spare_hosts());

    let results = map_in_parallel(parallel, scenarios.iter().collect(), |scenario| {
        let started = Instant::now();
        let failure = scenario.run(&cluster);
        let outcome = failure.as_ref().map_or("passed".to_owned(), report::Failure::summary);
        println!("seed {} after {} s: {outcome}", scenario.seed, started.elapsed().as_secs());
        failure
    });

    let seconds = variable("APPLICATION_SHRINK_SECONDS").unwrap_or(SHRINK_SECONDS);
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let failures = results.into_iter().flatten().collect();
    // A lab whose servers have changed is no longer the one in which the scenario began.
    let deadline = if first.changes_servers { Instant::now() } else { deadline };
    let reports =
        map_in_parallel(parallel, failures, |failure| failure.shrink(&cluster, deadline).to_string());
    assert!(
        reports.is_empty(),
        "{}\n{} of {} seeds failed",
        reports.join("\n"),
        reports.len(),
        scenarios.len()
    );
}

fn map_in_parallel<T: Send, R: Send>(
    count: usize,
    items: Vec<T>,
    function: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let queue = Mutex::new(items.into_iter());
    let work = || std::iter::from_fn(|| queue.lock().unwrap().next()).map(&function).collect::<Vec<R>>();
    thread::scope(|scope| {
        let threads: Vec<_> = (0..count).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} has the invalid value {text:?}")))
}
