//! dockerode, bollard, and the calls of Portainer's agent, CapRover, Dokploy and Komodo, with the tests in `tests/tools`.

use std::process::Command;

use crate::api::python_sdk::run_with_sdk;
use crate::support::{CommandOutput, Lab, target_dir, tests_dir};

#[test]
fn libraries_and_the_calls_of_platforms_work() {
    let (tests, programs) = (tests_dir().join("tools"), target_dir().join("tools"));
    CommandOutput::run(Command::new(tests.join("install.sh")).arg(&programs)).success();
    let lab = Lab::start("platforms", 1, 1);

    let output = run_with_sdk(&lab, &[&tests, &programs]);

    output.success();
}
