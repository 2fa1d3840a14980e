//! Lists and compares the files that images have at the target of a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const CHUNK_BYTES: u64 = 64 << 10;

/// Returns `true` if two lists of layers have the same files below a target. Times do not count, since each build sets them.
pub fn has_same_files(one: &[PathBuf], other: &[PathBuf], target: &str) -> io::Result<bool> {
    if one == other {
        return Ok(true);
    }
    let (mut one, mut other) = (entries_below(one, target)?, entries_below(other, target)?);
    for entries in [&mut one, &mut other] {
        entries.retain(|_, place| !place.symlink_metadata().is_ok_and(|it| it.is_dir()));
    }
    if !one.keys().eq(other.keys()) {
        return Ok(false);
    }
    for (one, other) in one.values().zip(other.values()) {
        if one != other && !has_same_content(one, other)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the place in the topmost layer for each path below a target. A whiteout counts as a file.
pub(crate) fn entries_below(layers: &[PathBuf], target: &str) -> io::Result<BTreeMap<PathBuf, PathBuf>> {
    let mut top = layers.to_vec();
    // A link in the target would lead to files of the host.
    for name in Path::new(target).iter().filter(|name| !matches!(name.to_str(), Some("/" | "." | ".."))) {
        top = merged_directories(&top, name);
    }
    let (mut entries, mut pending) = (BTreeMap::new(), vec![(PathBuf::new(), top)]);
    while let Some((folder, directories)) = pending.pop() {
        let mut seen = BTreeSet::new();
        for directory in &directories {
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                let name = entry.file_name();
                if !seen.insert(name.clone()) {
                    continue;
                }
                if entry.file_type()?.is_dir() {
                    pending.push((folder.join(&name), merged_directories(&directories, &name)));
                }
                entries.insert(folder.join(&name), entry.path());
            }
        }
    }
    Ok(entries)
}

/// Returns the directories that overlayfs merges for a name. Anything else, and an opaque directory, hides the lower ones.
fn merged_directories(parents: &[PathBuf], name: &OsStr) -> Vec<PathBuf> {
    let mut merged = Vec::new();
    for path in parents.iter().map(|parent| parent.join(name)) {
        let Ok(metadata) = path.symlink_metadata() else { continue };
        if !metadata.is_dir() {
            break;
        }
        let mut value = [0_u8; 1];
        let is_opaque =
            rustix::fs::lgetxattr(&path, "trusted.overlay.opaque", &mut value[..]).is_ok() && value == *b"y";
        merged.push(path);
        if is_opaque {
            break;
        }
    }
    merged
}

fn has_same_content(one: &Path, other: &Path) -> io::Result<bool> {
    let (status, other_status) = (one.symlink_metadata()?, other.symlink_metadata()?);
    if status.file_type() != other_status.file_type() || status.len() != other_status.len() {
        return Ok(false);
    }
    if !status.is_file() {
        return Ok(fs::read_link(one).ok() == fs::read_link(other).ok());
    }
    let (one, other) = (File::open(one)?, File::open(other)?);
    for _ in 0..status.len().div_ceil(CHUNK_BYTES) {
        if read_chunk(&one)? != read_chunk(&other)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn read_chunk(file: &File) -> io::Result<Vec<u8>> {
    let mut chunk = Vec::new();
    file.take(CHUNK_BYTES).read_to_end(&mut chunk)?;
    Ok(chunk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_content_below_the_target_is_a_change() {
        for (path, content, expected) in [
            ("modules/a/index.js", "1", true),
            ("src/main.js", "2", true),
            ("modules/a/index.js", "2", false),
            ("modules/b/index.js", "1", false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let layers = [("top", path, content), ("base", "modules/a/index.js", "1")].map(
                |(layer, path, content)| {
                    let file = dir.path().join(layer).join(path);
                    fs::create_dir_all(file.parent().unwrap()).unwrap();
                    fs::write(file, content).unwrap();
                    dir.path().join(layer)
                },
            );

            assert_eq!(
                has_same_files(&layers, &layers[1..], "/modules").unwrap(),
                expected,
                "{path} {content}"
            );
        }
    }
}
