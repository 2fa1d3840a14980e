//! The outside programs that the tests run.

use std::path::PathBuf;

const PACKAGES: &str = include_str!("../../../deploy/packages.txt");

/// Returns the path of a program. Panics if the PATH lacks it.
#[track_caller]
pub fn program_path(name: &str) -> PathBuf {
    find(name).unwrap_or_else(|| panic!("the PATH lacks {name}: {}", remedy("test")))
}

/// Panics if the PATH lacks a program of the tests. In the background or on a host, it would only cause a timeout.
///
/// The tests of the module `smoke` need only the programs of the demo.
#[track_caller]
pub fn require_all() {
    // The thread of a test has its name.
    let is_smoke_test = std::thread::current().name().is_some_and(|name| name.starts_with("smoke::"));
    let set = if is_smoke_test { "demo" } else { "test" };
    let missing: Vec<&str> = names(set).filter(|name| find(name).is_none()).collect();
    assert!(missing.is_empty(), "the PATH lacks {}: {}", missing.join(", "), remedy(set));
}

fn remedy(set: &str) -> String {
    format!("run `make packages-{set}`, and start the tests with cargo or `tests/runner.sh`")
}

fn find(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// Returns the programs of a set of packages.
fn names(set: &str) -> impl Iterator<Item = &str> {
    PACKAGES.lines().filter(|line| !line.starts_with('#')).flat_map(move |line| {
        let mut columns = line.split_whitespace();
        let is_needed = columns.nth(2).is_some_and(|sets| sets.split(',').any(|name| name == set));
        columns.filter(move |_| is_needed)
    })
}
