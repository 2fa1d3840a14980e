//! The pointers that a checkout without Git LFS has in the place of large files.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use compose::Build;
use dockerfile::IgnorePatterns;

use crate::archive::ContextDirectory;
use crate::stack::read_context;

const FIRST_LINE: &str = "version https://git-lfs.github.com/spec/v1";
/// The sizes that the format allows. No other file is opened.
const POINTER_BYTES: Range<u64> = 126..1024;

/// Returns `true` if a path is a regular file with a pointer.
pub fn is_lfs_pointer(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|it| it.is_file() && POINTER_BYTES.contains(&it.len()))
        && fs::read_to_string(path).is_ok_and(|it| it.starts_with(FIRST_LINE) && it.contains("\noid sha256:"))
}

/// Returns the pointers that a build gets from this computer. The build itself reports a context that cannot be read.
pub fn lfs_pointers(build: &Build) -> Vec<PathBuf> {
    let Ok(files) = read_context(build) else { return Vec::new() };
    let main = (&build.context, files.ignored_patterns().unwrap_or_default());
    let additional = build.contexts.values().map(|source| (source, ""));
    let mut pointers = Vec::new();
    for (context, patterns) in [main].into_iter().chain(additional).filter(|it| Path::new(it.0).is_absolute())
    {
        let ignored = IgnorePatterns::parse(&format!("{patterns}\n**/.git\n"));
        let directory =
            ContextDirectory { path: context.into(), ignored, always_sent: Vec::new(), added: Vec::new() };
        let _ = directory.visit(Path::new(""), &mut |name, _| {
            let path = directory.path.join(name);
            if is_lfs_pointer(&path) {
                // JSON has only UTF-8.
                pointers.push(PathBuf::from(path.display().to_string()));
            }
            Ok(())
        });
    }
    pointers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pointers_count_unless_the_build_ignores_them() {
        let dir = tempfile::tempdir().unwrap();
        let pointer = format!("{FIRST_LINE}\noid sha256:{}\nsize 5\n", "0".repeat(64));
        let quoted = format!("A pointer:\n{pointer}");
        for (name, text) in [
            (".dockerignore", "video"),
            ("video", pointer.as_str()),
            ("logo", pointer.as_str()),
            ("README", quoted.as_str()),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let (context, text) = (dir.path().display().to_string(), "FROM scratch".to_owned());

        let found = lfs_pointers(&Build { context, dockerfile_inline: Some(text), ..Build::default() });

        assert_eq!(found, [dir.path().join("logo")]);
    }
}
