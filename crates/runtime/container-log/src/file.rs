//! The files of a log: `json.log`, and the rotated ones `json.log.1` or `json.log.1.gz` and so on.

use std::fs::File;
use std::io::{self, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;

/// An open file of a log, which can be recognized after it was rotated or compressed.
pub struct LogFile {
    stored: File,
    /// Set if the file is compressed.
    origin: Option<Origin>,
}

/// The file from which a compressed one was made.
struct Origin {
    fingerprint: Vec<u8>,
    dir: PathBuf,
}

impl LogFile {
    /// Opens a file of a log, where 0 is the newest; returns `None` if it does not exist.
    pub fn open(log: &Path, number: u32) -> io::Result<Option<LogFile>> {
        let path = rotated_path(log, number);
        // In this order, since the plain file is removed after the compressed one was created.
        if let Some(stored) = open(&path)? {
            return Ok(Some(LogFile { stored, origin: None }));
        }
        let Some(stored) = open(&compressed_path(&path))? else { return Ok(None) };
        let fingerprint =
            GzDecoder::new(&stored).header().and_then(|header| header.comment()).unwrap_or_default().to_vec();
        let dir = log.parent().unwrap_or(log).to_owned();
        Ok(Some(LogFile { stored, origin: Some(Origin { fingerprint, dir }) }))
    }

    /// Returns the entries. Those of a compressed file are in an unnamed temporary one, so that readers can seek.
    pub fn contents(&self) -> io::Result<File> {
        let mut stored = self.stored.try_clone()?;
        let Some(Origin { dir, .. }) = &self.origin else { return Ok(stored) };
        let mut contents = tempfile::tempfile_in(dir)?;
        stored.rewind()?;
        io::copy(&mut GzDecoder::new(stored), &mut contents)?;
        contents.rewind()?;
        Ok(contents)
    }

    /// Returns `true` if this is a file that was opened earlier, or its compressed form.
    pub fn is_same_as(&self, earlier: &LogFile) -> io::Result<bool> {
        Ok(match (&self.origin, &earlier.origin) {
            (Some(origin), None) => origin.fingerprint == fingerprint(&earlier.stored)?,
            (None, _) | (Some(_), Some(_)) => {
                self.stored.metadata()?.ino() == earlier.stored.metadata()?.ino()
            }
        })
    }
}

/// Identifies a file that is no longer written. The inode alone is reused after the file was removed.
pub(crate) fn fingerprint(file: &File) -> io::Result<Vec<u8>> {
    let meta = file.metadata()?;
    Ok(format!("{} {}.{:09}", meta.ino(), meta.mtime(), meta.mtime_nsec()).into_bytes())
}

pub(crate) fn open(path: &Path) -> io::Result<Option<File>> {
    match File::open(path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the path of a file that is not compressed; 0 is the newest.
pub(crate) fn rotated_path(log: &Path, number: u32) -> PathBuf {
    if number == 0 { log.to_owned() } else { with_ending(log, &number.to_string()) }
}

pub(crate) fn compressed_path(path: &Path) -> PathBuf {
    with_ending(path, "gz")
}

pub(crate) fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(ending);
    PathBuf::from(name)
}
