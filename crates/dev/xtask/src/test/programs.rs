//! The test programs of the workspace, as built by cargo.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{dist, program, workspace};

/// The program of the end-to-end tests, each of which is a job of its own.
pub const END_TO_END: &str = "e2e";

/// A test program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Program {
    /// The crate, followed by `/` and the name of the file for integration tests.
    pub name: String,
    pub path: PathBuf,
    /// `false` if its manifest has `test = false`, so that a plain `cargo test` leaves it out.
    pub is_default: bool,
    /// The directory of the crate, which is the working directory of its tests.
    dir: PathBuf,
}

impl Program {
    /// Returns the command that runs the program as cargo would.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.dir).env("CARGO_MANIFEST_DIR", &self.dir);
        command
    }

    /// Returns the start of the paths of the files with its tests.
    pub fn source_prefix(&self) -> PathBuf {
        match self.name.split_once('/') {
            Some((_, target)) => self.dir.join("tests").join(target),
            None => self.dir.join("src"),
        }
    }

    /// Returns the names of the tests that the program runs with these flags.
    pub fn tests(&self, flags: &[&str]) -> Result<Vec<String>> {
        let listing = program::output(self.command().args(["--list", "--format=terse"]).args(flags))?;
        Ok(listing.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
    }
}

/// The result of a build.
#[derive(Debug, Default)]
pub struct BuildResult {
    pub programs: Vec<Program>,
    /// The `drover` binary that the end-to-end tests run.
    pub drover: Option<PathBuf>,
}

/// Builds the targets that some flags of cargo select.
pub fn build(targets: &[&str]) -> Result<BuildResult> {
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--keep-going"]).args(targets);
    let mut built = BuildResult::default();
    for line in dist::build_messages(&mut cargo)?.lines() {
        match parse_message(line)? {
            Some(Message::Test(program)) => built.programs.push(program),
            Some(Message::Binary(path)) => built.drover = Some(path),
            None => {}
        }
    }
    built.programs.sort();
    Ok(built)
}

/// An executable that cargo has built.
#[derive(Debug, PartialEq, Eq)]
enum Message {
    Test(Program),
    Binary(PathBuf),
}

/// Parses a line of cargo's JSON messages. Most are of no interest.
fn parse_message(line: &str) -> Result<Option<Message>> {
    let message: Value =
        serde_json::from_str(line).with_context(|| format!("read what cargo printed: {line}"))?;
    let Some(path) = message["executable"].as_str().map(PathBuf::from) else { return Ok(None) };
    let (kind, target) = (&message["target"]["kind"][0], &message["target"]["name"]);
    if message["profile"]["test"] != true || kind == "bench" {
        return Ok((kind == "bin" && target == "drover").then_some(Message::Binary(path)));
    }
    let manifest = message["manifest_path"].as_str().map(Path::new);
    let dir = manifest
        .and_then(Path::parent)
        .with_context(|| format!("the message has no manifest path: {line}"))?;
    let package = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let name = match target.as_str() {
        Some(target) if kind == "test" => format!("{package}/{target}"),
        _ => package,
    };
    let is_default = message["target"]["test"] == true;
    Ok(Some(Message::Test(Program { name, path, is_default, dir: dir.to_owned() })))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn message(kind: &str, target: &str, is_test: bool, executable: Option<&str>) -> String {
        json!({
            "reason": "compiler-artifact", "manifest_path": "/repo/crates/dns/Cargo.toml",
            "target": {"kind": [kind], "name": target}, "profile": {"test": is_test},
            "executable": executable,
        })
        .to_string()
    }

    #[test]
    fn programs_are_distinguished_from_other_cargo_messages() {
        let name = |line: &str| match parse_message(line).unwrap() {
            Some(Message::Test(program)) => program.name,
            Some(Message::Binary(path)) => path.display().to_string(),
            None => "none".to_owned(),
        };

        assert_eq!(name(&message("lib", "dns", true, Some("/t/dns-1"))), "dns");
        assert_eq!(name(&message("test", "server", true, Some("/t/server-1"))), "dns/server");
        assert_eq!(name(&message("bin", "drover", false, Some("/t/drover"))), "/t/drover");
        assert_eq!(name(&message("bin", "xtask", false, Some("/t/xtask"))), "none");
        assert_eq!(name(&message("lib", "dns", false, None)), "none");
        assert_eq!(name(r#"{"reason": "build-finished", "success": true}"#), "none");
        assert_eq!(name(&message("bench", "lookup", true, Some("/t/lookup-1"))), "none");
        assert!(parse_message("not JSON").is_err());
    }
}
