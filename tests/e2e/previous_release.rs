//! This build together with the previous release. `make test-release` runs these through `tests/scripts/previous-release.sh`,
//! which provides the binary and the tests of that release.

mod backups;
mod clients;
mod cluster;
mod shop;
mod traefik;
mod updates;
mod volumes;

use std::path::PathBuf;

/// The binary and the tests of the previous release.
struct PreviousRelease {
    /// A file named `drover`.
    binary: PathBuf,
    /// The directory `tests` among the sources.
    tests_dir: PathBuf,
}

impl PreviousRelease {
    fn from_environment() -> Self {
        let path = |variable: &str| {
            let path = std::env::var_os(variable).map(PathBuf::from).filter(|path| path.exists());
            path.unwrap_or_else(|| panic!("{variable} names no file: run this test with `make test-release`"))
        };
        Self { binary: path("DROVER_EARLIER_BIN"), tests_dir: path("DROVER_EARLIER_TESTS") }
    }
}
