//! Excludes I/O from the crates that make decisions.

use super::repository::{Kind, Repository};
use super::source::has_word;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "pure core",
    description: "model, store, timing, orchestrator, allocator, scheduler, encryption, authorization, release-planner, safety and diagnosis do no I/O: \
           no runtime, no clock, no randomness, no environment, no `async`, no hash maps; time and ids are arguments, so that decisions are deterministic",
    check,
};

/// The crates that make decisions, and the data model.
pub const CRATES: &[&str] = &[
    "model",
    "store",
    "timing",
    "orchestrator",
    "allocator",
    "scheduler",
    "encryption",
    "authorization",
    "release-planner",
    "safety",
];
/// Pure crates whose input has the types of crates with I/O, so that only their own code is checked.
const WITH_ANY_DEPENDENCY: &[&str] = &["diagnosis"];
/// The only other crates that [`CRATES`] may use.
const LIBRARIES: &[&str] = &[
    "derive_more",
    "strum",
    "thiserror",
    "placeholder",
    "imbl",
    "image-reference",
    "format-version",
    "label",
    "route",
    "route-resolution",
    "format",
    "engine-json",
    "problem",
    "croner",
    "jiff",
    "hex",
    "sha2",
    "thread-safe",
];
/// Words that their code may not contain.
const WORDS: &[&str] = &[
    "async",
    ".await",
    "tokio",
    "tonic",
    "rand",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "std::env",
    "std::fs",
    "std::io",
    "std::process",
    "std::thread",
    "TcpStream",
    "UdpSocket",
    "println!",
    "eprintln!",
    "print!",
];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in repository.crates_named(CRATES) {
        for dependency in krate.dependencies.iter().filter(|dependency| dependency.kind != Kind::Dev) {
            let name = dependency.name.as_str();
            if !LIBRARIES.contains(&name) && !CRATES.contains(&name) {
                let message = format!("pure crate `{}` depends on `{name}`", krate.name);
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    for krate in repository.crates_named(CRATES).chain(repository.crates_named(WITH_ANY_DEPENDENCY)) {
        for source in &krate.sources {
            for (line, code) in source.non_test_code() {
                for word in WORDS.iter().filter(|word| has_word(code, word)) {
                    let message = format!("pure crate `{}` uses `{word}`", krate.name);
                    violations.push(Violation { file: source.path.clone(), line, message });
                }
            }
        }
    }
    violations
}
