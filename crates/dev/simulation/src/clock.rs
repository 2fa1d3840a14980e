//! Simulated time, and the clock of each host.

use std::cell::Cell;
use std::time::Duration;

/// The wall clock at the start of a run: 2030-01-01.
const START: Duration = Duration::from_secs(1_893_456_000);
/// The monotonic clock at the start of a run. Code may subtract from it.
const UPTIME: Duration = Duration::from_secs(24 * 3600);
const MILLION: u128 = 1_000_000;

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static CURRENT: Cell<Clock> = const { Cell::new(Clock::EXACT) };
}

/// The clock of a host.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    /// The speed in parts per million.
    pub rate_ppm: u32,
    /// The offset of the wall clock, which may change at any time.
    pub offset_ms: i64,
}

impl Clock {
    pub const EXACT: Self = Self { rate_ppm: MILLION as u32, offset_ms: 0 };

    /// Returns the simulated time in which this clock advances by a duration.
    pub fn time_for(self, duration: Duration) -> Duration {
        Duration::from_nanos((duration.as_nanos() * MILLION).div_ceil(self.rate_ppm.into()) as u64)
    }
}

/// Returns the time since the start of the run.
pub fn now() -> Duration {
    NOW.get()
}

pub fn set_now(now: Duration) {
    NOW.set(now);
}

/// Selects the clock that the running code reads.
pub fn select(clock: Clock) {
    CURRENT.set(clock);
}

/// Returns the monotonic time of the running host.
pub fn monotonic() -> Duration {
    UPTIME + Duration::from_nanos((now().as_nanos() * u128::from(CURRENT.get().rate_ppm) / MILLION) as u64)
}

/// Returns the time since 1970 of the running host.
pub fn wall() -> Duration {
    let start_ms = (START.as_millis() as u64).saturating_add_signed(CURRENT.get().offset_ms);
    Duration::from_millis(start_ms) + (monotonic() - UPTIME)
}
