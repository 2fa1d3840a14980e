//! Excludes paths of the machine that the code was written on.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "machine paths",
    description: "no file mentions a directory of the machine that it was written on, since it does not exist elsewhere",
    check,
};

/// Concatenated, so that the rule does not match this file.
pub const WORDS: &[&str] = &[concat!("/ho", "me/"), concat!("/Us", "ers/"), concat!("/tmp/", "t/")];

fn check(repository: &Repository) -> Vec<Violation> {
    let sources =
        repository.crates.iter().flat_map(|krate| &krate.sources).map(|source| (&source.path, &source.text));
    let texts = repository.texts.iter().map(|(path, text)| (path, text));
    let mut violations = Vec::new();
    for (path, text) in sources.chain(texts) {
        for (index, line) in text.lines().enumerate() {
            for word in WORDS.iter().filter(|word| line.contains(**word)) {
                violations.push(Violation {
                    file: path.clone(),
                    line: index + 1,
                    message: format!("`{word}`"),
                });
            }
        }
    }
    violations
}
