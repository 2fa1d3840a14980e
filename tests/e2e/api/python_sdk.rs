//! The Docker SDK for Python, with the tests in `tests/sdk`. They validate all responses against the OpenAPI document.

use std::path::Path;

use crate::support::{CommandOutput, Lab, PYTHON, image_archive, tests_dir};

#[test]
fn sdk_works_and_responses_match_the_openapi_document() {
    let lab = Lab::start_for_faults("sdk", 1, 1);

    let output = run_with_sdk(&lab, &[&tests_dir().join("sdk")]);

    output.success();
}

/// Runs a Python program with its arguments in a lab of `m1` and `w1`, with the image and the variables that `tests/sdk`
/// expects.
pub fn run_with_sdk(lab: &Lab, program: &[&Path]) -> CommandOutput {
    lab.load_on_all_hosts(&image_archive("busybox"));
    let python = std::env::var("SDK_PYTHON").unwrap_or_else(|_| PYTHON.to_owned());
    let worker = format!("WORKER_HOST=unix://{}", lab.socket("w1").display());
    // A whole suite needs more time than one command. `-B` keeps compiled modules out of the repository.
    let mut argv = vec!["timeout", "--kill-after=5", "600", "env", &worker, &python, "-B"];
    argv.extend(program.iter().map(|path| path.to_str().unwrap()));
    CommandOutput::run(&mut lab.command_on("m1", &argv))
}
