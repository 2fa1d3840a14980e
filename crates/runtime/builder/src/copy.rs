//! Execution of `COPY` and `ADD`, which change files without a process.

use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use archive::{CopyOptions, Entry, EntryKind, Owner, Replace, Root};
use dockerfile::{Copy, HereDocument, IgnorePatterns, ModeChange, Source};
use image::join_path;
use serde_json::{Value, json};

use crate::download::{Download, Location};
use crate::sources::{self, Owners, Parents, SourceFile};
use crate::{owner, tar_header};

/// The instruction that copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyKind {
    Copy,
    Add,
}

/// An error of `COPY` or `ADD`. The messages are Docker's.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    #[error("source can't be a URL for COPY")]
    Url,
    #[error("with more than one source file, the destination must be a directory and end with a /")]
    NotADirectory,
    #[error(transparent)]
    Mode(#[from] dockerfile::ErrorKind),
    #[error(transparent)]
    Owner(#[from] owner::OwnerError),
    #[error(transparent)]
    Search(#[from] sources::SearchError),
    #[error(transparent)]
    Files(#[from] archive::Error),
}

/// A source that was found.
#[derive(Debug)]
enum Item {
    Local(SourceFile),
    Remote(Download),
    Document(HereDocument),
}

/// A `COPY` or `ADD` whose sources were found.
#[derive(Debug)]
pub(crate) struct CopyStep {
    /// In the order of the instruction: later ones replace earlier ones.
    items: Vec<Item>,
    /// The directories above the sources that `--parents` creates, relative to the destination.
    directories: BTreeMap<PathBuf, Entry>,
    /// An absolute path. It is a directory if it ends in a slash.
    destination: String,
    chown: Option<String>,
    owners: Owners,
    mode: Option<ModeChange>,
    parents: Parents,
    replace: Replace,
    excluded: IgnorePatterns,
    extracts_local: bool,
    extracts_remote: bool,
    /// What the result depends on, apart from the files of the stage. As in BuildKit, times are no part of it.
    pub(crate) inputs: Value,
}

impl CopyStep {
    /// Finds and reads the sources. `downloads` are those that are URLs. Blocks.
    pub(crate) fn prepare(
        copy: &Copy,
        kind: CopyKind,
        root: &Root,
        downloads: Vec<Download>,
        working_dir: &str,
    ) -> Result<Self, CopyError> {
        // Downloads have used the other two.
        let Copy {
            sources,
            destination: path,
            from,
            chown,
            chmod,
            parents,
            exclude,
            link,
            unpack,
            checksum: _,
            keep_git_dir: _,
        } = copy;
        let mut step = Self {
            items: Vec::new(),
            directories: BTreeMap::new(),
            destination: destination(working_dir, path),
            chown: chown.clone(),
            // Users of the client's host mean nothing in an image, but those of a stage do.
            owners: if from.is_some() && chown.is_none() { Owners::Kept } else { Owners::Replaced },
            mode: chmod.as_deref().map(str::parse::<ModeChange>).transpose()?,
            parents: if *parents { Parents::Kept } else { Parents::Dropped },
            // With `--chmod`, BuildKit follows links in the destination, on which Dockerfiles rely.
            replace: if *link && chmod.is_none() { Replace::Anything } else { Replace::SameKind },
            excluded: IgnorePatterns::new(exclude.iter().map(String::as_str)),
            extracts_local: kind == CopyKind::Add && *unpack != Some(false),
            extracts_remote: *unpack == Some(true),
            inputs: Value::Null,
        };
        let mut downloads = downloads.into_iter();
        for source in sources {
            match source {
                Source::Path(pattern) if Location::of(pattern) == Location::Path => {
                    step.find(root, pattern)?
                }
                Source::Path(_) if kind == CopyKind::Copy => {
                    return Err(CopyError::Url);
                }
                Source::Path(_) => step.items.extend(downloads.next().map(Item::Remote)),
                Source::HereDocument(document) => step.items.push(Item::Document(document.clone())),
            }
        }
        step.items.retain(|item| !item.is_excluded(&step.excluded, step.parents));
        step.directories = step.read_parents(root)?;
        step.inputs = json!({
            "copy": step.describe_sources(root)?,
            "destination": step.destination,
            "flags": [chown, chmod, parents, exclude, link, step.extracts_local, step.extracts_remote],
        });
        Ok(step)
    }

    fn find(&mut self, root: &Root, pattern: &str) -> Result<(), CopyError> {
        self.items.extend(sources::find(root, pattern, self.parents)?.into_iter().map(Item::Local));
        Ok(())
    }

    /// Reads the directories that `--parents` keeps.
    fn read_parents(&self, root: &Root) -> Result<BTreeMap<PathBuf, Entry>, archive::Error> {
        let mut directories = BTreeMap::new();
        for item in &self.items {
            let (Item::Local(file), Parents::Kept) = (item, self.parents) else { continue };
            let kept = file.below_pivot();
            for (kept, path) in
                kept.ancestors().zip(file.path.ancestors()).skip(usize::from(!file.is_directory))
            {
                if !kept.as_os_str().is_empty() && !directories.contains_key(kept) {
                    directories.insert(kept.to_owned(), root.directory_entry(path)?);
                }
            }
        }
        Ok(directories)
    }

    /// Returns the names and digests of the sources, for the key of the cache.
    fn describe_sources(&self, root: &Root) -> Result<Vec<Value>, archive::Error> {
        let text = |path: &Path| path.as_os_str().as_bytes().escape_ascii().to_string();
        let mut inputs = Vec::new();
        for item in &self.items {
            inputs.push(match item {
                Item::Local(file) => {
                    let path = self.source_path(root, file)?;
                    let digest = sources::digest(root, &path, self.owners, &self.exclusion(file))?;
                    json!(["local", text(&file.path), file.pivot, digest])
                }
                Item::Remote(download) => {
                    json!(["remote", text(&download.file.path), download.digest])
                }
                Item::Document(document) => json!(["document", document.name, document.content]),
            });
        }
        for (path, entry) in &self.directories {
            let owner = (self.owners == Owners::Kept).then_some((entry.uid, entry.gid));
            inputs.push(json!(["parent", text(path), entry.mode, owner]));
        }
        Ok(inputs)
    }

    /// Returns the path that is read for a source.
    fn source_path(&self, root: &Root, file: &SourceFile) -> Result<PathBuf, archive::Error> {
        if self.parents == Parents::Kept && !file.is_directory {
            Ok(file.path.clone())
        } else {
            root.canonicalize(&file.path)
        }
    }

    /// Returns the test for paths below a source. Patterns are relative to the destination.
    fn exclusion(&self, file: &SourceFile) -> impl Fn(&Path) -> bool {
        let base = if self.parents == Parents::Kept { file.below_pivot() } else { PathBuf::new() };
        move |path| self.excluded.is_ignored(&base.join(path).to_string_lossy())
    }

    /// Copies the sources into the root file system of a container. Blocks.
    pub(crate) fn execute(&self, source: &Root, target: &Root) -> Result<(), CopyError> {
        let owner = match (&self.chown, self.owners) {
            (Some(text), _) => owner::resolve(text, target)?,
            (None, Owners::Kept) => Owner::FromArchive,
            (None, Owners::Replaced) => Owner::Fixed { uid: 0, gid: 0 },
        };
        let path = self.resolve_destination(target)?;
        let is_missing = |(kept, _): &(&PathBuf, &Entry)| target.stat(&path.join(kept)).is_err();
        let created: Vec<_> = self.directories.iter().filter(is_missing).collect();
        for (index, item) in self.items.iter().enumerate() {
            // The first source may have created the directory.
            let is_directory =
                self.destination.ends_with('/') || target.stat(&path).is_ok_and(|stat| stat.is_directory());
            if index > 0 && !is_directory {
                return Err(CopyError::NotADirectory);
            }
            self.copy_item(item, source, &Destination { root: target, path: &path, is_directory, owner })?;
        }
        for (kept, entry) in created {
            let entry = Entry { mode: self.mode_of(entry), ..entry.clone() };
            target.set_directory_metadata(&path.join(kept), &entry, owner)?;
        }
        Ok(())
    }

    /// Follows the symbolic links of the destination; `--link` removes them instead.
    fn resolve_destination(&self, target: &Root) -> Result<PathBuf, archive::Error> {
        let path = Path::new(&self.destination);
        if self.replace == Replace::Anything && !self.items.is_empty() {
            target.remove_non_directory(path)?;
            self.directories.keys().try_for_each(|kept| target.remove_non_directory(&path.join(kept)))?;
        }
        target.canonicalize(path)
    }

    fn copy_item(&self, item: &Item, source: &Root, to: &Destination<'_>) -> Result<(), archive::Error> {
        let (source, file, extracts) = match item {
            Item::Local(file) => (source, file, self.extracts_local),
            Item::Remote(download) => (&download.root, &download.file, self.extracts_remote),
            Item::Document(HereDocument { name, content, .. }) => {
                let mode = self.mode.as_ref().map_or(DOCUMENT_MODE, |change| change.of_file(DOCUMENT_MODE));
                return to.root.write_file(&to.of_file(name), content.as_bytes(), mode, to.owner);
            }
        };
        let (mode, is_excluded) = (&|entry: &Entry| self.mode_of(entry), &self.exclusion(file));
        let options = CopyOptions { owner: to.owner, replace: self.replace, mode, is_excluded };
        if extracts && is_archive(source, &file.path) {
            let content = image::decompress(source.open_file(&file.path)?).map_err(archive::Error::Read)?;
            let owner = if self.chown.is_some() { to.owner } else { Owner::FromArchive };
            let options = CopyOptions { owner, replace: Replace::Anything, ..options };
            return to.root.copy_from_archive(content, to.path, &options);
        }
        let path = match self.parents {
            Parents::Kept => to.path.join(file.below_pivot()),
            // Of a directory, only the content is copied.
            Parents::Dropped if file.is_directory => to.path.to_owned(),
            Parents::Dropped => to.of_file(file.name()),
        };
        source.copy_to(&self.source_path(source, file)?, to.root, &path, &options)
    }

    fn mode_of(&self, entry: &Entry) -> u32 {
        match &self.mode {
            Some(change) if entry.kind == EntryKind::Directory => change.of_directory(entry.mode),
            Some(change) => change.of_file(entry.mode),
            None => entry.mode,
        }
    }
}

impl Item {
    /// Returns `true` if patterns exclude the whole source.
    fn is_excluded(&self, patterns: &IgnorePatterns, parents: Parents) -> bool {
        let Self::Local(file) = self else { return false };
        let kept = file.below_pivot();
        match (parents, file.is_directory) {
            (Parents::Kept, true) => {
                !kept.as_os_str().is_empty() && patterns.is_pruned(&kept.to_string_lossy())
            }
            (Parents::Kept, false) => patterns.is_ignored(&kept.to_string_lossy()),
            (Parents::Dropped, true) => false,
            (Parents::Dropped, false) => patterns.is_ignored(&file.name().to_string_lossy()),
        }
    }
}

/// Where a source is copied to.
struct Destination<'a> {
    root: &'a Root,
    path: &'a Path,
    is_directory: bool,
    owner: Owner,
}

impl Destination<'_> {
    fn of_file(&self, name: impl AsRef<Path>) -> PathBuf {
        if self.is_directory { self.path.join(name) } else { self.path.to_owned() }
    }
}

/// The permissions of a here-document.
const DOCUMENT_MODE: u32 = 0o644;

/// Returns the absolute destination. It ends in a slash if it must be a directory.
fn destination(working_dir: &str, path: &str) -> String {
    let joined = join_path(working_dir, path);
    let names_directory = path.ends_with('/')
        || path.ends_with("/.")
        || path.ends_with("/..")
        || matches!(path, "" | "." | "..");
    if names_directory && joined != "/" { joined + "/" } else { joined }
}

/// Returns `true` for tar archives, also compressed ones.
fn is_archive(root: &Root, path: &Path) -> bool {
    // Devices and pipes are copied, not read.
    let Ok(content) =
        root.open_file(path).map_err(drop).and_then(|file| image::decompress(file).map_err(drop))
    else {
        return false;
    };
    let mut start = Vec::new();
    // What cannot be decompressed is an ordinary file.
    let _invalid = content.take(tar_header::LENGTH as u64).read_to_end(&mut start);
    tar_header::is_valid(&start)
}

#[cfg(test)]
mod tests;
