//! Excludes macros that panic if stdout or stderr cannot be written from code that runs in the shim.

use super::repository::Repository;
use super::source::has_word;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "output",
    description: "code that runs in the shim does not use `println!` and similar macros, which panic if writing fails: \
           on a full disk that would end the container",
    check,
};

const CRATES: &[&str] = &["cgroup", "privilege", "cdi", "container-log", "shim"];
const MACROS: &[&str] = &["print!", "println!", "eprint!", "eprintln!", "dbg!"];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in repository.crates.iter().filter(|krate| CRATES.contains(&krate.name.as_str())) {
        for source in &krate.sources {
            for (line, code) in source.non_test_code() {
                for found in MACROS.iter().filter(|found| has_word(code, found)) {
                    let message = format!("`{}` uses `{found}`", krate.name);
                    violations.push(Violation { file: source.path.clone(), line, message });
                }
            }
        }
    }
    violations
}
