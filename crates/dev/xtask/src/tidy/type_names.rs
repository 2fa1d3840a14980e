//! Rejects private vocabulary in the names of types.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "type names",
    description: "a type has the name that an engineer of the field would search for; use the term in brackets or a more \
                  specific one",
    check,
};

/// Names without a technical meaning, with what they were used for.
const REJECTED: &[(&str, &str)] = &[
    ("Books", "AddressPools"),
    ("Crew", "WorkerPool"),
    ("Fate", "…Outcome"),
    ("Found", "…Match, …Status"),
    ("Given", "…Input, …Options"),
    ("Guest", "AttachedContainer"),
    ("Heard", "Heartbeat…"),
    ("Keeper", "…Monitor, …Store"),
    ("Look", "…Check, Snapshot"),
    ("Manners", "…Limits, …Timeouts"),
    ("Mate", "WorkerHandle"),
    ("Means", "…Parts"),
    ("Obstacle", "…Conflict, …Error"),
    ("Place", "Slot, Location, …Paths"),
    ("Seen", "…Status, …Snapshot"),
    ("Story", "Scenario"),
    ("Told", "Sent…, …Assignment"),
    ("Turnover", "…Delta"),
    ("Way", "Route, Direction, …Mode"),
    ("Wish", "…Spec, …Options"),
];

fn check(repository: &Repository) -> Vec<Violation> {
    let sources = repository.crates.iter().flat_map(|krate| &krate.sources);
    let declared = sources.flat_map(|source| {
        let types = source.code().filter_map(|(line, code)| Some((line, declared_type(code)?)));
        types.map(|(line, name)| (&source.path, line, name))
    });
    declared
        .filter_map(|(file, line, name)| {
            let (_, replacement) = REJECTED.iter().find(|(rejected, _)| *rejected == name)?;
            Some(Violation { file: file.clone(), line, message: format!("type `{name}` [{replacement}]") })
        })
        .collect()
}

/// Returns the name of the type that a line declares.
fn declared_type(code: &str) -> Option<&str> {
    let mut words = code.split(|character: char| !(character.is_alphanumeric() || character == '_'));
    words.find(|word| matches!(*word, "struct" | "enum" | "trait" | "union"))?;
    words.find(|word| !word.is_empty())
}
