//! Excludes unfinished code and tests that are ignored without a reason.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "unfinished",
    description: "committed code is finished: no comments about later work, no placeholders, and `#[ignore = \"needs …\"]` only for tests that `make test-all` runs as root",
    check,
};

/// Notes, also in comments. Concatenated, so that the rule does not match this file.
pub const NOTES: &[&str] = &[concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X")];
/// Placeholders in code.
const PLACEHOLDERS: &[&str] = &["todo!", "unimplemented!", "#[ignore]"];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for source in repository.crates.iter().flat_map(|krate| &krate.sources) {
        let mut add_violation = |line, found: &str| {
            violations.push(Violation { file: source.path.clone(), line, message: format!("`{found}`") });
        };
        for (index, text) in source.text.lines().enumerate() {
            NOTES.iter().filter(|note| is_note(text, note)).for_each(|note| add_violation(index + 1, note));
        }
        for (line, code) in source.code() {
            PLACEHOLDERS
                .iter()
                .filter(|found| code.contains(**found))
                .for_each(|found| add_violation(line, found));
        }
    }
    violations
}

/// Returns `true` if a text contains a note as a whole word. Templates of temporary files, such as `name.XXXXXX`,
/// contain one of the notes as a part.
fn is_note(text: &str, note: &str) -> bool {
    let is_letter = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    text.match_indices(note).any(|(at, _)| {
        !is_letter(text[..at].chars().next_back()) && !is_letter(text[at + note.len()..].chars().next())
    })
}
