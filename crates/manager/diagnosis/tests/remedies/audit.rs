//! The rules for remedies, which each problem in the tests of this crate has to follow.

use std::fs;
use std::path::{Path, PathBuf};

use problem::{Detected, Kind, Problem};

/// The kinds that may have a command, with its start. Each only reads, or has a known result.
const COMMANDS: &[(Kind, &str)] = &[
    (Kind::ContainerCrashLoop, "drover logs"),
    (Kind::ContainerPaused, "drover unpause"),
    (Kind::DependencyStopped, "drover service scale"),
    (Kind::DiskFull, "drover system df"),
    (Kind::DiskLow, "drover system df"),
    // The node writes the rule.
    (Kind::FirewallDrop, ""),
    (Kind::NodeCertificateExpiring, "journalctl"),
    (Kind::NodeDown, "systemctl start drover"),
    (Kind::NodeDown, "drover swarm unlock"),
    (Kind::RequestsFailing, "drover service rollback"),
    (Kind::Unschedulable, "drover node update"),
    (Kind::UpdatePaused, "drover service rollback"),
    (Kind::VolumeUnavailable, "drover node update --availability active"),
    (Kind::VolumeUnavailable, "drover volume restore"),
];
/// The commands that a text may name in full, since they only read.
const READING_COMMANDS: [&str; 15] = [
    "backup ls",
    "events",
    "info",
    "inspect",
    "network doctor",
    "route ls",
    "service history",
    "service logs",
    "service ls",
    "service why",
    "stack history",
    "system df",
    "top",
    "volume ls",
    "why",
];
const FILLERS: [&str; 6] =
    ["fix what", "the cause says", "this cause", "fix the cause", "error names", "what is missing"];

/// Returns a problem after checking its remedy.
pub(crate) fn checked(Detected { problem, .. }: Detected) -> Problem {
    let remedy = &problem.remedy;
    let is_allowed =
        |line: &str| COMMANDS.iter().any(|(kind, start)| problem.is(*kind) && line.starts_with(start));
    let is_generic = |risk: &str| risk.starts_with("none") || risk.contains("replaces the tasks");
    assert!(remedy.command.as_deref().is_none_or(is_allowed), "{problem:?}");
    assert!(!remedy.text.is_empty() && !FILLERS.iter().any(|it| remedy.text.contains(it)), "{problem:?}");
    assert_eq!(changing_command(&remedy.text), None, "{problem:?}");
    assert!(!remedy.risk.as_deref().is_some_and(is_generic), "{problem:?}");
    problem
}

/// Returns the rest of a text from its first command that may change something.
fn changing_command(text: &str) -> Option<&str> {
    let mut commands = text.split("drover ").skip(1);
    commands.find(|rest| !READING_COMMANDS.iter().any(|command| rest.starts_with(command)))
}

fn source_files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .expect("the source exists")
        .map(|entry| entry.expect("it is readable").path());
    paths.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] }).collect()
}

/// It reads the source, so that it also covers the texts that no test produces.
#[test]
fn only_typed_commands_change_anything() {
    let directories = ["src", "../problem-monitor/src", "../scheduler/src/filter"];
    let files = directories.map(|it| source_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(it))).concat();

    for file in files.iter().filter(|file| !file.ends_with("tests.rs")) {
        let source = fs::read_to_string(file).unwrap();
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for line in product.lines().filter(|line| !line.trim().starts_with("//")) {
            assert_eq!(changing_command(line), None, "{}", file.display());
        }
    }
}
