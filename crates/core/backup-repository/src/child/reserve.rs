//! The space of a target that backups leave for pruning, which writes a lock, packs and an index before it deletes anything.

use std::fs::File;
use std::io::Read;

use crate::Error;
use crate::storage::Storage;

const FOLDER: &str = "drover-reserve";
const PART_COUNT: u64 = 4;
const PART_BYTES: u64 = 8 << 20;
pub const SIZE_BYTES: u64 = PART_COUNT * PART_BYTES;

/// Writes the missing files of the reserve.
pub fn fill(target: &Storage) -> Result<(), Error> {
    let mut present = target.files(FOLDER)?;
    for part in 0..PART_COUNT {
        let complete = (part.to_string(), PART_BYTES);
        if present.contains(&complete) {
            continue;
        }
        // The target may compress or deduplicate its files.
        let mut content = vec![0_u8; PART_BYTES as usize];
        File::open("/dev/urandom")
            .and_then(|mut file| file.read_exact(&mut content))
            .map_err(Error::other)?;
        let written = target.write(&format!("{FOLDER}/{part}"), content.into());
        // A concurrent save may have written the file, and left no room to replace it.
        present = target.files(FOLDER)?;
        if !present.contains(&complete) {
            written?;
        }
    }
    Ok(())
}

/// Removes the reserve, with the files of interrupted writes.
pub fn release(target: &Storage) -> Result<(), Error> {
    target.files(FOLDER)?.iter().try_for_each(|(part, _)| target.remove(&format!("{FOLDER}/{part}")))
}
