//! Rejects text and `anyhow` as the errors of libraries.

use super::repository::Repository;
use super::source::has_word;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "typed errors",
    description: "a library returns errors that callers can match on; only commands and the tools in crates/dev use text or `anyhow`",
    check,
};

/// The crates whose errors are only printed.
const COMMANDS: &[&str] = &[
    "drover",
    "cli",
    "container-cli",
    "service-cli",
    "image-cli",
    "provision-cli",
    "import-cli",
    "problem-cli",
    "build-cli",
];
const TEXT_TYPES: &[&str] = &["String", "&str", "&'static str"];

fn check(repository: &Repository) -> Vec<Violation> {
    let libraries = repository.crates.iter().filter(|krate| {
        !COMMANDS.contains(&krate.name.as_str()) && !krate.directory.starts_with("crates/dev")
    });
    let mut violations = Vec::new();
    for source in libraries.flat_map(|krate| &krate.sources) {
        for (line, _) in source.non_test_code().filter(|(_, code)| has_untyped_error(code)) {
            violations.push(Violation { file: source.path.clone(), line, message: "untyped error".into() });
        }
    }
    violations
}

fn has_untyped_error(code: &str) -> bool {
    let results =
        code.match_indices("Result<").filter_map(|(at, name)| second_parameter(&code[at + name.len()..]));
    let associated = ["type Err = ", "type Error = "]
        .into_iter()
        .filter_map(|start| code.trim().strip_prefix(start)?.strip_suffix(';'));
    has_word(code, "anyhow") || results.chain(associated).any(|error| TEXT_TYPES.contains(&error))
}

/// Returns `E` of a text that begins with `T, E>`.
fn second_parameter(text: &str) -> Option<&str> {
    let (mut depth, mut start) = (0, None);
    for (at, character) in text.char_indices() {
        match character {
            '<' | '(' => depth += 1,
            ',' if depth == 0 => start = Some(at + 1),
            '>' if depth == 0 => return Some(text[start?..at].trim()),
            '>' | ')' => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_error_of_a_result_counts() {
        for (code, expected) in [
            ("Result<Map<A, (B, C)>, String>", true),
            ("Result<Result<(), &'static str>, Error>", true),
            ("    type Err = String;", true),
            ("anyhow::Result<()>", true),
            ("io::Result<Map<String, String>>", false),
            ("Result<(A, String), Error>", false),
        ] {
            assert_eq!(has_untyped_error(code), expected, "{code}");
        }
    }
}
