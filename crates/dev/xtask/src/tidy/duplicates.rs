//! Requires a reason for each duplicate version of a dependency.

use std::collections::BTreeMap;
use std::path::Path;

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "duplicates",
    description: "a second version of a crate in Cargo.lock needs an entry in deny.toml with the reason",
    check,
};

const FILE: &str = "deny.toml";

fn check(repository: &Repository) -> Vec<Violation> {
    let reasons =
        repository.texts.iter().find(|(path, _)| path == Path::new(FILE)).map_or("", |(_, text)| text);
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, version) in &repository.locked {
        versions.entry(name).or_default().push(version);
    }
    let mut violations = Vec::new();
    for (name, versions) in versions {
        let unexplained: Vec<&str> =
            versions.into_iter().filter(|version| !has_reason(reasons, name, version)).collect();
        // One version needs no reason: the intended one.
        if unexplained.len() > 1 {
            let message = format!("`{name}` has the versions {}", unexplained.join(" and "));
            violations.push(Violation::of_file(Path::new(FILE), message));
        }
    }
    violations
}

fn has_reason(reasons: &str, name: &str, version: &str) -> bool {
    let entry = format!("\"{name}@{version}\"");
    reasons.lines().any(|line| line.contains(&entry) && line.contains("reason = "))
}
