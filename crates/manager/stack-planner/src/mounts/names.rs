//! Names that are the same in every checkout of a project.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::ProjectMount;
use image_reference::Digest;

/// The maximum length of the part of a volume's name that repeats its path.
const PATH_CHARACTERS_MAX: usize = 40;

pub(super) struct Names {
    pub stack: String,
    /// The directory of the first compose file.
    pub dir: PathBuf,
    /// The home directory, by the paths that are named relative to it.
    homes: BTreeMap<PathBuf, PathBuf>,
}

impl Names {
    pub(super) fn new(stack: &str, dir: &Path, mounts: &[ProjectMount]) -> Self {
        let mut homes = BTreeMap::new();
        for mount in mounts {
            let Some(home) = &mount.home else { continue };
            let paths = mount.source.ancestors().take_while(|path| path.starts_with(home));
            homes.extend(paths.map(|path| (path.to_owned(), home.clone())));
        }
        for mount in mounts.iter().filter(|mount| mount.is_relative && mount.home.is_none()) {
            homes.remove(&mount.source);
        }
        Self { stack: stack.to_owned(), dir: dir.to_owned(), homes }
    }

    /// Returns a path as the first compose file would have it, such as `./data`.
    pub(super) fn relative(&self, path: &Path) -> String {
        if let Some(suffix) = self.in_home(path) {
            return format!("~/{}", suffix.display());
        }
        let (levels, suffix) = self.split(path);
        let prefix = if levels == 0 { "./".to_owned() } else { "../".repeat(levels) };
        format!("{prefix}{}", suffix.display())
    }

    /// Returns the first [relative](Self::relative) paths, separated by commas.
    pub(super) fn listed(&self, paths: &[impl AsRef<Path>]) -> String {
        format::abridged(paths.iter().map(|path| self.relative(path.as_ref())).collect()).join(", ")
    }

    /// Returns the end of a path that other checkouts have too.
    pub(super) fn suffix<'p>(&self, path: &'p Path) -> &'p Path {
        self.in_home(path).unwrap_or_else(|| self.split(path).1)
    }

    /// Returns `true` if a host path may be what another checkout has for a path of this one.
    pub(super) fn is_in_other_checkout(&self, path: &Path, host: &Path) -> bool {
        host.ends_with(self.suffix(path)) && !host.starts_with(&self.dir)
    }

    /// Returns the name of the project volume of a directory. Deployments find their data by it, so it must never change.
    pub(super) fn volume(&self, path: &Path) -> String {
        let relative = self.relative(path);
        let words = relative.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let readable: String =
            words.flat_map(|word| word.chars().chain(['-'])).take(PATH_CHARACTERS_MAX).collect();
        format!("{}_{readable}{}", self.stack, &Digest::of(relative.as_bytes()).hex()[..8])
    }

    /// Returns the name of the project volume of a file, which differs from that of a directory at its path.
    pub(super) fn file_volume(&self, path: &Path) -> String {
        format!("{}-file", self.volume(path))
    }

    /// The inverse of [`Self::relative`]. The home directory is known only if the files mount a path in it.
    pub(super) fn absolute(&self, relative: &str) -> Option<PathBuf> {
        let (base, rest) = match relative.strip_prefix("~/") {
            Some(rest) => (self.homes.values().next()?.as_path(), rest),
            None => {
                let rest = relative.trim_start_matches("../");
                (self.dir.ancestors().nth((relative.len() - rest.len()) / "../".len())?, rest)
            }
        };
        Some(base.join(rest).components().collect())
    }

    fn in_home<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        path.strip_prefix(self.homes.get(path)?).ok()
    }

    fn split<'p>(&self, path: &'p Path) -> (usize, &'p Path) {
        let mut ancestors = self.dir.ancestors().enumerate();
        ancestors.find_map(|(levels, dir)| Some((levels, path.strip_prefix(dir).ok()?))).unwrap_or((0, path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_volume_depends_only_on_the_stack_and_the_relative_path() {
        let name = |dir: &str, path: &str| Names::new("shop", Path::new(dir), &[]).volume(Path::new(path));

        assert_eq!(name("/a", "/a/data"), "shop_data-c2bbd0a0");
        assert_eq!(name("/b/c", "/b/c/data"), name("/a", "/a/data"));
        assert_ne!(name("/a", "/data"), name("/a", "/a/data"));
        assert_ne!(name("/a", "/a/b/c"), name("/a", "/a/b-c"));
    }
}
