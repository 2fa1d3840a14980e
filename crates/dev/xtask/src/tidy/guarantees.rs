//! Checks the tables of guarantees and of limits against the tests that they name.

use std::path::Path;

use super::repository::Repository;
use super::source::{Source, has_word};
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "guarantees",
    description: "each guarantee has conditions and a test, each limit has a test, and what they name exists, so that \
                  no promise outlives its test; write `PATH::FUNCTION` or `mutant::NAME`",
    check,
};

/// The complete table.
pub const PAGE: &str = "docs/dev/guarantees.md";
/// The main guarantees, for users.
const MAIN_PAGE: &str = "docs/guarantees.md";
const LIMITS_PAGE: &str = "docs/reference/limits.md";
/// The tests of the rows of [`LIMITS_PAGE`], in the same order.
const LIMIT_TESTS_PAGE: &str = "docs/dev/limits.md";
/// The directories whose functions outside of tests are invariants.
const INVARIANT_DIRECTORIES: &[&str] = &["simulation", "testkit"];
const MUTANT_PREFIX: &str = "mutant::";

/// A row of a table, other than its header.
struct Row {
    page: &'static str,
    line: usize,
    cells: Vec<String>,
}

impl Row {
    fn violation(&self, message: String) -> Violation {
        Violation { file: self.page.into(), line: self.line, message }
    }
}

fn check(repository: &Repository) -> Vec<Violation> {
    // The other pages are linked, so the rule `links` reports it if they are missing.
    if text_of(repository, Path::new(PAGE)).is_none() {
        return vec![Violation::of_file(Path::new(PAGE), "the page is missing".to_owned())];
    }
    let mut violations = Vec::new();
    for row in [PAGE, MAIN_PAGE].into_iter().flat_map(|page| rows(repository, page)) {
        violations.extend(check_guarantee(repository, &row).into_iter().map(|text| row.violation(text)));
    }
    let limit_tests = rows(repository, LIMIT_TESTS_PAGE);
    for row in &limit_tests {
        let tests = row.cells.get(1).map_or("", String::as_str);
        violations.extend(check_tests(repository, tests).into_iter().map(|text| row.violation(text)));
    }
    violations.extend(first_unpaired(&rows(repository, LIMITS_PAGE), &limit_tests));
    violations
}

fn rows(repository: &Repository, page: &'static str) -> Vec<Row> {
    let text = text_of(repository, Path::new(page)).unwrap_or_default();
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut rows = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let is_header = lines.get(index + 1).is_some_and(|next| is_separator(next));
        if let Some(cells) = line.strip_prefix('|').filter(|_| !is_header && !is_separator(line)) {
            let cells =
                cells.replace("\\|", "").split_terminator('|').map(|cell| cell.trim().into()).collect();
            rows.push(Row { page, line: index + 1, cells });
        }
    }
    rows
}

fn is_separator(line: &str) -> bool {
    line.starts_with("|-") && line.chars().all(|c| "|-".contains(c))
}

fn check_guarantee(repository: &Repository, row: &Row) -> Vec<String> {
    let [guarantee, conditions, tests] = &row.cells[..] else {
        return vec!["the row needs three cells: guarantee, conditions and tests".to_owned()];
    };
    let parts = [
        (guarantee, "the row has no guarantee"),
        (conditions, "the row has no conditions; write \"none\" if it always holds"),
    ];
    let blank_parts = parts.into_iter().filter(|(cell, _)| !cell.contains(char::is_alphanumeric));
    blank_parts.map(|(_, message)| message.to_owned()).chain(check_tests(repository, tests)).collect()
}

fn check_tests(repository: &Repository, cell: &str) -> Vec<String> {
    let citations: Vec<&str> = cell.split('`').skip(1).step_by(2).collect();
    let has_no_test = citations.iter().all(|citation| citation.starts_with(MUTANT_PREFIX));
    let missing = has_no_test.then(|| "the row has no test or invariant".to_owned());
    let unknown = citations.into_iter().filter(|citation| !exists(repository, citation));
    let unknown = unknown.map(|citation| format!("`{citation}` is no test, invariant or mutant"));
    missing.into_iter().chain(unknown).collect()
}

/// Reports where the limits and their tests stop having the same first cells. All later rows may be shifted.
fn first_unpaired(limits: &[Row], tests: &[Row]) -> Option<Violation> {
    let pairs = limits.iter().zip(tests);
    let paired = pairs.take_while(|(limit, test)| limit.cells.first() == test.cells.first()).count();
    let row = limits.get(paired).or(tests.get(paired))?;
    Some(row.violation(format!("{LIMITS_PAGE} and {LIMIT_TESTS_PAGE} need the same rows in the same order")))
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
        messages_of(&[(PAGE, page)])
    }

    fn messages_of(pages: &[(&str, &str)]) -> Vec<String> {
        let files = FILES.iter().chain(pages).copied();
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
    fn main_guarantees_are_checked_too() {
        let found = messages_of(&[(PAGE, ""), (MAIN_PAGE, "| a | b | `tests/sdk/test_a.py::removed` |")]);

        assert_eq!(found, ["`tests/sdk/test_a.py::removed` is no test, invariant or mutant"]);
    }

    #[test]
    fn each_limit_has_a_test_that_exists() {
        let limits = "| What | Limit |\n|---|---|\n| a | 1 |\n| b | 2 |";
        for (tests, expected) in [
            ("| a | TEST |\n| b | TEST |", None),
            ("| a | TEST |", Some("the same rows")),
            ("| b | TEST |\n| a | TEST |", Some("the same rows")),
            ("| a | TEST |\n| b | TEST |\n| c | TEST |", Some("the same rows")),
            ("| a | TEST |\n| b | |", Some("has no test")),
            ("| a | TEST |\n| b | `tests/sdk/test_a.py::removed` |", Some("is no test")),
        ] {
            let page = tests.replace("TEST", "`tests/sdk/test_a.py::test_run`");

            let found = messages_of(&[(PAGE, ""), (LIMITS_PAGE, limits), (LIMIT_TESTS_PAGE, &page)]);

            assert_eq!(found.len(), usize::from(expected.is_some()), "{tests}: {found:?}");
            assert!(expected.is_none_or(|expected| found[0].contains(expected)), "{tests}: {found:?}");
        }
    }

    #[test]
    fn missing_page_is_a_violation() {
        assert_eq!(check(&Repository::of(Vec::new())).len(), 1);
    }
}
