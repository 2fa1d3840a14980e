//! Each declaration in `proto/` has a format version in `proto/formats/`.

#![allow(clippy::unwrap_used)]

mod comparison;

use std::collections::BTreeMap;
use std::path::Path;

use format_version::FormatVersion;
use store::Feature;

use comparison::compare;

/// The fields, enum values and calls of `proto/`, as `build.rs` lists them.
const DECLARED: &str = include_str!(concat!(env!("OUT_DIR"), "/declarations.txt"));
/// The features, by their names in the headings of `proto/formats/`.
const FEATURES: [Feature; 14] = [
    Feature::Encryption,
    Feature::CertificateRequests,
    Feature::Revisions,
    Feature::Users,
    Feature::ImageRegistry,
    Feature::Routes,
    Feature::VolumeBindings,
    Feature::Fencing,
    Feature::StrictTraefik,
    Feature::Swap,
    Feature::HostAddresses,
    Feature::Rebalancing,
    Feature::PendingUpdates,
    Feature::ScheduledJobs,
];

/// Returns the lines of `proto/formats/`, each with its version and the heading above it.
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

    let missing = compare(decisions.keys().map(String::as_str), DECLARED.lines()).removed;

    assert!(missing.is_empty(), "stored data or other nodes may use these: {missing:#?}");
}

#[test]
fn each_later_declaration_is_optional_or_belongs_to_a_feature_of_its_version() {
    for (line, (version, heading)) in decisions() {
        let is_feature = |feature: &Feature| {
            heading == format!("feature {feature:?}") && feature.format_version() == version
        };

        assert!(
            version == FormatVersion::V1 || heading == "optional" || FEATURES.iter().any(is_feature),
            "{line} is below [{heading}], which is neither [optional] nor a feature of version {version}"
        );
    }
}
