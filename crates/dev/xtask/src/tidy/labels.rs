//! Keeps the names of `drover.*` labels in the catalogue, and their text in the crates that parse it.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "labels",
    description: "only the catalogue in `label` spells the name of a `drover.*` label, and only `model` and `route` parse \
           its text: other crates use `labels.extensions()`, so that all agree on its meaning",
    check,
};

/// `flags` edits the lists in labels, before a manager has validated them.
const READERS: &[&str] = &["model", "route", "flags"];
const READS: &[&str] = &[".text_in(", ".get(label::", ".get(&label::", "labels[label::", "label::value::"];
/// What follows `drover.` in names of other things: files, units, packages and attributes.
const OTHER_NAMES: &[&str] = &["sock", "slice", "service", "task.id", "v1", "version"];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    let product = repository.crates.iter().filter(|krate| !krate.directory.starts_with("crates/dev"));
    for krate in product.filter(|krate| krate.name != "label") {
        let may_read = READERS.contains(&krate.name.as_str());
        for source in
            krate.sources.iter().filter(|source| source.path.starts_with(krate.directory.join("src")))
        {
            let lines: Vec<&str> = source.text.lines().collect();
            for (line, code) in source.non_test_code() {
                let action = if spells_label(lines[line - 1]) {
                    "spells the name"
                } else if !may_read && READS.iter().any(|read| code.contains(read)) {
                    "reads the text"
                } else {
                    continue;
                };
                let message = format!("`{}` {action} of a label", krate.name);
                violations.push(Violation { file: source.path.clone(), line, message });
            }
        }
    }
    violations
}

fn spells_label(line: &str) -> bool {
    line.split("\"drover.").skip(1).any(|rest| !OTHER_NAMES.iter().any(|name| rest.starts_with(name)))
}
