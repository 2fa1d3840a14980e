//! The tasks of this repository, run as `cargo xtask COMMAND`: checks of its rules, release builds, packages, the demo, test
//! images, tests and benchmarks.
//!
//! It has few dependencies, so that it is built in seconds, and links no crate that it checks: it runs the `drover`
//! binary as a user would.

mod bench;
mod demo;
mod dist;
mod http;
mod image;
mod package;
mod program;
mod sim;
mod test;
mod tidy;
mod vm;
mod workspace;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

#[derive(Debug, Parser)]
#[command(name = "cargo xtask", about = "Checks, builds, tests and demonstrates this repository")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check the rules of the repository
    Tidy,
    /// Build the static release binary and print its path
    Dist(dist::Arguments),
    /// Build the Debian package and the container image, and print their paths
    Package,
    /// Test the packages in a virtual machine with systemd and cgroup v2; needs root
    Vm(vm::Arguments),
    /// Demonstrate a cluster of five hosts on this machine, and its recovery from failures
    Demo(demo::Arguments),
    /// Build the images of tests/images and print the paths of their archives
    Image(image::Arguments),
    /// Run all checks and tests, and print their durations; needs root
    Test(test::Arguments),
    /// Simulate clusters with faults, deterministically
    Sim(sim::Arguments),
    /// Run benchmarks, mostly against other software on this machine
    #[command(subcommand)]
    Bench(bench::Bench),
}

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Tidy => tidy::run(&workspace::root()),
        Command::Dist(arguments) => dist::run(arguments).map(drop),
        Command::Package => package::run(),
        Command::Vm(arguments) => vm::run(arguments),
        Command::Demo(arguments) => demo::run(arguments),
        Command::Image(arguments) => image::run(arguments),
        Command::Test(arguments) => test::run(&arguments),
        Command::Sim(arguments) => sim::run(&arguments),
        Command::Bench(bench) => bench::run(bench),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
