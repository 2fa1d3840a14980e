//! Rejects unused dependencies.

use super::repository::{Crate, Repository};
use super::source::{Source, has_word};
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "unused dependencies",
    description: "each dependency is used: an unused one costs build time and enlarges the supply chain",
    check,
};

/// The crate that has no code, and only enables features.
const WORKSPACE_HACK: &str = "workspace-hack";
/// Dependencies that only generated code uses.
const USED_BY_GENERATED_CODE: &[(&str, &str)] =
    &[("wire", "tonic-prost"), ("wire", "prost"), ("buildkit-wire", "tonic-prost")];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        for dependency in &krate.dependencies {
            let name = dependency.name.as_str();
            if name != WORKSPACE_HACK
                && !is_used(krate, &name.replace('-', "_"))
                && !USED_BY_GENERATED_CODE.contains(&(krate.name.as_str(), name))
            {
                let message = format!("`{}` does not use `{name}`", krate.name);
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    violations
}

fn is_used(krate: &Crate, name: &str) -> bool {
    let names = |source: &Source| source.code().any(|(_, code)| has_word(code, name));
    krate.sources.iter().any(names)
}
