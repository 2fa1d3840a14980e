//! A test harness for programs with their own `main`, which run as something else than a test too and cannot use
//! libtest.
//!
//! [`run`] executes [`Test`]s by name, passes a new host to each, and prints the failures.
//!
//! The caller creates the host and cleans it up; the harness does not know its type.

mod http_relay;
mod s3_server;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Instant;

pub use http_relay::HttpRelay;
pub use s3_server::S3Server;

/// A test: its name and its function.
pub type Test<Host> = (&'static str, fn(&Host));

/// Runs the tests whose names contain one of the words sequentially, or all tests without words.
///
/// `with_host` creates a host, runs the test on it and removes the host. A panic in any of these is a failure. Words
/// that start with `-` are flags of libtest, and are ignored.
pub fn run<Host>(tests: &[Test<Host>], args: &[String], with_host: impl Fn(fn(&Host))) -> ExitCode {
    let filters: Vec<&String> = args.iter().filter(|arg| !arg.starts_with('-')).collect();
    let is_selected =
        |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()));
    let (mut count, mut failed) = (0, Vec::new());
    for (name, test) in tests.iter().filter(|(name, _)| is_selected(name)) {
        let started = Instant::now();
        let passed = catch_unwind(AssertUnwindSafe(|| with_host(*test))).is_ok();
        println!("test {name} ... {} ({:?})", if passed { "ok" } else { "FAILED" }, started.elapsed());
        count += 1;
        if !passed {
            failed.push(*name);
        }
    }
    // The format of libtest, so that tools can count the tests.
    let verdict = if failed.is_empty() { "ok" } else { "FAILED" };
    println!("test result: {verdict}. {} passed; {} failed", count - failed.len(), failed.len());
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("failed: {}", failed.join(", "));
    ExitCode::FAILURE
}

/// Returns the path of an outside program. Panics if the PATH lacks it.
#[track_caller]
pub fn program_path(name: &str) -> PathBuf {
    let output = Command::new("which").arg(name).output().expect("every Debian has `which`");
    assert!(output.status.success(), "the PATH lacks {name}: run `make packages-test`");
    String::from_utf8_lossy(&output.stdout).trim_end().into()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn fails(_host: &RefCell<Vec<&'static str>>) {
        panic!("as it is meant to");
    }

    #[test]
    fn selected_tests_run_and_failures_are_reported() {
        let tests: &[Test<RefCell<Vec<&str>>>] = &[
            ("one_passes", |ran| ran.borrow_mut().push("one")),
            ("two_fails", fails),
            ("three_passes", |ran| ran.borrow_mut().push("three")),
        ];
        for (args, expected, code) in [
            (&["passes", "--nocapture"][..], &["one", "three"][..], ExitCode::SUCCESS),
            (&["two"], &[], ExitCode::FAILURE),
            (&[], &["one", "three"], ExitCode::FAILURE),
        ] {
            let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
            let ran = RefCell::default();

            let exit_code = run(tests, &args, |test| test(&ran));

            assert_eq!((ran.into_inner(), exit_code == code), (expected.to_vec(), true), "{args:?}");
        }
    }
}
