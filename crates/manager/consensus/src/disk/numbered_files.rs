//! Files with a prefix and a number as their names.

use std::path::PathBuf;

use super::Error;
use super::file::Directory;

/// Returns the files with a prefix, sorted by number.
pub(crate) fn numbered(dir: &Directory, prefix: &str) -> Result<Vec<(u64, PathBuf)>, Error> {
    let mut found = Vec::new();
    for name in dir.list()? {
        let digits = name.strip_prefix(prefix).filter(|digits| digits.len() == DIGITS);
        let number = digits.and_then(|digits| digits.parse().ok());
        found.extend(number.map(|number| (number, dir.path.join(name))));
    }
    found.sort();
    Ok(found)
}

/// The width of the zero-padded number: enough for every `u64`, so that names sort like numbers.
const DIGITS: usize = 20;

/// Returns the path of the file with this prefix and number.
pub(crate) fn path(dir: &Directory, prefix: &str, number: u64) -> PathBuf {
    dir.path.join(format!("{prefix}{number:0DIGITS$}"))
}
