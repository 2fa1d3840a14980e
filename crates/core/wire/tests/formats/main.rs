//! Each declaration in `proto/` has a format version in `proto/formats/`.

#![allow(clippy::unwrap_used)]

mod comparison;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use format_version::FormatVersion;

use comparison::compare;

/// The fields, enum values and calls of `proto/`, as `build.rs` lists them.
const DECLARED: &str = include_str!(concat!(env!("OUT_DIR"), "/declarations.txt"));

/// Returns the lines of `proto/formats/`, each with its newest version and the heading above it there.
fn decisions() -> BTreeMap<String, (FormatVersion, String)> {
    let dir = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../../proto/formats");
    let mut decisions = BTreeMap::new();
    for number in 1..=FormatVersion::CURRENT.number() {
        let text = std::fs::read_to_string(dir.join(format!("{number}.txt"))).unwrap();
        let mut heading = "";
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                Some(name) => heading = name,
                None => {
                    drop(decisions.insert(line.to_owned(), (FormatVersion::new(number), heading.to_owned())))
                }
            }
        }
    }
    decisions
}

#[test]
fn each_declaration_has_a_format_version() {
    let decisions = decisions();

    let undecided = compare(decisions.keys().map(String::as_str), DECLARED.lines()).added;

    assert!(
        undecided.is_empty(),
        "decide what an earlier release does with these, and add them to proto/formats/ as \
         docs/dev/formats.md says:\n{}",
        undecided.join("\n")
    );
}

#[test]
fn no_released_declaration_is_changed_or_removed() {
    let decisions = decisions();
    let listed = decisions.iter().filter(|(_, (_, heading))| heading == "removed");
    let listed: BTreeSet<&str> = listed.map(|(line, _)| line.as_str()).collect();

    let missing = compare(decisions.keys().map(String::as_str), DECLARED.lines()).removed;

    let differences = &listed ^ &missing.into_iter().collect();
    assert!(differences.is_empty(), "stored data or other nodes may use these: {differences:#?}");
}

#[test]
fn each_declaration_of_the_current_version_is_below_a_known_heading() {
    for (line, (version, heading)) in decisions() {
        assert!(
            version < FormatVersion::CURRENT
                || ["optional", "feature", "removed"].contains(&heading.as_str()),
            "{line} is below the unknown heading [{heading}]"
        );
    }
}
