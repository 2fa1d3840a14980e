//! The test programs of the workspace, as built by cargo.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::dist::Profile;
use crate::{program, workspace};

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
    /// The warnings of rustc and clippy. cargo repeats those of crates that it has compiled before.
    pub warnings: BTreeSet<String>,
}

/// Builds the test programs of all crates and the `drover` binary, and lints them. Examples and benchmarks are built
/// for their lints.
///
/// Cargo would compile dependencies again if only some crates were selected, because their features would differ.
pub fn build() -> Result<BuildResult> {
    program::output(Command::new("clippy-driver").arg("--version"))
        .context("clippy is missing: run `rustup component add clippy`")?;
    let mut cargo = workspace::cargo();
    cargo.args([
        "build",
        "--locked",
        "--keep-going",
        "--workspace",
        "--all-targets",
        "--message-format=json",
    ]);
    cargo.args(Profile::Test.flags());
    workspace::disable_incremental(&mut cargo);
    let output = cargo.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("start {}", program::format_command(&cargo)))?;
    let mut built = BuildResult::default();
    let mut errors = BTreeSet::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        match parse_message(line)? {
            Some(Message::Test(program)) => built.programs.push(program),
            Some(Message::Binary(path)) => built.drover = Some(path),
            Some(Message::Warning(text)) => _ = built.warnings.insert(text),
            Some(Message::Error(text)) => _ = errors.insert(text),
            None => {}
        }
    }
    if !output.status.success() {
        let (command, errors) = (program::format_command(&cargo), String::from_iter(errors));
        built.failure = Some(format!("{command} ended with {}\n{errors}", output.status));
    }
    built.programs.sort();
    Ok(built)
}

/// A message of cargo: an executable that it has built, or a diagnostic of the compiler.
#[derive(Debug, PartialEq, Eq)]
enum Message {
    Test(Program),
    Binary(PathBuf),
    Warning(String),
    Error(String),
}

/// Parses a line of cargo's JSON messages. Most are of no interest.
fn parse_message(line: &str) -> Result<Option<Message>> {
    let message: Value =
        serde_json::from_str(line).with_context(|| format!("read what cargo printed: {line}"))?;
    if let Some(text) = message["message"]["rendered"].as_str().map(str::to_owned) {
        let is_warning = message["message"]["level"] == "warning";
        return Ok(Some(if is_warning { Message::Warning(text) } else { Message::Error(text) }));
    }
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
        _ => package.clone(),
    };
    Ok(Some(Message::Test(Program { package, name, path, dir: dir.to_owned() })))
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
            Some(Message::Warning(text)) => format!("warning {text}"),
            Some(Message::Error(text)) => format!("error {text}"),
            None => "none".to_owned(),
        };

        assert_eq!(name(&message("lib", "dns", true, Some("/t/dns-1"))), "dns");
        assert_eq!(name(&message("test", "server", true, Some("/t/server-1"))), "dns/server");
        assert_eq!(name(&message("bin", "drover", false, Some("/t/drover"))), "/t/drover");
        assert_eq!(name(&message("bin", "xtask", false, Some("/t/xtask"))), "none");
        assert_eq!(name(&message("lib", "dns", false, None)), "none");
        assert_eq!(name(r#"{"reason": "build-finished", "success": true}"#), "none");
        assert_eq!(name(&message("bench", "lookup", true, Some("/t/lookup-1"))), "none");
        for level in ["warning", "error"] {
            let diagnostic =
                json!({"reason": "compiler-message", "message": {"level": level, "rendered": "a"}});
            assert_eq!(name(&diagnostic.to_string()), format!("{level} a"));
        }
        assert!(parse_message("not JSON").is_err());
    }
}
