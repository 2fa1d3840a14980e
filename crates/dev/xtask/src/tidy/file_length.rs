//! Limits the length of files.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "file length",
    description: "a file has at most 600 lines, without its tests; aim at 250, and split by subject",
    check,
};

const LINES_MAX: usize = 600;

fn check(repository: &Repository) -> Vec<Violation> {
    let sources = repository.crates.iter().flat_map(|krate| &krate.sources);
    let long = sources.map(|source| (source, source.count_lines())).filter(|(_, lines)| *lines > LINES_MAX);
    long.map(|(source, lines)| Violation::of_file(&source.path, format!("{lines} lines"))).collect()
}
