//! Tests of the engine with the real kernel. They require root and a static busybox (package `busybox-static`).
//!
//! The test binary also serves as the shim, so it has its own `main` instead of the standard test harness. It runs in
//! a separate network namespace, so that its bridges and firewall rules are isolated.

// Clippy does not recognize this file as a test without the standard harness.
#![allow(clippy::unwrap_used)]

mod behaviour;
mod host;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_some_and(|first| first == "shim") {
        return container::shim_main(args);
    }
    host::run(behaviour::TESTS)
}
