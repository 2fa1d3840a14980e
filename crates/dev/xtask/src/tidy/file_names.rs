//! Rejects meaningless file names, and crates whose directory has another name.

use std::path::Path;

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "names",
    description: "a crate is named like its directory, a module with a folder is `x.rs` beside `x/`, and no file has a name without meaning (utils, common, misc, helpers)",
    check,
};

const MEANINGLESS: &[&str] = &["util", "utils", "common", "misc", "helper", "helpers", "stuff"];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        if krate.directory.file_name().is_none_or(|dir| dir != krate.name.as_str()) {
            let message = format!("crate `{}` is in a directory of another name", krate.name);
            violations.push(Violation::of_file(&krate.manifest(), message));
        }
        for source in &krate.sources {
            // In `tests/`, cargo would take `x.rs` for a test program.
            if source.path.ends_with("mod.rs") && source.path.starts_with(krate.directory.join("src")) {
                violations.push(Violation::of_file(&source.path, "a module is named `mod.rs`".into()));
            }
            let names = source.path.iter().filter_map(|part| Path::new(part).file_stem()?.to_str());
            for name in names.filter(|name| MEANINGLESS.contains(name)) {
                violations.push(Violation::of_file(&source.path, format!("`{name}` has no meaning")));
            }
        }
    }
    violations
}
