//! Reading and validation of archives.

use std::collections::BTreeMap;
use std::io::Read;

use archive::{EntryKind, TarReader};
use engine_json::{ProjectFile, ProjectFileKind};
use image_reference::{Digester, ProjectArchive};

use crate::{BYTES_MAX, ENTRIES_MAX, Error, git_status};

/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: usize = 4096;

/// Returns the entries of an archive, sorted by path. Fails if it exceeds a limit, or has an entry that
/// [`pack`](crate::pack()) does not write.
pub fn list(tar: impl Read) -> Result<Vec<ProjectFile>, Error> {
    let (mut reader, mut files) = (TarReader::new(tar), BTreeMap::<String, ProjectFile>::new());
    let (mut budget_bytes, mut buffer) = (BYTES_MAX, vec![0; 1 << 16]);
    while let Some(entry) = reader.next()? {
        if is_git_status(&entry, files.len()) {
            let invalid = || Error::InvalidEntry(git_status::NAME.to_owned());
            for file in files.values_mut() {
                let mut letter = [0];
                reader.read_exact(&mut letter)?;
                file.git_status = Some(git_status::decode(letter[0]).ok_or_else(invalid)?);
            }
            if reader.next()?.is_some() {
                return Err(invalid());
            }
            break;
        }
        budget_bytes = budget_bytes.checked_sub(entry.size).ok_or(Error::TooLarge)?;
        if files.len() == ENTRIES_MAX {
            return Err(Error::TooManyEntries);
        }
        let (path, kind) = validate(&entry, &files)
            .ok_or_else(|| Error::InvalidEntry(String::from_utf8_lossy(&entry.path).into_owned()))?;
        let mut digester = Digester::default();
        digester.update(&entry.link);
        while let count @ 1.. = reader.read(&mut buffer)? {
            digester.update(&buffer[..count]);
        }
        let digest = digester.finish().to_string();
        files.insert(path.clone(), ProjectFile { path, kind, digest, size: entry.size, git_status: None });
    }
    if files.is_empty() { Err(Error::Empty) } else { Ok(files.into_values().collect()) }
}

fn is_git_status(entry: &archive::Entry, entry_count: usize) -> bool {
    entry.path == git_status::NAME.as_bytes()
        && (entry.kind, entry.mode, entry.size) == (EntryKind::File, 0o644, entry_count as u64)
        && entry.xattrs.is_empty()
}

fn validate(
    entry: &archive::Entry,
    earlier: &BTreeMap<String, ProjectFile>,
) -> Option<(String, ProjectFileKind)> {
    let kinds = [
        (EntryKind::Directory, 0o755, ProjectFileKind::Directory),
        (EntryKind::File, 0o644, ProjectFileKind::File),
        (EntryKind::File, 0o755, ProjectFileKind::Executable),
        (EntryKind::Symlink, 0o755, ProjectFileKind::Symlink),
    ];
    let (_, _, kind) = kinds.into_iter().find(|it| (it.0, it.1) == (entry.kind, entry.mode))?;
    if (entry.uid, entry.gid) != (0, 0) || !entry.xattrs.is_empty() || entry.path.len() > PATH_BYTES_MAX {
        return None;
    }
    let rest = std::str::from_utf8(&entry.path).ok()?.strip_prefix(ProjectArchive::CONTENT)?;
    if rest.is_empty() {
        return (earlier.is_empty() && kind != ProjectFileKind::Symlink).then(|| (String::new(), kind));
    }
    let path = rest.strip_prefix('/')?;
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    // In a layer, `.wh.` marks a removed file.
    let is_valid = path.split('/').all(|name| !matches!(name, "" | "." | "..") && !name.starts_with(".wh."))
        && earlier.get(parent)?.kind == ProjectFileKind::Directory
        && !earlier.contains_key(path);
    is_valid.then(|| (path.to_owned(), kind))
}
