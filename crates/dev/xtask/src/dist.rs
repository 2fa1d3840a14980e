//! Builds the release binary: one static file that runs in an empty root file system. The linker flags for that are
//! in `.cargo/config.toml`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{program, workspace};

/// The settings of a build.
#[derive(Debug, Clone, Copy)]
pub enum Profile {
    Release,
    /// Unoptimized. The test programs and the binary of tests and of the demo share their libraries.
    Test,
    /// Optimized where the simulation spends its time.
    Simulation,
}

impl Profile {
    /// Returns the flags of cargo.
    pub fn flags(self) -> &'static [&'static str] {
        match self {
            // The linker folds identical functions (ICF). On x86-64 rustc links with LLD, which supports it; linkers of
            // other targets may not.
            Self::Release => &[
                "--release",
                "--config",
                r#"target.'cfg(target_arch = "x86_64")'.rustflags = ["-Clink-arg=-Wl,--icf=all"]"#,
            ],
            Self::Test => &["--config", "crates/dev/xtask/test-build.toml"],
            Self::Simulation => &["--config", "crates/dev/simulation/profile.toml"],
        }
    }
}

/// The unoptimized binary. With any test among the targets, dependencies have the features of `make test`, and are
/// not compiled again; this one is small, and needs no further library.
pub const QUICK_TARGETS: &[&str] = &["--workspace", "--bin", "drover", "--test", "records"];

/// Flags of the build.
#[derive(Debug, Default, clap::Args)]
pub struct Arguments {
    /// Build without optimization, in a fraction of the time, for tests
    #[arg(long)]
    pub quick: bool,
}

/// Builds the binary, prints its path and size, and returns the path.
pub fn run(arguments: Arguments) -> Result<PathBuf> {
    let path = build_drover(&arguments)?;
    let size =
        std::fs::metadata(&path).with_context(|| format!("read the size of {}", path.display()))?.len();
    eprintln!("static binary, {:.1} MiB:", size as f64 / f64::from(1 << 20));
    println!("{}", path.display());
    Ok(path)
}

/// Builds the binary, and returns its path.
pub fn build_drover(arguments: &Arguments) -> Result<PathBuf> {
    if arguments.quick {
        build(Profile::Test, QUICK_TARGETS)
    } else {
        build(Profile::Release, &["--package", "drover", "--bin", "drover"])
    }
}

/// Builds a program, and returns its path.
pub fn build(profile: Profile, target_args: &[&str]) -> Result<PathBuf> {
    let mut build = workspace::cargo();
    build.arg("build").args(profile.flags()).args(target_args);
    run_build(build)
}

/// Runs a build command of cargo, and returns the path of its program.
pub fn run_build(mut build: Command) -> Result<PathBuf> {
    build.args(["--locked", "--message-format=json-render-diagnostics"]);
    workspace::disable_incremental(&mut build);
    // RUSTFLAGS would replace the flags of `.cargo/config.toml`.
    build.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
    let messages = program::output(build.stderr(Stdio::inherit()))?;
    let executable = |line| {
        let message: Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().filter(|_| message["target"]["kind"][0] != "test").map(PathBuf::from)
    };
    messages
        .lines()
        .find_map(executable)
        .with_context(|| format!("{} built no program", program::format_command(&build)))
}
