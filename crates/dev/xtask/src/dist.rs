//! Builds the release binary: one static file that runs in an empty root file system. The linker flags for that are
//! in `.cargo/config.toml`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{program, workspace};

/// Lets the linker fold identical functions (ICF). On x86-64 rustc links with LLD, which supports it; linkers of other
/// targets may not.
const FOLD_FUNCTIONS: &str =
    r#"target.'cfg(target_arch = "x86_64")'.rustflags = ["-Clink-arg=-Wl,--icf=all"]"#;

/// The settings of a build.
#[derive(Debug, Clone, Copy)]
pub enum Profile {
    Release,
    /// Optimized across crates too (LTO), for published files.
    Dist,
    /// Unoptimized. The test programs and the binary of tests and of the demo share their libraries.
    Test,
    /// Optimized where the simulation spends its time.
    Simulation,
}

impl Profile {
    /// Returns the flags of cargo.
    pub fn flags(self) -> &'static [&'static str] {
        match self {
            Self::Release => &["--release", "--config", FOLD_FUNCTIONS],
            Self::Dist => &["--profile=dist", "--config", FOLD_FUNCTIONS],
            Self::Test => &[],
            Self::Simulation => &["--config", "crates/dev/simulation/profile.toml"],
        }
    }
}

/// Flags of the build.
#[derive(Debug, Default, clap::Args)]
pub struct Arguments {
    /// Build without optimization, in a fraction of the time, for tests
    #[arg(long)]
    pub quick: bool,
}

/// Builds the binary, prints its path and size, and returns the path.
pub fn run(arguments: Arguments) -> Result<PathBuf> {
    let path = build_drover(if arguments.quick { Profile::Test } else { Profile::Release })?;
    let size =
        std::fs::metadata(&path).with_context(|| format!("read the size of {}", path.display()))?.len();
    eprintln!("static binary, {:.1} MiB:", size as f64 / f64::from(1 << 20));
    println!("{}", path.display());
    Ok(path)
}

/// Builds the binary, and returns its path.
pub fn build_drover(profile: Profile) -> Result<PathBuf> {
    match profile {
        // Without `--package`, libraries have the features that tests need, and are compiled once for both.
        Profile::Test | Profile::Simulation => build(profile, &["--bin", "drover"]),
        Profile::Release | Profile::Dist => build(profile, &["--package", "drover", "--bin", "drover"]),
    }
}

/// Builds a program, and returns its path.
pub fn build(profile: Profile, target_args: &[&str]) -> Result<PathBuf> {
    let mut build = workspace::cargo();
    build.arg("build").args(profile.flags()).args(target_args);
    run_build(build)
}

/// Runs a build command of cargo, and returns its JSON messages.
pub fn build_messages(build: &mut Command) -> Result<String> {
    build.args(["--locked", "--message-format=json-render-diagnostics"]);
    // RUSTFLAGS would replace the flags of `.cargo/config.toml`.
    build.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
    program::output(build.stderr(Stdio::inherit()))
}

/// Runs a build command of cargo, and returns the path of its program.
pub fn run_build(mut build: Command) -> Result<PathBuf> {
    let messages = build_messages(&mut build)?;
    let executable = |line| {
        let message: Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    };
    messages
        .lines()
        .find_map(executable)
        .with_context(|| format!("{} built no program", program::format_command(&build)))
}
