//! The rules for remedies, which each problem in the tests of this crate has to follow.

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
    assert!(!remedy.risk.as_deref().is_some_and(is_generic), "{problem:?}");
    problem
}
