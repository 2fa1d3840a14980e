//! A second name for the files of a log. The links are hard, since their readers may see only their directory.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use crate::file::{compressed_path, rotated_path};

/// Makes the files of `alias` the same as those of `log`.
pub(crate) fn reconcile(log: &Path, alias: &Path) -> io::Result<()> {
    let inode = |path: &Path| path.symlink_metadata().ok().map(|metadata| metadata.ino());
    for number in 0..u32::MAX {
        let (file, link) = (rotated_path(log, number), rotated_path(alias, number));
        let mut has_files = false;
        for (file, link) in [(compressed_path(&file), compressed_path(&link)), (file, link)] {
            let (desired, actual) = (inode(&file), inode(&link));
            has_files |= desired.or(actual).is_some();
            if actual.is_some() && actual != desired {
                fs::remove_file(&link)?;
            }
            if desired.is_some() && actual != desired {
                fs::hard_link(&file, &link)?;
            }
        }
        if !has_files {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{LineSplitter, LogOptions, LogStream, LogWriter};

    #[test]
    fn links_follow_rotation_and_compression() {
        let files = |dir: &Path| -> BTreeMap<_, _> {
            let entries = fs::read_dir(dir).unwrap().flatten();
            entries.map(|entry| (entry.file_name(), entry.metadata().unwrap().ino())).collect()
        };
        for (count, compress) in [(1, false), (3, false), (3, true)] {
            let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            let options = LogOptions {
                max_size_bytes: Some(200),
                max_files: Some(count),
                compress,
                ..LogOptions::default()
            };
            let mut writer = LogWriter::open(own.path().join("log"), &options)
                .unwrap()
                .with_alias(other.path().join("log"));

            for _ in 0..12 {
                LineSplitter::default().push(b"line\n", &mut writer, LogStream::Stdout);
                while writer.is_compressing() {
                    writer.compress_block();
                }

                assert_eq!(files(other.path()), files(own.path()));
            }
        }
    }
}
