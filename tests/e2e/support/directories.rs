//! The directories of the build, which are found from the path of this program: `TARGET/PLATFORM/PROFILE/deps/e2e-…`.

use std::path::PathBuf;

/// Returns the directory with the binaries of the profile that the tests were built with.
pub fn profile_dir() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    test.ancestors().nth(2).expect("cargo's directory of the profile").to_owned()
}

/// Returns cargo's target directory.
pub fn target_dir() -> PathBuf {
    profile_dir().ancestors().nth(2).expect("cargo's target directory").to_owned()
}

/// Returns the directory for logs and screenshots, which may not exist yet.
pub fn logs_dir() -> PathBuf {
    match std::env::var_os("TEST_LOGS_DIR") {
        Some(dir) => dir.into(),
        None => target_dir().join("test-logs"),
    }
}
