//! Limits the length of crates.

use super::repository::Repository;
use super::source::Source;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "crate length",
    description: "a crate has at most 7,000 lines of code, without tests; split a longer one by subject",
    check,
};

const LINES_MAX: usize = 7_000;

fn check(repository: &Repository) -> Vec<Violation> {
    let lengths = repository
        .crates
        .iter()
        .map(|krate| (krate, krate.sources.iter().map(Source::count_code_lines).sum()));
    let long = lengths.filter(|(_, lines): &(_, usize)| *lines > LINES_MAX);
    long.map(|(krate, lines)| Violation::of_file(&krate.manifest(), format!("{lines} lines of code")))
        .collect()
}
