//! Each field of a stored JSON record is listed in `records.txt`, so that none is added without a decision on its
//! format version.

#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use format_version::FormatVersion;

/// Returns the listed members as `Type.member`, by source file.
fn listed_members() -> BTreeMap<&'static str, BTreeSet<String>> {
    let (mut files, mut file) = (BTreeMap::<_, BTreeSet<_>>::new(), "");
    for line in include_str!("records.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let Some((name, members)) = line.split_once(':') else {
            file = line;
            files.entry(file).or_default();
            continue;
        };
        for member in members.split_whitespace() {
            let (member, decision) = member.split_once('=').unwrap_or((member, "2"));
            let version = decision.strip_suffix(",optional").unwrap_or(decision);
            let is_version = version.parse().is_ok_and(|number| FormatVersion::new(number).check().is_ok());
            assert!(is_version || decision == "optional", "{member}={decision}: no such format version");
            files.get_mut(file).unwrap().insert(format!("{}.{member}", name.trim()));
        }
    }
    files.remove("removed");
    files
}

/// Returns the fields and variants of the top-level types that derive `Deserialize`, by their names in `rename`
/// attributes or else in the code. It relies on the layout of rustfmt.
fn declared_members(source: &str) -> BTreeSet<String> {
    let mut members = BTreeSet::new();
    let (mut is_stored, mut name, mut renamed) = (false, None, None);
    for line in source.lines() {
        let mut words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        if line.starts_with("#[derive") {
            is_stored = line.contains("Deserialize");
        } else if !line.starts_with([' ', '#', '/']) && !line.is_empty() {
            let mut declaration = words.skip_while(|word| !["struct", "enum"].contains(word));
            name = declaration.nth(1).filter(|_| std::mem::take(&mut is_stored) && line.ends_with('{'));
        } else if let Some((_, rest)) = line.split_once("rename = \"") {
            renamed = name.and(rest.split('"').next());
        } else if let Some(name) = name
            && line.trim_start().starts_with(char::is_alphabetic)
            && let Some(member) = words.find(|word| !["", "pub", "crate"].contains(word))
        {
            members.insert(format!("{name}.{}", renamed.take().unwrap_or(member)));
        }
    }
    members
}

#[test]
fn each_stored_field_has_a_format_version() {
    let crates = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../..");
    let mut problems = Vec::new();

    for (file, listed) in listed_members() {
        let source =
            std::fs::read_to_string(crates.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        let declared = declared_members(&source);
        problems.extend(declared.difference(&listed).map(|member| format!("{file} added {member}")));
        problems.extend(listed.difference(&declared).map(|member| format!("{file} removed {member}")));
    }

    assert!(
        problems.is_empty(),
        "decide what other releases do with these, and update records.txt as docs/dev/formats.md says:\n{}",
        problems.join("\n")
    );
}
