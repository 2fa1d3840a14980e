//! The files of the repository, as the rules see them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result};

use super::source::Source;

/// The extensions or names of the files that are read.
const FILE_TYPES: &[&str] =
    &["rs", "toml", "lock", "md", "proto", "service", "json", "sh", "py", "mjs", "patch", "Makefile", "run"];
/// Directories without files of ours.
const SKIPPED_FOLDERS: &[&str] = &["target", ".git"];

/// The files of the repository.
pub struct Repository {
    /// All crates, ordered by path.
    pub crates: Vec<Crate>,
    /// The paths of all files, including those that are not read.
    pub paths: Vec<PathBuf>,
    /// All text files except the Rust sources of crates, with their text.
    pub texts: Vec<(PathBuf, String)>,
    /// The names and versions of all packages in `Cargo.lock`.
    pub locked: Vec<(String, String)>,
}

/// A crate of the workspace.
pub struct Crate {
    pub name: String,
    /// The directory, relative to the repository.
    pub directory: PathBuf,
    pub dependencies: Vec<Dependency>,
    pub sources: Vec<Source>,
}

/// A dependency, as listed in a crate's manifest.
pub struct Dependency {
    pub name: String,
    pub kind: Kind,
    /// `true` if the version is inherited from the root manifest.
    pub is_inherited: bool,
    pub line: usize,
}

/// The kind of a dependency.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Normal,
    Dev,
    Build,
}

impl Repository {
    /// Reads the repository at `root`.
    pub fn read(root: &Path) -> Result<Self> {
        let mut paths = Vec::new();
        walk(root, root, &mut paths).with_context(|| format!("list {}", root.display()))?;
        paths.sort();
        let mut files = Vec::new();
        for path in paths.iter().filter(|path| is_text(path)) {
            let full_path = root.join(path);
            let text =
                fs::read_to_string(&full_path).with_context(|| format!("read {}", full_path.display()))?;
            files.push((path.clone(), text));
        }
        Ok(Self { paths, ..Self::of(files) })
    }

    /// Creates a repository from paths and texts.
    pub fn of(files: Vec<(PathBuf, String)>) -> Self {
        let paths = files.iter().map(|(path, _)| path.clone()).collect();
        let (mut sources, texts): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|(path, _)| has_ending(path, "rs"));
        let mut crates = Vec::new();
        for (manifest, text) in texts.iter().filter(|(path, _)| path.ends_with("Cargo.toml")) {
            let Some(name) = package_name(text) else { continue };
            let dir = manifest.parent().unwrap_or(Path::new("")).to_owned();
            let (own_sources, other_sources) =
                sources.into_iter().partition(|(path, _)| path.starts_with(&dir));
            sources = other_sources;
            let mut crate_sources: Vec<Source> =
                own_sources.into_iter().map(|(path, text)| Source::new(path, text)).collect();
            mark_test_modules(&mut crate_sources);
            crates.push(Crate {
                name,
                dependencies: parse_dependencies(text),
                directory: dir,
                sources: crate_sources,
            });
        }
        let lock = texts.iter().find(|(path, _)| path == Path::new("Cargo.lock"));
        let locked = lock.map(|(_, text)| parse_lock_file(text)).unwrap_or_default();
        Self { crates, paths, texts, locked }
    }

    /// Returns the crates with one of these names.
    pub fn crates_named<'a>(&'a self, names: &'a [&str]) -> impl Iterator<Item = &'a Crate> {
        self.crates.iter().filter(move |krate| names.contains(&krate.name.as_str()))
    }
}

impl Crate {
    pub fn manifest(&self) -> PathBuf {
        self.directory.join("Cargo.toml")
    }
}

fn walk(root: &Path, dir: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        let name = entry.file_name();
        if kind.is_dir() && !SKIPPED_FOLDERS.iter().any(|skipped| name == *skipped) {
            walk(root, &path, paths)?;
        } else if kind.is_file() {
            paths.push(path.strip_prefix(root).expect("the path is below the root").to_owned());
        }
    }
    Ok(())
}

fn is_text(path: &Path) -> bool {
    FILE_TYPES.iter().any(|suffix| has_ending(path, suffix))
}

fn has_ending(path: &Path, suffix: &str) -> bool {
    path.extension().is_some_and(|extension| extension == suffix)
        || path.file_name().is_some_and(|name| name == suffix)
}

/// Marks files as test code if their module is declared with `#[cfg(test)]`.
fn mark_test_modules(sources: &mut [Source]) {
    let declared: Vec<PathBuf> = sources.iter().flat_map(Source::test_modules).collect();
    for source in sources {
        if declared.iter().any(|module| is_of_module(&source.path, module)) {
            source.mark_as_test();
        }
    }
}

fn is_of_module(path: &Path, module: &Path) -> bool {
    path == module || path.with_extension("") == module || path.starts_with(module)
}

/// Returns the package name, or `None` if the manifest belongs to another workspace, such as that of a fuzz target.
fn package_name(manifest: &str) -> Option<String> {
    if manifest.lines().any(|line| line == "[workspace]") {
        return None;
    }
    let (_, package) = manifest.split_once("[package]")?;
    let value = package.lines().find_map(|line| line.strip_prefix("name = "))?;
    Some(value.trim().trim_matches('"').to_owned())
}

/// Parses the dependency tables of a manifest. Each entry has to be on one line.
fn parse_dependencies(manifest: &str) -> Vec<Dependency> {
    let mut kind = None;
    let mut found = Vec::new();
    for (index, line) in manifest.lines().enumerate() {
        let line = line.trim();
        if let Some(table) = line.strip_prefix('[') {
            kind = match table.trim_end_matches(']') {
                "dependencies" => Some(Kind::Normal),
                "dev-dependencies" => Some(Kind::Dev),
                "build-dependencies" => Some(Kind::Build),
                _other => None,
            };
            continue;
        }
        let (Some(kind), Some((key, value))) = (kind, line.split_once('=')) else { continue };
        let key = key.trim();
        let name = key.strip_suffix(".workspace").unwrap_or(key).to_owned();
        let is_inherited = key.ends_with(".workspace") || value.contains("workspace = true");
        found.push(Dependency { name, kind, is_inherited, line: index + 1 });
    }
    found
}

fn parse_lock_file(text: &str) -> Vec<(String, String)> {
    let mut by_package: BTreeMap<(String, String), ()> = BTreeMap::new();
    let value = |line: Option<&str>, key: &str| {
        line.and_then(|line| line.strip_prefix(key)).map(|value| value.trim_matches('"').to_owned())
    };
    for package in text.split("[[package]]").skip(1) {
        let mut lines = package.trim_start().lines();
        let (name, version) = (value(lines.next(), "name = "), value(lines.next(), "version = "));
        if let (Some(name), Some(version)) = (name, version) {
            by_package.insert((name, version), ());
        }
    }
    by_package.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_read_with_their_kind() {
        let manifest = "[package]\nname = \"x\"\n[dependencies]\na.workspace = true\nb = \"1\"\n\
                        [dev-dependencies]\nc = { workspace = true, features = [] }\n[lib]\nbench = false\n";

        let found: Vec<(String, Kind, bool, usize)> = parse_dependencies(manifest)
            .into_iter()
            .map(|krate| (krate.name, krate.kind, krate.is_inherited, krate.line))
            .collect();

        let expected =
            [("a", Kind::Normal, true, 4), ("b", Kind::Normal, false, 5), ("c", Kind::Dev, true, 7)];
        assert_eq!(
            found,
            expected.map(|(name, kind, inherited, line)| (name.to_owned(), kind, inherited, line))
        );
    }

    #[test]
    fn package_is_read_from_the_lock_file() {
        let text = "version = 4\n\n[[package]]\nname = \"a\"\nversion = \"1.2.3\"\nsource = \"x\"\n";

        assert_eq!(parse_lock_file(text), [("a".to_owned(), "1.2.3".to_owned())]);
    }
}
