//! The first steps of a few seeds of the application test.

use crate::application::{Scenario, check};

const SEEDS: usize = 3;
const STEPS: usize = 6;

#[test]
fn contract_holds_for_a_few_projects() {
    let beginnings = (0..).map(Scenario::new).map(|mut scenario| {
        scenario.steps.truncate(STEPS);
        scenario
    });
    let suitable =
        beginnings.filter(|scenario| scenario.project.hosts == 3 && !scenario.needs_git_or_docker());

    check(&Vec::from_iter(suitable.take(SEEDS)), SEEDS);
}
