//! The memory limit of the tests that `docs/dev/limits.md` names.
//!
//! Other tests have none, because some of them start browsers and databases.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const PAGE: &str = "docs/dev/limits.md";
/// Leaves room for the tests that reserve 2 GiB, for a window of zstd or a backup, beside the others of their program.
const MEMORY_BYTES_MAX: u64 = 4 << 30;

/// The files with tests of limits, without their extension.
pub struct LimitTests(Vec<PathBuf>);

impl LimitTests {
    /// Reads them from the page in a repository.
    pub fn read(root: &Path) -> Result<Self> {
        let page = fs::read_to_string(root.join(PAGE)).with_context(|| format!("read {PAGE}"))?;
        Ok(Self::parse(root, &page))
    }

    fn parse(root: &Path, page: &str) -> Self {
        let files = page.split('`').filter_map(|code| code.split_once(".rs::"));
        Self(files.map(|(file, _)| root.join(file)).collect())
    }

    /// Returns the memory limit of a job whose tests are in a directory, or in a file without its extension.
    pub fn memory_limit_bytes(&self, source: &Path) -> Option<u64> {
        self.0.iter().any(|file| file.starts_with(source)).then_some(MEMORY_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_jobs_with_a_named_test_are_limited() {
        let page = "| `tag` | `a/src/b/c.rs::one`, `b/tests/files.rs::two` | `tests/e2e/input.rs::three` |";
        let tests = LimitTests::parse(Path::new("/repo"), page);

        for (source, is_limited) in [
            ("/repo/a/src", true),
            ("/repo/a/tests/b", false),
            ("/repo/b/src", false),
            ("/repo/b/tests/files", true),
            ("/repo/b/tests/file", false),
            ("/repo/tests/e2e/input", true),
            ("/repo/tests/e2e/web", false),
        ] {
            assert_eq!(tests.memory_limit_bytes(Path::new(source)).is_some(), is_limited, "{source}");
        }
    }
}
