//! Separates the crates of managers from those of workers.

use super::repository::{Crate, Repository};
use super::{Rule, Severity, Violation};

pub const RULE: Rule = Rule {
    name: "managers and workers",
    description: "the crates of managers (crates/manager) and of workers (crates/node, crates/network) do not depend on each \
           other, not even in tests; both use `wire` and `identity`",
    severity: Severity::Error,
    check,
};

/// The crate that starts the manager and the worker of a host, and therefore depends on both.
const NODE_CRATE: &str = "node";

#[derive(Clone, Copy, PartialEq)]
enum Side {
    Manager,
    Worker,
}

fn side_of(krate: &Crate) -> Option<Side> {
    let is_below = |dir: &str| krate.directory.starts_with(dir);
    if is_below("crates/manager") {
        Some(Side::Manager)
    } else if ["worker", "runtime", "image", "network", "proxy"]
        .iter()
        .any(|folder| is_below(&format!("crates/{folder}")))
        && krate.name != NODE_CRATE
    {
        Some(Side::Worker)
    } else {
        None
    }
}

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        let Some(side) = side_of(krate) else { continue };
        for dependency in &krate.dependencies {
            let target = repository.crates.iter().find(|other| other.name == dependency.name);
            if target.and_then(side_of).is_some_and(|other| other != side) {
                let message = format!("`{}` and `{}` are on different sides", krate.name, dependency.name);
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    violations
}
