//! Checks that the tests which the documentation cites exist.

use std::path::Path;

use super::repository::Repository;
use super::source::{Source, has_word};
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "cited tests",
    description: "a test that a page cites as `PATH::NAME` exists, so that no promise outlives its test",
    check,
};

/// The pages whose tables cite tests in their last column.
const PAGES: &[&str] = &["docs/guarantees.md", "docs/dev/limits.md"];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for page in PAGES {
        // The rule `links` reports a missing page.
        let text = text_of(repository, Path::new(page)).unwrap_or_default();
        for (index, line) in text.lines().enumerate() {
            for citation in citations(line).filter(|citation| !exists(repository, citation)) {
                let message = format!("the test `{citation}` does not exist");
                violations.push(Violation { file: page.into(), line: index + 1, message });
            }
        }
    }
    violations
}

/// Returns the code spans in the last cell of a table row.
fn citations(line: &str) -> impl Iterator<Item = &str> {
    let cell = line.trim_end().strip_suffix('|').and_then(|row| row.rsplit('|').next());
    cell.unwrap_or_default().split('`').skip(1).step_by(2)
}

fn exists(repository: &Repository, citation: &str) -> bool {
    let mut sources = repository.crates.iter().flat_map(|krate| &krate.sources);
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

/// Returns `true` if a file defines a function in its test code.
fn has_rust_test(source: &Source, name: &str) -> bool {
    let definition = format!("fn {name}");
    let is_definition = |(_, line): &(usize, &str)| has_word(line, &definition);
    source.code().filter(is_definition).count() > source.non_test_code().filter(is_definition).count()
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
            "fn plan() {}\n\
             #[cfg(test)]\nmod tests {\n    fn slots_are_unique() {}\n    // fn removed() {}\n}\n",
        ),
        ("crates/a/tests/state.test.mjs", "test(\"text is no markup\", () => {\n"),
        ("tests/sdk/test_a.py", "class A:\n    def test_run(self):\n"),
        ("tests/vm/checks/a.sh", "test_purge() {\n}\nhelper() {\n}\n"),
    ];

    #[test]
    fn only_existing_tests_can_be_cited() {
        for (citation, is_known) in [
            ("crates/a/src/lib.rs::slots_are_unique", true),
            ("crates/a/src/lib.rs::slots_are", false),
            ("crates/a/src/lib.rs::removed", false),
            ("crates/a/src/lib.rs::plan", false),
            ("crates/a/src/lib.rs::", false),
            ("crates/a/src/other.rs::slots_are_unique", false),
            ("slots_are_unique", false),
            ("crates/a/tests/state.test.mjs::text is no markup", true),
            ("crates/a/tests/state.test.mjs::text is", false),
            ("tests/sdk/test_a.py::test_run", true),
            ("tests/sdk/test_a.py::test_ru", false),
            ("tests/vm/checks/a.sh::test_purge", true),
            ("tests/vm/checks/a.sh::test_install", false),
            ("tests/vm/checks/a.sh::helper", false),
        ] {
            let text = format!("`a`\n| `b` | `tests/sdk/test_a.py::test_run`, `{citation}` |");
            let files = FILES.iter().copied().chain(PAGES.iter().map(|page| (*page, text.as_str())));
            let repository = Repository::of(files.map(|(path, text)| (path.into(), text.into())).collect());

            let found = check(&repository);

            assert_eq!(found.len(), if is_known { 0 } else { PAGES.len() }, "{citation}");
        }
    }
}
