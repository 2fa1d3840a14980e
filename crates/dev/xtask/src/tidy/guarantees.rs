//! Checks the rows of `docs/dev/guarantees.md` against the tests that they name.

use std::path::Path;

use super::repository::Repository;
use super::source::{Source, has_word};
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "guarantees",
    description: "each row of docs/dev/guarantees.md has conditions and a test, and what it names exists, so that no \
                  guarantee outlives its test; write `PATH::FUNCTION` or `mutant::NAME`",
    check,
};

pub const PAGE: &str = "docs/dev/guarantees.md";
/// The directories whose functions outside of tests are invariants.
const INVARIANT_DIRECTORIES: &[&str] = &["simulation", "testkit"];
const MUTANT_PREFIX: &str = "mutant::";

fn check(repository: &Repository) -> Vec<Violation> {
    let page = Path::new(PAGE);
    let Some(text) = text_of(repository, page) else {
        return vec![Violation::of_file(page, "the page is missing".to_owned())];
    };
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut violations = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let is_header = lines.get(index + 1).is_some_and(|next| is_separator(next));
        if line.starts_with('|') && !is_header && !is_separator(line) {
            let violation = |message| Violation { file: page.to_owned(), line: index + 1, message };
            violations.extend(check_row(repository, line).into_iter().map(violation));
        }
    }
    violations
}

fn is_separator(line: &str) -> bool {
    line.starts_with("|-") && line.chars().all(|c| "|-".contains(c))
}

fn check_row(repository: &Repository, line: &str) -> Vec<String> {
    let line = line.replace("\\|", "");
    let cells: Vec<&str> = line.split('|').collect();
    let ["", guarantee, conditions, tests, ""] = cells[..] else {
        return vec!["the row needs three cells: guarantee, conditions and tests".to_owned()];
    };
    let citations: Vec<&str> = tests.split('`').skip(1).step_by(2).collect();
    let is_blank = |cell: &str| !cell.contains(char::is_alphanumeric);
    let missing_parts = [
        (is_blank(guarantee), "the row has no guarantee"),
        (is_blank(conditions), "the row has no conditions; write \"none\" if it always holds"),
        (
            citations.iter().all(|citation| citation.starts_with(MUTANT_PREFIX)),
            "the row has no test or invariant",
        ),
    ];
    let missing_parts = missing_parts.into_iter().filter(|(is_missing, _)| *is_missing);
    let unknown = citations.into_iter().filter(|citation| !exists(repository, citation));
    missing_parts
        .map(|(_, message)| message.to_owned())
        .chain(unknown.map(|citation| format!("`{citation}` is no test, invariant or mutant")))
        .collect()
}

fn exists(repository: &Repository, citation: &str) -> bool {
    let mut sources = repository.crates.iter().flat_map(|krate| &krate.sources);
    if let Some(name) = citation.strip_prefix(MUTANT_PREFIX) {
        let call = format!("mutant::is_active(\"{name}\")");
        return sources.any(|source| source.text.contains(&call));
    }
    let Some((path, name)) = citation.split_once("::").filter(|(_, name)| !name.is_empty()) else {
        return false;
    };
    let path = Path::new(path);
    let definition = match path.extension().and_then(|extension| extension.to_str()) {
        Some("rs") => return sources.any(|source| source.path == path && has_rust_test(source, name)),
        Some("py") if path.starts_with("tests") => format!("def {name}("),
        Some("sh") if name.starts_with("test_") => format!("{name}() {{"),
        Some("mjs") => format!("test(\"{name}\","),
        _other => return false,
    };
    text_of(repository, path)
        .is_some_and(|text| text.lines().any(|line| line.trim_start().starts_with(&definition)))
}

/// Returns `true` if a file defines a function in its test code, or as an invariant.
fn has_rust_test(source: &Source, name: &str) -> bool {
    let definition = format!("fn {name}");
    let count = |lines: &mut dyn Iterator<Item = (usize, &str)>| {
        lines.filter(|(_, line)| has_word(line, &definition)).count()
    };
    let has_invariants =
        source.path.iter().any(|part| INVARIANT_DIRECTORIES.iter().any(|name| part == *name));
    let in_product = if has_invariants { 0 } else { count(&mut source.non_test_code()) };
    count(&mut source.code()) > in_product
}

fn text_of<'a>(repository: &'a Repository, path: &Path) -> Option<&'a str> {
    repository.texts.iter().find(|(known, _)| known == path).map(|(_, text)| text.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: &[(&str, &str)] = &[
        ("crates/a/Cargo.toml", "[package]\nname = \"a\"\n"),
        (
            "crates/a/src/lib.rs",
            "fn plan() { mutant::is_active(\"no-sync\"); }\n\
             #[cfg(test)]\nmod tests {\n    fn slots_are_unique() {}\n    // fn removed() {}\n}\n",
        ),
        ("crates/a/src/simulation/invariants.rs", "pub fn check_slots() {}\n"),
        ("crates/a/tests/state.test.mjs", "test(\"text is no markup\", () => {\n"),
        ("tests/sdk/test_a.py", "class A:\n    def test_run(self):\n"),
        ("tests/vm/checks/a.sh", "test_purge() {\n}\nhelper() {\n}\n"),
    ];

    fn messages(page: &str) -> Vec<String> {
        let files = FILES.iter().copied().chain([(PAGE, page)]);
        let repository = Repository::of(files.map(|(path, text)| (path.into(), text.to_owned())).collect());
        check(&repository).into_iter().map(|violation| violation.message).collect()
    }

    #[test]
    fn only_existing_items_can_be_cited() {
        for (citation, is_known) in [
            ("crates/a/src/lib.rs::slots_are_unique", true),
            ("crates/a/src/lib.rs::slots_are", false),
            ("crates/a/src/lib.rs::removed", false),
            ("crates/a/src/lib.rs::plan", false),
            ("crates/a/src/lib.rs::", false),
            ("crates/a/src/other.rs::slots_are_unique", false),
            ("slots_are_unique", false),
            ("crates/a/src/simulation/invariants.rs::check_slots", true),
            ("crates/a/tests/state.test.mjs::text is no markup", true),
            ("crates/a/tests/state.test.mjs::text is", false),
            ("tests/sdk/test_a.py::test_run", true),
            ("tests/sdk/test_a.py::test_ru", false),
            ("tests/vm/checks/a.sh::test_purge", true),
            ("tests/vm/checks/a.sh::test_install", false),
            ("tests/vm/checks/a.sh::helper", false),
            ("mutant::no-sync", true),
            ("mutant::no", false),
        ] {
            let found = messages(&format!("| a | b | `tests/sdk/test_a.py::test_run`, `{citation}` |"));

            let expected = (!is_known).then(|| format!("`{citation}` is no test, invariant or mutant"));
            assert_eq!(found, Vec::from_iter(expected), "{citation}");
        }
    }

    #[test]
    fn rows_are_complete() {
        for (page, expected) in [
            ("| Guarantee | Conditions | Tests |\n|---|---|---|\n| `a\\|b` | none | TEST |", None),
            ("| | b | TEST |", Some("no guarantee")),
            ("| a | – | TEST |", Some("no conditions")),
            ("| a | b | the simulation |", Some("no test")),
            ("| a | b | `mutant::no-sync` |", Some("no test")),
            ("| a | TEST |", Some("three cells")),
        ] {
            let found = messages(&page.replace("TEST", "`tests/sdk/test_a.py::test_run`"));

            assert_eq!(found.len(), usize::from(expected.is_some()), "{page}: {found:?}");
            assert!(expected.is_none_or(|expected| found[0].contains(expected)), "{page}: {found:?}");
        }
    }

    #[test]
    fn missing_page_is_a_violation() {
        assert_eq!(check(&Repository::of(Vec::new())).len(), 1);
    }
}
