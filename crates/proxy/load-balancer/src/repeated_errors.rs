//! Limits the weight of one client that repeats a failing request while others are served.
//!
//! A source is a client address with a method and a path. One of its errors counts in each reading, since the client may
//! be a proxy for many users. Races only miscount a request.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};

/// The number of readings for which the success of another source shows that the service answers.
const SUCCESS_READINGS: u8 = 3;

#[derive(Debug, Default)]
pub(crate) struct RepeatedErrors {
    /// The [`key`] of the source with the last error, or 0 once it has had a success.
    failing: AtomicU64,
    success_readings_left: AtomicU8,
    is_counted: AtomicBool,
}

impl RepeatedErrors {
    pub(crate) fn record_success(&self, source: u32) {
        let failing = self.failing.load(Relaxed);
        if failing == key(source) {
            self.failing.store(0, Relaxed);
        } else if failing != 0 && self.success_readings_left.load(Relaxed) != SUCCESS_READINGS {
            self.success_readings_left.store(SUCCESS_READINGS, Relaxed);
        }
    }

    /// Returns `true` if the error counts.
    pub(crate) fn record_error(&self, source: u32) -> bool {
        if self.failing.swap(key(source), Relaxed) != key(source) {
            self.success_readings_left.store(0, Relaxed);
        }
        !self.is_counted.swap(true, Relaxed) || self.success_readings_left.load(Relaxed) == 0
    }

    pub(crate) fn end_reading(&self) {
        self.is_counted.store(false, Relaxed);
        self.success_readings_left.store(self.success_readings_left.load(Relaxed).saturating_sub(1), Relaxed);
    }
}

fn key(source: u32) -> u64 {
    u64::from(source) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_one_client_count_once_per_reading_while_others_succeed() {
        // A capital letter is an error of that source, a small one a success, and a space ends a reading.
        for (events, expected) in
            [("AbAAA AAA", 2), ("AAAA", 4), ("AaAaA", 3), ("AcBcAcB", 4), ("Ab   AAA", 4)]
        {
            let (errors, mut counted) = (RepeatedErrors::default(), 0);

            for event in events.chars() {
                let source = u32::from(event.to_ascii_lowercase());
                match event {
                    ' ' => errors.end_reading(),
                    'a'..='z' => errors.record_success(source),
                    _ => counted += u32::from(errors.record_error(source)),
                }
            }

            assert_eq!(counted, expected, "{events}");
        }
    }
}
