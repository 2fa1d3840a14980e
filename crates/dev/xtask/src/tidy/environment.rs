//! Restricts access to command line arguments and environment variables.

use std::path::Path;

use super::repository::Repository;
use super::source::has_word;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "environment",
    description: "only `drover`, the crates of the command line and `xtask` read arguments or the environment; they pass values \
           to all other crates as parameters (build scripts are exempt)",
    check,
};

const ALLOWED_CRATES: &[&str] =
    &["drover", "cli", "client", "build-cli", "container-cli", "service-cli", "xtask", "bench"];
const WORDS: &[&str] = &["env::var", "env::var_os", "env::vars", "env::vars_os", "env::args", "env::args_os"];
/// The init process of a container. The runtime library sets its environment, which is completed there.
const ALLOWED_FILE: &str = "crates/runtime/shim/src/exec_program.rs";
/// Cargo passes parameters to build scripts in the environment.
const BUILD_SCRIPT: &str = "build.rs";

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in repository.crates.iter().filter(|krate| !ALLOWED_CRATES.contains(&krate.name.as_str())) {
        let is_exempt =
            |path: &Path| path == Path::new(ALLOWED_FILE) || path == krate.directory.join(BUILD_SCRIPT);
        for source in krate.sources.iter().filter(|source| !is_exempt(&source.path)) {
            for (line, code) in source.non_test_code() {
                for word in WORDS.iter().filter(|word| has_word(code, word)) {
                    let message = format!("`{}` reads `{word}`", krate.name);
                    violations.push(Violation { file: source.path.clone(), line, message });
                }
            }
        }
    }
    violations
}
