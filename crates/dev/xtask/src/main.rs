//! The command line of `cargo xtask`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::{bench, demo, dist, image, package, release, sim, test, tidy, vm, workspace};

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
    /// Build the binaries and packages of all platforms, and print their directory
    Release(release::Arguments),
    /// Test the packages in a virtual machine with systemd and cgroup v2; needs root
    Vm(vm::Arguments),
    /// Demonstrate a cluster of five hosts on this machine, and its recovery from failures
    Demo(demo::Arguments),
    /// Build the images of tests/images and print the paths of their archives
    Image(image::Arguments),
    /// Build and run a suite of tests, and print what each costs
    Test(test::Arguments),
    /// Simulate clusters with faults, deterministically
    Sim(sim::Arguments),
    /// Run benchmarks, mostly against other software on this machine
    Bench(bench::Arguments),
}

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Tidy => tidy::run(&workspace::root()),
        Command::Dist(arguments) => dist::run(arguments).map(drop),
        Command::Package => package::run(),
        Command::Release(arguments) => release::run(&arguments),
        Command::Vm(arguments) => vm::run(arguments),
        Command::Demo(arguments) => demo::run(arguments),
        Command::Image(arguments) => image::run(arguments),
        Command::Test(arguments) => test::run(&arguments),
        Command::Sim(arguments) => sim::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
