//! The progress of the operation of this process.

use std::sync::atomic::{AtomicU64, Ordering};

use rustic_core::{ProgressBars, ProgressType, RusticProgress};

use crate::Progress;

static DONE_BYTES: AtomicU64 = AtomicU64::new(0);
static TOTAL_BYTES: AtomicU64 = AtomicU64::new(0);

pub fn current() -> Progress {
    let total = TOTAL_BYTES.load(Ordering::Relaxed);
    Progress { done_bytes: DONE_BYTES.load(Ordering::Relaxed), total_bytes: (total > 0).then_some(total) }
}

#[derive(Debug)]
pub struct ByteCounter;

impl ProgressBars for ByteCounter {
    fn progress(&self, kind: ProgressType, _prefix: &str) -> rustic_core::Progress {
        match kind {
            ProgressType::Bytes => {
                // A save or a check may start again.
                DONE_BYTES.store(0, Ordering::Relaxed);
                rustic_core::Progress::new(Self)
            }
            ProgressType::Spinner | ProgressType::Counter => rustic_core::Progress::hidden(),
        }
    }
}

impl RusticProgress for ByteCounter {
    fn is_hidden(&self) -> bool {
        false
    }

    fn set_length(&self, bytes: u64) {
        TOTAL_BYTES.store(bytes, Ordering::Relaxed);
    }

    fn inc(&self, bytes: u64) {
        DONE_BYTES.fetch_add(bytes, Ordering::Relaxed);
    }

    fn set_title(&self, _title: &str) {}

    fn finish(&self) {}
}
