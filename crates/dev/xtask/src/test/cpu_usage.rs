//! The share of time in which the processors of this machine are idle.

use std::fs;

/// The time of all processors since the boot, in the ticks of `/proc/stat`.
#[derive(Debug, Default, Clone, Copy)]
pub struct CpuUsage {
    /// Includes the time of processes with a lowered priority, which yield to tests.
    idle: u64,
    total: u64,
}

impl CpuUsage {
    pub fn read() -> Self {
        Self::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(text: &str) -> Self {
        let ticks: Vec<u64> = text.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
        match ticks[..] {
            [_user, nice, _system, idle, ..] => Self { idle: nice + idle, total: ticks.iter().sum() },
            _ => Self::default(),
        }
    }

    /// Returns the percentage of idle time since an earlier reading, or 0 if it is unknown.
    pub fn idle_percent_since(self, earlier: Self) -> u64 {
        let (idle, total) =
            (self.idle.saturating_sub(earlier.idle), self.total.saturating_sub(earlier.total));
        (100 * idle).checked_div(total).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_share_is_that_between_two_readings() {
        let earlier = CpuUsage::parse("cpu  100 0 100 800 0 0 0\ncpu0 1 2 3 4");
        let later = CpuUsage::parse("cpu  200 10 140 840 10 0 0\ncpu0 5 6 7 8");

        assert_eq!(later.idle_percent_since(earlier), 25);
        assert_eq!(CpuUsage::parse("").idle_percent_since(earlier), 0);
    }
}
