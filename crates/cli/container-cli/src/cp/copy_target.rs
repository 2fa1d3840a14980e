//! The destination directory and the new name of a copy, by the rules of `docker cp`.

use std::path::Path;

use anyhow::{Result, bail};

use super::rename::Rename;

/// The source of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Source {
    /// The name of the top entry in the archive; `None` if only the content of a directory is copied.
    pub name: Option<String>,
    /// The name at the destination, if it differs: that of a symbolic link that was followed.
    pub new_name: Option<String>,
    pub is_directory: bool,
}

/// The destination of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    /// The path as written, with symbolic links followed.
    pub path: String,
    pub exists: bool,
    pub is_directory: bool,
}

/// The directory in which an archive is unpacked, and the new name of its top entry.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CopyPlan {
    pub directory: String,
    pub rename: Option<Rename>,
}

/// Determines the destination directory and the new name of a copy.
pub(super) fn plan_copy(source: &Source, target: &Target) -> Result<CopyPlan> {
    let display_name = source.new_name.as_ref().or(source.name.as_ref());
    let rename = |to: Option<&String>| {
        let is_needed = to.is_some() && to != source.name.as_ref();
        is_needed.then(|| Rename { from: source.name.clone(), to: to.cloned().unwrap_or_default() })
    };
    if target.is_directory {
        let rename = if source.name.is_some() { rename(display_name) } else { None };
        return Ok(CopyPlan { directory: target.path.clone(), rename });
    }
    if target.exists && source.is_directory {
        bail!("cannot copy directory");
    }
    if !target.exists && !source.is_directory && asserts_directory(&target.path) {
        bail!("no such directory");
    }
    let (directory, name) = split(&target.path);
    Ok(CopyPlan { directory, rename: rename(Some(&name)) })
}

/// Splits an argument of `cp` into a container, if it names one, and a path.
pub(super) fn parse_location(text: &str) -> (Option<&str>, &str) {
    match text.split_once(':') {
        Some((container, path)) if !container.contains('/') && !container.starts_with('.') => {
            (Some(container), path)
        }
        _ => (None, text),
    }
}

/// Returns the name of a path's top entry in an archive; `None` for the root, and if only the content of a directory
/// is meant.
pub(super) fn archive_name(path: &str) -> Option<String> {
    if path.ends_with("/.") || path == "." {
        return None;
    }
    Path::new(path).file_name().map(|name| name.to_string_lossy().into_owned())
}

/// Returns `true` if a path can only refer to a directory.
fn asserts_directory(path: &str) -> bool {
    path.ends_with('/') || path.ends_with("/.") || path == "."
}

/// Splits a path into its directory and its name.
fn split(path: &str) -> (String, String) {
    let path = path.strip_suffix("/.").unwrap_or(path).trim_end_matches('/');
    match path.rsplit_once('/') {
        Some(("", name)) => ("/".to_owned(), name.to_owned()),
        Some((directory, name)) => (directory.to_owned(), name.to_owned()),
        None => (".".to_owned(), path.to_owned()),
    }
}

/// Returns the target of a symbolic link as a path of the same tree.
pub(super) fn resolve_link(path: &str, link: &str) -> String {
    if link.starts_with('/') {
        return link.to_owned();
    }
    let (directory, _) = split(path);
    format!("{}/{link}", directory.trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_plan(source: &str, is_directory: bool, target: &str, kind: &str) -> String {
        let source = Source { name: archive_name(source), new_name: None, is_directory };
        let target =
            Target { path: target.into(), exists: kind != "absent", is_directory: kind == "directory" };
        match plan_copy(&source, &target) {
            Ok(CopyPlan { directory, rename: None }) => directory,
            Ok(CopyPlan { directory, rename: Some(Rename { from, to }) }) => {
                format!("{directory} {}→{to}", from.unwrap_or_default())
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn copy_destinations_match_docker() {
        for (source, is_directory, target, kind, expected) in [
            ("/a/x", false, "/b", "directory", "/b"),
            ("/a/x", false, "/b/y", "absent", "/b x→y"),
            ("/a/x", false, "/b/x", "absent", "/b"),
            ("/a/x", false, "/b/y", "file", "/b x→y"),
            ("/a/x", false, "/b/y/", "absent", "no such directory"),
            ("/a/x", false, "y", "absent", ". x→y"),
            ("/a/x", true, "/b", "directory", "/b"),
            ("/a/x", true, "/b/y", "absent", "/b x→y"),
            ("/a/x/", true, "/y/", "absent", "/ x→y"),
            ("/a/x/.", true, "/b", "directory", "/b"),
            ("/a/x/.", true, "/b/y", "absent", "/b →y"),
            ("/", true, "/b/y", "absent", "/b →y"),
            ("/a/x", true, "/b/y", "file", "cannot copy directory"),
        ] {
            assert_eq!(
                describe_plan(source, is_directory, target, kind),
                expected,
                "{source} {target} {kind}"
            );
        }
    }

    #[test]
    fn followed_link_keeps_its_name() {
        let source = Source { name: Some("real".into()), new_name: Some("link".into()), is_directory: false };
        let target = Target { path: "/b".into(), exists: true, is_directory: true };

        let placement = plan_copy(&source, &target).unwrap();

        assert_eq!(placement.rename, Some(Rename { from: Some("real".into()), to: "link".into() }));
        assert_eq!(resolve_link("/a/link", "real"), "/a/real");
        assert_eq!(resolve_link("/link", "real"), "/real");
        assert_eq!(resolve_link("/a/link", "/c"), "/c");
    }

    #[test]
    fn container_and_local_paths_are_distinguished() {
        for (text, expected) in [
            ("web:/a", (Some("web"), "/a")),
            ("web:", (Some("web"), "")),
            ("/a:b", (None, "/a:b")),
            ("./a:b", (None, "./a:b")),
            ("a", (None, "a")),
            ("-", (None, "-")),
        ] {
            assert_eq!(parse_location(text), expected, "{text}");
        }
    }
}
