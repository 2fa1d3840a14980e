//! Reading and validation of archives.

use std::collections::BTreeMap;
use std::io::Read;

use archive::{EntryKind, TarReader};
use engine_json::{ProjectFile, ProjectFileKind};
use image_reference::{Digester, ProjectArchive};

use crate::{BYTES_MAX, ENTRIES_MAX, Error, git_status, private_files};

/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: usize = 4096;

/// Returns the entries of an archive, sorted by path. Fails if it exceeds a limit, or has an entry that
/// [`pack`](crate::pack()) does not write.
pub fn list(tar: impl Read) -> Result<Vec<ProjectFile>, Error> {
    let (mut reader, mut files) = (TarReader::new(tar), BTreeMap::<String, ProjectFile>::new());
    let (mut budget_bytes, mut buffer) = (BYTES_MAX, vec![0; 1 << 16]);
    let mut next = reader.next()?;
    while let Some(entry) = next.take_if(|entry| entry.path.starts_with(ProjectArchive::CONTENT.as_bytes())) {
        budget_bytes = budget_bytes.checked_sub(entry.size).ok_or(Error::TooLarge)?;
        if files.len() == ENTRIES_MAX {
            return Err(Error::TooManyEntries);
        }
        let (path, kind) = validate(&entry, &files).ok_or_else(|| invalid(&entry))?;
        let mut digester = Digester::default();
        digester.update(&entry.link);
        while let count @ 1.. = reader.read(&mut buffer)? {
            digester.update(&buffer[..count]);
        }
        let digest = digester.finish().to_string();
        files.insert(path.clone(), ProjectFile { path, kind, digest, size: entry.size, git_status: None });
        next = reader.next()?;
    }
    if let Some(entry) = next.take_if(|entry| is_metadata(entry, private_files::NAME)) {
        check_private_files(&entry, &mut reader, &files)?;
        next = reader.next()?;
    }
    if let Some(entry) = next.take_if(|it| is_metadata(it, git_status::NAME) && it.size == files.len() as u64)
    {
        for file in files.values_mut() {
            let mut letter = [0];
            reader.read_exact(&mut letter)?;
            file.git_status = Some(git_status::decode(letter[0]).ok_or_else(|| invalid(&entry))?);
        }
        next = reader.next()?;
    }
    match next {
        Some(entry) => Err(invalid(&entry)),
        None if files.is_empty() => Err(Error::Empty),
        None => Ok(files.into_values().collect()),
    }
}

fn invalid(entry: &archive::Entry) -> Error {
    Error::InvalidEntry(String::from_utf8_lossy(&entry.path).into_owned())
}

fn is_metadata(entry: &archive::Entry, name: &str) -> bool {
    entry.path == name.as_bytes()
        && (entry.kind, entry.mode) == (EntryKind::File, 0o644)
        && entry.xattrs.is_empty()
}

/// Nodes copy these paths as root, so each has to be a regular file of the archive.
fn check_private_files(
    entry: &archive::Entry,
    content: impl Read,
    files: &BTreeMap<String, ProjectFile>,
) -> Result<(), Error> {
    if entry.size > (private_files::COUNT_MAX * PATH_BYTES_MAX) as u64 {
        return Err(invalid(entry));
    }
    let text = std::io::read_to_string(content)?;
    let is_file = |path: &str| {
        files
            .get(path)
            .is_some_and(|it| matches!(it.kind, ProjectFileKind::File | ProjectFileKind::Executable))
    };
    let paths: Vec<&str> = private_files::decode(&text).collect();
    if paths.len() > private_files::COUNT_MAX || !paths.into_iter().all(is_file) {
        return Err(invalid(entry));
    }
    Ok(())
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
