//! Checks the order of the folders in `crates/`. Within a folder, cargo excludes cycles.

use super::repository::{Crate, Kind, Repository};
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "layers",
    description: "a crate depends only on crates of its own folder and of the folders below it (ARCHITECTURE.md); its \
                  tests may also use crates/dev",
    check,
};

/// The folder of tools and test support.
const DEV: &str = "dev";

/// The folders from top to bottom, each with those directly below it.
const FOLDERS: &[(&str, &[&str])] = &[
    (DEV, &["cli", "daemon"]),
    ("drover", &["cli", "daemon"]),
    ("cli", &["core"]),
    ("daemon", &["manager", "worker"]),
    ("manager", &["core"]),
    ("worker", &["runtime", "proxy"]),
    ("runtime", &["image", "network"]),
    ("image", &["core"]),
    ("network", &["core"]),
    ("proxy", &["core"]),
    ("core", &[]),
];

fn folder(krate: &Crate) -> &str {
    // The end-to-end tests are outside of `crates/`.
    krate.directory.iter().nth(1).and_then(|name| name.to_str()).unwrap_or(DEV)
}

fn directly_below(folder: &str) -> Option<&'static [&'static str]> {
    FOLDERS.iter().find(|(name, _)| *name == folder).map(|(_, below)| *below)
}

fn may_use(user: &str, used: &str) -> bool {
    user == used || directly_below(user).unwrap_or_default().iter().any(|below| may_use(below, used))
}

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        let user = folder(krate);
        if directly_below(user).is_none() {
            violations.push(Violation::of_file(&krate.manifest(), format!("folder `{user}` is not a layer")));
        }
        for dependency in &krate.dependencies {
            let target = repository.crates.iter().find(|other| other.name == dependency.name);
            let Some(used) = target.map(folder) else { continue };
            let is_test_support = dependency.kind == Kind::Dev && used == DEV;
            if !may_use(user, used) && !is_test_support {
                let message = format!("`{}` is in `{used}`, which is not below `{user}`", dependency.name);
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_are_listed_from_top_to_bottom() {
        for (index, (name, below)) in FOLDERS.iter().enumerate() {
            for used in *below {
                assert!(FOLDERS[index + 1..].iter().any(|(later, _)| later == used), "{name} uses {used}");
            }
        }
    }

    #[test]
    fn managers_workers_and_clients_share_only_core() {
        for (one, other) in [("manager", "worker"), ("cli", "daemon")] {
            let folders = FOLDERS.iter().map(|(name, _)| *name);

            let shared: Vec<_> = folders.filter(|used| may_use(one, used) && may_use(other, used)).collect();

            assert_eq!(shared, ["core"]);
        }
    }
}
