//! Requires versions of dependencies to be in the root manifest.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "versions",
    description: "versions and features of dependencies are in the root manifest only; crates write `NAME.workspace = true`",
    check,
};

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        for dependency in krate.dependencies.iter().filter(|dependency| !dependency.is_inherited) {
            let message = format!("`{}` has a version of its own", dependency.name);
            violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
        }
    }
    violations
}
