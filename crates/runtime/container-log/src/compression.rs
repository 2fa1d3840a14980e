//! Compression of a rotated file, in steps between which the shim handles other events.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use flate2::GzBuilder;
use flate2::write::GzEncoder;

use crate::file::{compressed_path, fingerprint, open, rotated_path, with_ending};

/// About a millisecond of work.
const BLOCK_BYTES: u64 = 256 << 10;

/// A file that is being compressed.
pub(crate) struct Compression {
    /// The current number of the file, which each rotation increases.
    pub number: u32,
    log: PathBuf,
    source: File,
    encoder: GzEncoder<File>,
}

pub(crate) enum Progress {
    Incomplete,
    Complete,
}

impl Compression {
    /// Begins with the oldest rotated file of a log that is not compressed; returns `None` if there is none.
    pub(crate) fn of_oldest(log: &Path, max_files: u32) -> io::Result<Option<Compression>> {
        for number in (1..max_files).rev() {
            let Some(source) = open(&rotated_path(log, number))? else { continue };
            let header = GzBuilder::new().comment(fingerprint(&source)?);
            let encoder = header.write(File::create(temporary_path(log))?, flate2::Compression::fast());
            return Ok(Some(Compression { number, log: log.to_owned(), source, encoder }));
        }
        Ok(None)
    }

    /// Compresses a block, and replaces the file after the last one.
    pub(crate) fn advance(&mut self) -> io::Result<Progress> {
        if io::copy(&mut (&self.source).take(BLOCK_BYTES), &mut self.encoder)? == BLOCK_BYTES {
            return Ok(Progress::Incomplete);
        }
        self.encoder.try_finish()?;
        let plain = rotated_path(&self.log, self.number);
        fs::rename(temporary_path(&self.log), compressed_path(&plain))?;
        fs::remove_file(plain)?;
        Ok(Progress::Complete)
    }
}

impl Drop for Compression {
    fn drop(&mut self) {
        // It exists only if the compression was not completed.
        let _ = fs::remove_file(temporary_path(&self.log));
    }
}

fn temporary_path(log: &Path) -> PathBuf {
    with_ending(log, "compressing")
}
