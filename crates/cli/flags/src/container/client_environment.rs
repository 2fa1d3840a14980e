//! The client's environment, which flags refer to.

use std::path::{Path, PathBuf};

/// The client's environment, which flags refer to.
#[derive(Clone, Copy)]
pub struct ClientEnvironment<'a> {
    /// A lookup of environment variables.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// The directory that relative paths are relative to.
    pub directory: &'a Path,
}

impl ClientEnvironment<'_> {
    /// Makes a path that starts with a dot absolute; others may be names of volumes, and are returned unchanged.
    pub(crate) fn absolute(&self, path: &str) -> String {
        if !path.starts_with('.') {
            return path.to_owned();
        }
        let mut normalized = PathBuf::new();
        for part in self.directory.join(path).components() {
            match part {
                std::path::Component::CurDir => {}
                std::path::Component::ParentDir => {
                    normalized.pop();
                }
                part => normalized.push(part),
            }
        }
        normalized.to_string_lossy().into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dot_paths_resolve_against_the_working_directory() {
        let environment = ClientEnvironment { variable: &|_| None, directory: Path::new("/a/b") };

        for (path, expected) in [
            (".", "/a/b"),
            ("./x/", "/a/b/x"),
            ("../x", "/a/x"),
            (".hidden/../y", "/a/b/y"),
            ("name", "name"),
            ("/x/../y", "/x/../y"),
        ] {
            assert_eq!(environment.absolute(path), expected, "{path}");
        }
    }
}
