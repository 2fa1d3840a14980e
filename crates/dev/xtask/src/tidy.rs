//! The rules of the repository that neither the compiler nor clippy checks.
//!
//! A rule is a function that returns the violations in a [`Repository`]. Each rule is a file, and an entry in
//! [`RULES`]. Rules see code without comments and string literals, and most of them ignore tests.

mod cited_tests;
mod crate_docs;
mod duplicates;
mod environment;
mod external_crates;
mod file_length;
mod file_names;
mod labels;
mod layers;
mod links;
mod machine_paths;
mod mutations;
mod output;
mod pure_core;
mod repository;
mod source;
mod summary;
mod type_names;
mod typed_errors;
mod unfinished;
mod unsafe_code;
mod unused_dependencies;
mod versions;

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use repository::Repository;

/// A rule.
struct Rule {
    /// The name in messages.
    name: &'static str,
    /// The requirement, and its reason.
    description: &'static str,
    /// Returns the violations.
    check: fn(&Repository) -> Vec<Violation>,
}

const RULES: &[Rule] = &[
    pure_core::RULE,
    layers::RULE,
    external_crates::RULE,
    environment::RULE,
    unsafe_code::RULE,
    output::RULE,
    typed_errors::RULE,
    labels::RULE,
    unfinished::RULE,
    crate_docs::RULE,
    file_names::RULE,
    type_names::RULE,
    machine_paths::RULE,
    file_length::RULE,
    versions::RULE,
    duplicates::RULE,
    unused_dependencies::RULE,
    cited_tests::RULE,
    mutations::RULE,
    links::RULE,
    summary::RULE,
];

/// A violation of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Violation {
    file: PathBuf,
    /// The line, counted from 1, or 0 for the file as a whole.
    line: usize,
    message: String,
}

impl Violation {
    fn of_file(file: &Path, message: String) -> Self {
        Self { file: file.to_owned(), line: 0, message }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.file.display(), self.message),
            line => write!(f, "{}:{line}: {}", self.file.display(), self.message),
        }
    }
}

/// Checks all rules on the repository at `root`, and prints their violations.
pub fn run(root: &Path) -> Result<()> {
    let repository = Repository::read(root)?;
    let mut errors = 0;
    for rule in RULES {
        let violations = (rule.check)(&repository);
        if violations.is_empty() {
            continue;
        }
        errors += violations.len();
        for violation in violations {
            println!("{violation} [{}]", rule.name);
        }
        println!("  rule `{}`: {}\n", rule.name, rule.description);
    }
    match errors {
        0 => {
            println!("tidy: {} crates comply with {} rules", repository.crates.len(), RULES.len());
            Ok(())
        }
        1 => bail!("1 violation of the rules, listed above"),
        _ => bail!("{errors} violations of the rules, listed above"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repository_complies_with_all_rules() {
        run(&crate::workspace::root()).unwrap();
    }

    fn check(rule: &Rule, path: &str, text: &str) -> Vec<Violation> {
        let manifest = |name: &str| format!("[package]\nname = \"{name}\"\n[dependencies]\n");
        let mut files: Vec<(PathBuf, String)> =
            ["core/model", "core/store", "worker/agent", "manager/control", "cli/cli", "runtime/shim"]
                .into_iter()
                .map(|dir| {
                    let name = dir.rsplit('/').next().unwrap();
                    (PathBuf::from(format!("crates/{dir}/Cargo.toml")), manifest(name))
                })
                .collect();
        files.push(("crates/core/model/src/lib.rs".into(), "//! Words.\n".into()));
        files.push(("Cargo.lock".into(), String::new()));
        files.push((summary::PAGE.into(), String::new()));
        files.retain(|(known, _)| known != Path::new(path));
        files.push((path.into(), text.replace("MANIFEST ", &manifest("model"))));
        (rule.check)(&Repository::of(files))
    }

    #[test]
    fn every_rule_reports_its_violation_and_nothing_else() {
        let long = "fn f() {}\n".repeat(601);
        let late = format!("// {} later", unfinished::NOTES[0]);
        let local = format!("see {}x", machine_paths::WORDS[0]);
        let lock = "[[package]]\nname = \"a\"\nversion = \"1\"\n[[package]]\nname = \"a\"\nversion = \"2\"\n";
        let agent = "[package]\nname = \"agent\"\n[dependencies]\ncontrol.workspace = true\n";
        let patch = "A bug.\n+++ b/crates/core/model/src/lib.rs\n@@ -1 +1 @@\n-//! Old.\n+//! New.\n";
        let cases: &[(Rule, &str, &str, usize)] = &[
            (pure_core::RULE, "crates/core/store/src/a.rs", "//! A.\nuse tokio::sync;\n", 2),
            (pure_core::RULE, "crates/core/model/Cargo.toml", "MANIFEST tokio.workspace = true", 4),
            (layers::RULE, "crates/worker/agent/Cargo.toml", agent, 4),
            (layers::RULE, "crates/core/model/Cargo.toml", "MANIFEST agent.workspace = true", 4),
            (external_crates::RULE, "crates/core/model/Cargo.toml", "MANIFEST nix.workspace = true", 4),
            (environment::RULE, "crates/worker/agent/src/a.rs", "fn f() {\n    std::env::var(X);\n}\n", 2),
            (unsafe_code::RULE, "crates/worker/agent/src/a.rs", "fn f() {\n    unsafe { g() }\n}\n", 2),
            (labels::RULE, "crates/worker/agent/src/a.rs", "const A: &str = \"drover.a\";\n", 1),
            (labels::RULE, "crates/worker/agent/src/a.rs", "fn f() {\n    a.get(label::A.name);\n}\n", 2),
            (output::RULE, "crates/runtime/shim/src/a.rs", "fn f() {\n    eprintln!(\"x\");\n}\n", 2),
            (unfinished::RULE, "crates/worker/agent/src/a.rs", &late, 1),
            (unfinished::RULE, "crates/worker/agent/tests/a.rs", "#[test]\n#[ignore]\nfn f() {}\n", 2),
            (typed_errors::RULE, "crates/worker/agent/src/a.rs", "fn f() -> Result<(), String> {}\n", 1),
            (crate_docs::RULE, "crates/worker/agent/src/lib.rs", "mod a;\n", 1),
            (file_names::RULE, "crates/worker/agent/src/a/mod.rs", "", 0),
            (file_names::RULE, "crates/worker/agent/src/utils.rs", "", 0),
            (
                type_names::RULE,
                "crates/worker/agent/src/a.rs",
                "/// A slot.\npub(crate) struct Place<T> {\n",
                2,
            ),
            (machine_paths::RULE, "README.md", &local, 1),
            (file_length::RULE, "crates/worker/agent/src/a.rs", &long, 0),
            (versions::RULE, "crates/core/model/Cargo.toml", "MANIFEST a = \"1\"", 4),
            (duplicates::RULE, "Cargo.lock", lock, 0),
            (unused_dependencies::RULE, "crates/core/model/Cargo.toml", "MANIFEST a.workspace = true", 4),
            (mutations::RULE, "crates/dev/simulation/mutations/a.patch", patch, 0),
            (summary::RULE, "docs/guarantees.md", "# A\n", 0),
            (links::RULE, "README.md", "# A\n[b](#b)\n", 2),
            (cited_tests::RULE, "docs/guarantees.md", "# A\n| a | b | `tests/a.rs::removed` |\n", 2),
        ];

        for (rule, path, text, line) in cases {
            let lines: Vec<usize> = check(rule, path, text).iter().map(|breach| breach.line).collect();
            assert_eq!(lines, [*line], "rule `{}` on {path}", rule.name);
        }
        for rule in RULES {
            assert!(
                cases.iter().any(|(case, ..)| case.name == rule.name),
                "rule `{}` has no case",
                rule.name
            );
            assert_eq!(
                check(rule, "crates/core/model/src/a.rs", "//! \"tokio\".\nfn f() {}\n"),
                [],
                "rule `{}`",
                rule.name
            );
        }
    }
}
