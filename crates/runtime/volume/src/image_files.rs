//! Compares the files that two images have at the target of a volume.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const CHUNK_BYTES: u64 = 64 << 10;

/// Returns `true` if two lists of layers have the same files below a target. Times do not count, since each build sets them.
pub fn has_same_files(one: &[PathBuf], other: &[PathBuf], target: &str) -> io::Result<bool> {
    if one == other {
        return Ok(true);
    }
    let (one, other) = (files_below(one, target)?, files_below(other, target)?);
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

/// Returns the file of the topmost layer for each path below a target. A whiteout counts as a file.
fn files_below(layers: &[PathBuf], target: &str) -> io::Result<BTreeMap<PathBuf, PathBuf>> {
    let mut files = BTreeMap::new();
    for layer in layers {
        let root = layer.canonicalize()?.join(target.trim_start_matches('/'));
        // A link in the target would lead to files of the host.
        if !root.canonicalize().is_ok_and(|resolved| resolved == root && resolved.is_dir()) {
            continue;
        }
        let mut pending = vec![PathBuf::new()];
        while let Some(dir) = pending.pop() {
            for entry in fs::read_dir(root.join(&dir))? {
                let entry = entry?;
                let path = dir.join(entry.file_name());
                if entry.file_type()?.is_dir() {
                    pending.push(path);
                } else {
                    files.entry(path).or_insert_with(|| entry.path());
                }
            }
        }
    }
    Ok(files)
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
