//! Reading and validation of archives.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use archive::{EntryKind, TarReader};
use engine_json::{PrivateFile, ProjectFile, ProjectFileKind};
use image_reference::{Digester, ProjectArchive};

use crate::header::WHITEOUT_PREFIX;
use crate::{BYTES_MAX, ENTRIES_MAX, Error, metadata};

/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: usize = 4096;

type Files = BTreeMap<String, ProjectFile>;

/// Returns the entries of a whole archive, sorted by path. Fails if it exceeds a limit, or has an entry that
/// [`Source`](crate::Source) does not write.
pub fn list(tar: impl Read) -> Result<Vec<ProjectFile>, Error> {
    list_over(Vec::new(), tar)
}

/// Like [`list`] for an archive whose topmost layer is `tar`, and whose base has these entries.
pub fn list_over(base: Vec<ProjectFile>, tar: impl Read) -> Result<Vec<ProjectFile>, Error> {
    let mut files: Files = base.into_iter().map(|file| (file.path.clone(), file)).collect();
    let (mut reader, mut layer) = (TarReader::new(tar), Layer::default());
    let mut next = layer.read(&mut reader, &files)?;
    files.retain(|path, _| !layer.hides(path));
    files.extend(layer.files.clone());
    if files.len() > ENTRIES_MAX {
        return Err(Error::TooManyEntries);
    }
    if files.values().map(|file| file.size).sum::<u64>() > BYTES_MAX {
        return Err(Error::TooLarge);
    }
    if let Some(entry) = next.take_if(|entry| is_metadata(entry, metadata::PRIVATE_FILES)) {
        check_private_files(&entry, &mut reader, &files)?;
        next = reader.next()?;
    }
    let count = layer.files.len() as u64;
    if let Some(entry) = next.take_if(|it| is_metadata(it, metadata::GIT_STATUS) && it.size == count) {
        for file in files.values_mut().filter(|file| layer.files.contains_key(&file.path)) {
            let mut letter = [0];
            reader.read_exact(&mut letter)?;
            file.git_status = match letter[0] {
                metadata::ORIGINAL => None,
                letter => Some(metadata::decode_status(letter).ok_or_else(|| invalid(&entry))?),
            };
        }
        next = reader.next()?;
    }
    let mut origin = None;
    if next.take_if(|it| is_metadata(it, metadata::ORIGIN) && it.size <= metadata::ORIGIN_BYTES_MAX).is_some()
    {
        origin = Some(io::read_to_string(&mut reader)?);
        next = reader.next()?;
    }
    match next {
        Some(entry) => Err(invalid(&entry)),
        None if layer.files.is_empty() => Err(Error::Empty),
        None => Ok(files.into_values().map(|file| ProjectFile { origin: origin.clone(), ..file }).collect()),
    }
}

/// Returns the directories that contain a path, from its parent to the root.
pub(crate) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let inner = path.rmatch_indices('/').map(|(end, _)| &path[..end]);
    inner.chain((!path.is_empty()).then_some(""))
}

#[derive(Default)]
struct Layer {
    files: Files,
    /// The paths of the base that it has whiteouts for.
    removed: BTreeSet<String>,
}

impl Layer {
    /// Reads the files, and returns the entry that follows them.
    fn read(
        &mut self,
        reader: &mut TarReader<impl Read>,
        base: &Files,
    ) -> Result<Option<archive::Entry>, Error> {
        let (mut budget_bytes, mut buffer) = (BYTES_MAX, vec![0; 1 << 16]);
        let mut next = reader.next()?;
        while let Some(entry) = next.take_if(|it| it.path.starts_with(ProjectArchive::CONTENT.as_bytes())) {
            budget_bytes = budget_bytes.checked_sub(entry.size).ok_or(Error::TooLarge)?;
            if self.files.len() == ENTRIES_MAX {
                return Err(Error::TooManyEntries);
            }
            let mut digester = Digester::default();
            digester.update(&entry.link);
            while let count @ 1.. = reader.read(&mut buffer)? {
                digester.update(&buffer[..count]);
            }
            self.add(&entry, digester.finish().to_string(), base).ok_or_else(|| invalid(&entry))?;
            next = reader.next()?;
        }
        Ok(next)
    }

    /// Returns `None` for an invalid entry.
    fn add(&mut self, entry: &archive::Entry, digest: String, base: &Files) -> Option<()> {
        let (kind, private) = kind_of(entry)?;
        let path = self.path_of(entry, kind)?;
        let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        if let Some(name) = name.strip_prefix(WHITEOUT_PREFIX) {
            let path = format!("{parent}{name}");
            let is_valid =
                !name.is_empty() && entry.size == 0 && base.contains_key(&path) && !self.has(&path);
            self.removed.insert(path);
            return is_valid.then_some(());
        }
        if self.has(path) {
            return None;
        }
        let (path, size) = (path.to_owned(), entry.size);
        let file = ProjectFile { path, kind, digest, size, git_status: None, origin: None, private };
        self.files.insert(file.path.clone(), file);
        Some(())
    }

    /// Returns `None` unless the entry is the root, or in a directory of this layer.
    fn path_of<'e>(&self, entry: &'e archive::Entry, kind: ProjectFileKind) -> Option<&'e str> {
        let rest = std::str::from_utf8(&entry.path).ok()?.strip_prefix(ProjectArchive::CONTENT)?;
        if rest.is_empty() {
            return (kind != ProjectFileKind::Symlink).then_some("");
        }
        let path = rest.strip_prefix('/')?;
        let is_valid = entry.path.len() <= PATH_BYTES_MAX
            && path.split('/').all(|name| !matches!(name, "" | "." | ".."))
            && self.files.get(ancestors(path).next()?)?.kind == ProjectFileKind::Directory;
        is_valid.then_some(path)
    }

    fn has(&self, path: &str) -> bool {
        self.files.contains_key(path) || self.removed.contains(path)
    }

    /// Returns `true` if a path of the base is not visible through this layer.
    fn hides(&self, path: &str) -> bool {
        let is_replaced = |parent: &str| {
            self.removed.contains(parent)
                || self.files.get(parent).is_some_and(|file| file.kind != ProjectFileKind::Directory)
        };
        self.has(path) || ancestors(path).any(is_replaced)
    }
}

fn kind_of(entry: &archive::Entry) -> Option<(ProjectFileKind, Option<PrivateFile>)> {
    if entry.gid != 0 || !entry.xattrs.is_empty() {
        return None;
    }
    if entry.kind == EntryKind::File && entry.mode & !0o700 == 0 {
        let kind = if entry.mode & 0o100 == 0 { ProjectFileKind::File } else { ProjectFileKind::Executable };
        return Some((kind, Some(PrivateFile { mode: entry.mode, uid: entry.uid })));
    }
    if entry.kind == EntryKind::Directory && entry.mode & !0o700 == 0 {
        return Some((ProjectFileKind::Directory, Some(PrivateFile { mode: entry.mode, uid: entry.uid })));
    }
    let kinds = [
        (EntryKind::Directory, 0o755, ProjectFileKind::Directory),
        (EntryKind::File, 0o644, ProjectFileKind::File),
        (EntryKind::File, 0o755, ProjectFileKind::Executable),
        (EntryKind::Symlink, 0o755, ProjectFileKind::Symlink),
    ];
    let (_, _, kind) = kinds.into_iter().find(|it| (it.0, it.1, 0) == (entry.kind, entry.mode, entry.uid))?;
    Some((kind, None))
}

fn invalid(entry: &archive::Entry) -> Error {
    Error::InvalidEntry(String::from_utf8_lossy(&entry.path).into_owned())
}

fn is_metadata(entry: &archive::Entry, name: &str) -> bool {
    entry.path == name.as_bytes()
        && (entry.kind, entry.mode) == (EntryKind::File, 0o644)
        && entry.xattrs.is_empty()
}

/// Nodes copy these paths as root, so each has to be a regular file or a private directory of the archive.
fn check_private_files(entry: &archive::Entry, content: impl Read, files: &Files) -> Result<(), Error> {
    if entry.size > files.keys().map(|path| path.len() as u64 + 1).sum::<u64>() {
        return Err(invalid(entry));
    }
    let (text, mut seen) = (io::read_to_string(content)?, BTreeSet::new());
    for path in text.split_terminator('\0') {
        let is_valid = files.get(path).is_some_and(|file| {
            matches!(file.kind, ProjectFileKind::File | ProjectFileKind::Executable) || file.private.is_some()
        });
        if !is_valid || !seen.insert(path) {
            return Err(invalid(entry));
        }
    }
    Ok(())
}
