//! Requires the patches with deliberate bugs to fit the sources. Running them takes a build each, so only a release does that.

use std::path::Path;

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "mutations",
    description: "each patch with a deliberate bug applies to the present sources; docs/dev/simulation.md says how to renew one",
    check,
};

const DIRECTORY: &str = "crates/dev/simulation/mutations";

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (path, patch) in &repository.texts {
        if path.starts_with(DIRECTORY) && !applies(repository, patch) {
            violations.push(Violation::of_file(path, "the patch does not apply".into()));
        }
    }
    violations
}

/// Returns `true` if the patch has one file, in which each hunk has exactly one place.
fn applies(repository: &Repository, patch: &str) -> bool {
    let Some((_, diff)) = patch.split_once("\n+++ b/") else { return false };
    let Some((path, hunks)) = diff.split_once("\n@@") else { return false };
    let mut sources = repository.crates.iter().flat_map(|krate| &krate.sources);
    let Some(source) = sources.find(|source| source.path == Path::new(path)) else { return false };
    hunks.split("\n@@").all(|hunk| source.text.matches(&original_lines(hunk)).count() == 1)
}

/// Returns the text that a hunk expects in the file.
fn original_lines(hunk: &str) -> String {
    let lines = hunk.lines().skip(1).filter_map(|line| line.strip_prefix([' ', '-']));
    lines.flat_map(|line| ["\n", line]).chain(["\n"]).collect()
}
