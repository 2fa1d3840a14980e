//! Resolution of paths, which are relative to the directory of their file.

use std::path::{Component, Path, PathBuf};

use crate::yaml::{Node, Text, Value};

/// The directory that the paths of a file are relative to.
#[derive(Debug, Clone)]
pub(crate) struct BaseDirectory<'a> {
    pub path: PathBuf,
    /// The home directory, which replaces `~`.
    pub home: Option<&'a str>,
}

impl BaseDirectory<'_> {
    /// Makes a path absolute; a URL is returned unchanged.
    pub(crate) fn absolute(&self, node: Node) -> Node {
        let Value::Text(Text { text, is_quoted: _ }) = &node.value else { return node };
        if text.contains("://") {
            return node;
        }
        Node::text(self.join(text).to_string_lossy(), &node.at)
    }

    /// Returns a normalized absolute path.
    pub(crate) fn join(&self, text: &str) -> PathBuf {
        let path = match (text.strip_prefix('~'), self.home) {
            (Some(rest), Some(home)) if rest.is_empty() || rest.starts_with('/') => {
                Path::new(home).join(rest.trim_start_matches('/'))
            }
            _ => self.path.join(text),
        };
        normalize_path(&path)
    }
}

/// Removes `.` and `..` from a path.
pub(crate) fn normalize_path(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => {
                out.pop();
            }
            part => out.push(part),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_resolve_against_the_base_directory() {
        let base = BaseDirectory { path: "/srv/shop".into(), home: Some("/root") };
        for (text, expected) in [
            ("a", "/srv/shop/a"),
            ("./a/../b/.", "/srv/shop/b"),
            ("../../../x", "/x"),
            ("/etc/x", "/etc/x"),
            ("~/x", "/root/x"),
            ("~", "/root"),
            ("~x", "/srv/shop/~x"),
        ] {
            assert_eq!(base.join(text), Path::new(expected), "{text}");
        }
    }
}
