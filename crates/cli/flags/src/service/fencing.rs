//! The flag for fencing, which edits a label.

use engine_json::{Labels, ServiceLabels};
use format::duration;

use crate::{Result, refuse};

const MILLISECOND: i64 = 1_000_000;
const SECOND: i64 = 1000 * MILLISECOND;

/// Sets the label to a number of nanoseconds, or removes it for 0.
pub(crate) fn set_timeout(labels: &mut Labels, nanoseconds: i64) -> Result<()> {
    if nanoseconds == 0 {
        labels.remove(label::FENCING_TIMEOUT.name);
        return Ok(());
    }
    // Every binary with fencing reads whole numbers.
    let value = match nanoseconds % SECOND {
        0 => duration::go_duration(nanoseconds),
        _ => format!("{}ms", nanoseconds / MILLISECOND),
    };
    let entry = (label::FENCING_TIMEOUT.name.to_owned(), value);
    if ServiceLabels::from_iter([entry.clone()]).validate().is_err() {
        return refuse("--fencing-timeout is out of range: use 5s to 24h, or 0 for no fencing");
    }
    labels.extend([entry]);
    Ok(())
}
