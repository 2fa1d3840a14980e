//! The Docker SDK for Python, with the tests in `tests/sdk`. They validate all responses against the OpenAPI document.

use crate::support::{Lab, PYTHON, image_archive, tests_dir};

#[test]
fn sdk_works_and_responses_match_the_openapi_document() {
    let lab = Lab::start("sdk", 1, 1);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let python = std::env::var("SDK_PYTHON").unwrap_or_else(|_| PYTHON.to_owned());
    let worker = format!("WORKER_HOST=unix://{}", lab.socket("w1").display());
    let tests = tests_dir().join("sdk");

    // `-B` keeps compiled modules out of the repository.
    let output = lab.run("m1", &["env", &worker, &python, "-B", tests.to_str().unwrap()]);

    output.success();
}
