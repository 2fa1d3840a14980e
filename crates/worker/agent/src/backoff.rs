//! Exponential backoff with jitter.

use std::time::Duration;

use timing::SessionTiming;

/// Returns the delay after `failures` consecutive failures. It doubles each time up to a limit. Of this, a random
/// part between one half and the whole is used (jitter), so that many agents do not reconnect at the same moment.
/// `jitter` is a random number from 0 to 1.
pub fn delay(failures: u32, jitter: f64) -> Duration {
    let max_delay = SessionTiming::BACKOFF_MIN
        .saturating_mul(1 << failures.saturating_sub(1).min(10))
        .min(SessionTiming::BACKOFF_MAX);
    max_delay.mul_f64(0.5 + jitter.clamp(0.0, 1.0) / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_limit() {
        let at = |failures| delay(failures, 1.0).as_millis();

        assert_eq!([at(1), at(2), at(3), at(6), at(7), at(100)], [100, 200, 400, 3200, 4000, 4000]);
        assert_eq!(delay(1, 0.0).as_millis(), 50);
    }
}
