//! The outside programs that the tests run.

use std::path::PathBuf;

const PACKAGES: &str = include_str!("../../../deploy/packages.txt");
const REMEDY: &str = "run `make packages-test`, and start the tests with cargo or `tests/runner.sh`";

/// Returns the path of a program. Panics if the PATH lacks it.
#[track_caller]
pub fn program_path(name: &str) -> PathBuf {
    find(name).unwrap_or_else(|| panic!("the PATH lacks {name}: {REMEDY}"))
}

/// Panics if the PATH lacks a program of the tests. In the background or on a host, it would only cause a timeout.
#[track_caller]
pub fn require_all() {
    let missing: Vec<&str> = names(PACKAGES).filter(|name| find(name).is_none()).collect();
    assert!(missing.is_empty(), "the PATH lacks {}: {REMEDY}", missing.join(", "));
}

fn find(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// Returns the programs of the set `test` in a table of packages.
fn names(table: &str) -> impl Iterator<Item = &str> {
    table.lines().filter(|line| !line.starts_with('#')).flat_map(|line| {
        let mut columns = line.split_whitespace();
        let is_needed = columns.nth(2).is_some_and(|sets| sets.split(',').any(|set| set == "test"));
        columns.filter(move |_| is_needed)
    })
}
