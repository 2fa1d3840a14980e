//! The flag for fencing, which edits a label.

use engine_json::{FENCING_TIMEOUT_LABEL, Labels, fencing_timeout};
use format::duration;

use crate::{Result, refuse};

const MILLISECOND: i64 = 1_000_000;
const SECOND: i64 = 1000 * MILLISECOND;

/// Sets the label to a number of nanoseconds, or removes it for 0.
pub(crate) fn set_timeout(labels: &mut Labels, nanoseconds: i64) -> Result<()> {
    if nanoseconds == 0 {
        labels.remove(FENCING_TIMEOUT_LABEL);
        return Ok(());
    }
    // Durations in labels have no fractions.
    let value = match nanoseconds % SECOND {
        0 => duration::go_duration(nanoseconds),
        _ => format!("{}ms", nanoseconds / MILLISECOND),
    };
    labels.insert(FENCING_TIMEOUT_LABEL.to_owned(), value);
    match fencing_timeout(labels) {
        Some(_) => Ok(()),
        None => refuse("--fencing-timeout is out of range: use 5s to 24h, or 0 for no fencing"),
    }
}
