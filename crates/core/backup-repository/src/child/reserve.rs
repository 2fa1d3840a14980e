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
    let present = target.files(FOLDER)?;
    for part in (0..PART_COUNT).filter(|part| !present.contains(&(part.to_string(), PART_BYTES))) {
        // The target may compress or deduplicate its files.
        let mut content = vec![0_u8; PART_BYTES as usize];
        File::open("/dev/urandom")
            .and_then(|mut file| file.read_exact(&mut content))
            .map_err(Error::other)?;
        target.write(&format!("{FOLDER}/{part}"), content.into())?;
    }
    Ok(())
}

pub fn release(target: &Storage) -> Result<(), Error> {
    (0..PART_COUNT).try_for_each(|part| target.remove(&format!("{FOLDER}/{part}")))
}
