//! The test programs of the workspace, as built by cargo.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{dist, program, workspace};

/// A test program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Program {
    pub package: String,
    /// The crate, followed by `/` and the name of the file for integration tests.
    pub name: String,
    pub path: PathBuf,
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

    /// Returns the names of the program's tests.
    pub fn tests(&self) -> Result<Vec<String>> {
        let listing = program::output(self.command().args(["--list", "--format=terse"]))?;
        Ok(listing.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
    }
}

/// The result of a build.
#[derive(Debug, Default)]
pub struct BuildResult {
    pub programs: Vec<Program>,
    /// The `drover` binary that the end-to-end tests run.
    pub drover: Option<PathBuf>,
    /// The error if the build failed in part.
    pub failure: Option<String>,
}

/// Builds the test programs of all crates and the `drover` binary.
///
/// Cargo would compile dependencies again if only some crates were selected, because their features would differ.
pub fn build() -> Result<BuildResult> {
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--locked", "--keep-going", "--tests", "--message-format=json-render-diagnostics"]);
    cargo.args(dist::QUICK_FLAGS).args(["--workspace", "--bin", "drover"]);
    workspace::disable_incremental(&mut cargo);
    let output = cargo.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("start {}", program::format_command(&cargo)))?;
    let mut built = BuildResult::default();
    if !output.status.success() {
        built.failure = Some(format!("{} ended with {}", program::format_command(&cargo), output.status));
    }
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        match parse_message(line)? {
            Some(Artifact::Test(program)) => built.programs.push(program),
            Some(Artifact::Binary(path)) => built.drover = Some(path),
            None => {}
        }
    }
    built.programs.sort();
    Ok(built)
}

/// An executable that cargo built.
#[derive(Debug, PartialEq, Eq)]
enum Artifact {
    Test(Program),
    Binary(PathBuf),
}

/// Parses a line of cargo's JSON messages. Most describe no executable.
fn parse_message(line: &str) -> Result<Option<Artifact>> {
    let message: Value =
        serde_json::from_str(line).with_context(|| format!("read what cargo printed: {line}"))?;
    let Some(path) = message["executable"].as_str().map(PathBuf::from) else { return Ok(None) };
    let (kind, target) = (&message["target"]["kind"][0], &message["target"]["name"]);
    if message["profile"]["test"] != true {
        return Ok((kind == "bin" && target == "drover").then_some(Artifact::Binary(path)));
    }
    let manifest = message["manifest_path"].as_str().map(Path::new);
    let dir = manifest
        .and_then(Path::parent)
        .with_context(|| format!("the message has no manifest path: {line}"))?;
    let package = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let name = match target.as_str() {
        Some(target) if kind == "test" => format!("{package}/{target}"),
        _ => package.clone(),
    };
    Ok(Some(Artifact::Test(Program { package, name, path, dir: dir.to_owned() })))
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
            Some(Artifact::Test(program)) => program.name,
            Some(Artifact::Binary(path)) => path.display().to_string(),
            None => "none".to_owned(),
        };

        assert_eq!(name(&message("lib", "dns", true, Some("/t/dns-1"))), "dns");
        assert_eq!(name(&message("test", "server", true, Some("/t/server-1"))), "dns/server");
        assert_eq!(name(&message("bin", "drover", false, Some("/t/drover"))), "/t/drover");
        assert_eq!(name(&message("bin", "xtask", false, Some("/t/xtask"))), "none");
        assert_eq!(name(&message("lib", "dns", false, None)), "none");
        assert_eq!(name(r#"{"reason": "build-finished", "success": true}"#), "none");
        assert!(parse_message("not JSON").is_err());
    }
}
