//! Tests of containers on the real kernel. They require root and a static busybox (package `busybox-static`).
//!
//! The binary is also the shim, `docker-init`, and the program in some containers, so it has its own `main` function
//! instead of the default test harness.

// Without the default harness, clippy does not recognize this file as a test.
#![allow(clippy::unwrap_used)]

mod behaviour;
mod host;
mod probe;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os();
    if args.next().is_some_and(|name| container::is_init(&name)) {
        return container::init_main(args);
    }
    match args.next().as_ref().and_then(|first| first.to_str()) {
        Some("shim") => container::shim_main(args),
        Some("probe") => probe::main(),
        Some("daemon") => behaviour::cleanup::daemon(args.next().expect("a directory is given").as_ref()),
        Some("unified") => behaviour::hierarchies::version_2(args),
        Some("legacy") => behaviour::hierarchies::version_1(args),
        Some(_) | None => host::run(behaviour::TESTS, std::env::args_os().skip(1)),
    }
}
