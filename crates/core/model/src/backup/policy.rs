//! When and how a volume is saved, and which of its backups are kept.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::schedule::{Expression, Zone};
use crate::{Invalid, Timestamp};

/// The policy of a volume, with all defaults applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupPolicy {
    pub schedule: BackupSchedule,
    pub keep: Retention,
    /// The longest time for which the writers of the volume are frozen.
    pub max_pause: Duration,
    pub mode: BackupMode,
}

impl BackupPolicy {
    pub const MAX_PAUSE_DEFAULT: Duration = Duration::from_secs(5);
}

/// The way in which a volume is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupMode {
    /// From a staging copy, which is completed while the writers are frozen.
    Freeze,
    /// Directly, while it is in use.
    Live,
    /// As the output of a shell command in a task of a service.
    Command { service: String, command: String, restore_command: Option<String> },
}

impl BackupMode {
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Freeze => "freeze",
            Self::Live => "live",
            Self::Command { .. } => "command",
        }
    }
}

/// The parts of a policy that a user has set, and that apply without a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BackupOptions {
    pub is_enabled: Option<bool>,
    pub schedule: Option<BackupSchedule>,
    pub keep: Option<Retention>,
    pub max_pause: Option<Duration>,
    pub is_live: Option<bool>,
}

impl BackupOptions {
    /// Takes absent options from `defaults`.
    pub fn or(self, defaults: Self) -> Self {
        Self {
            is_enabled: self.is_enabled.or(defaults.is_enabled),
            schedule: self.schedule.or(defaults.schedule),
            keep: self.keep.or(defaults.keep),
            max_pause: self.max_pause.or(defaults.max_pause),
            is_live: self.is_live.or(defaults.is_live),
        }
    }

    /// Combines the options of two services for one volume. Of two values the safer applies, and the first schedule.
    pub fn merge(self, other: Self) -> Self {
        Self {
            is_enabled: self.is_enabled.max(other.is_enabled),
            schedule: self.schedule.or(other.schedule),
            keep: self.keep.into_iter().chain(other.keep).reduce(Retention::union),
            max_pause: self.max_pause.into_iter().chain(other.max_pause).min(),
            is_live: self.is_live.into_iter().chain(other.is_live).min(),
        }
    }
}

/// A cron expression in UTC; `@daily` by default.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub struct BackupSchedule(Expression);

impl BackupSchedule {
    /// Returns the first due time after `time`.
    pub fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        self.0.next_after(time.0.div_euclid(1_000_000_000), &Zone::default()).map(Timestamp::from_seconds)
    }
}

impl Default for BackupSchedule {
    fn default() -> Self {
        "@daily".parse().expect("the descriptor is valid")
    }
}

impl FromStr for BackupSchedule {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        if text.contains("TZ=") {
            return Err(Invalid::because("the schedules of backups are in UTC: remove the time zone"));
        }
        Expression::from_str(text).map(Self).map_err(|error| Invalid::because(error.to_string()))
    }
}

/// The backups that are kept: the newest ones, and the newest of so many periods that have one, as in restic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub last: u32,
    pub hourly: u32,
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
    pub yearly: u32,
}

impl Retention {
    const UNITS: [&'static str; 6] = ["", "h", "d", "w", "m", "y"];
    const COUNT_MAX: u32 = 1000;

    /// Returns the retention that keeps what either one keeps.
    pub fn union(self, other: Self) -> Self {
        Self::from_counts(std::array::from_fn(|unit| self.counts()[unit].max(other.counts()[unit])))
    }

    fn counts(self) -> [u32; 6] {
        [self.last, self.hourly, self.daily, self.weekly, self.monthly, self.yearly]
    }

    fn from_counts([last, hourly, daily, weekly, monthly, yearly]: [u32; 6]) -> Self {
        Self { last, hourly, daily, weekly, monthly, yearly }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut counts = [0_u32; 6];
        for word in text.split([' ', ',']).filter(|word| !word.is_empty()) {
            let (count, unit) = word.split_at(word.find(|c: char| !c.is_ascii_digit()).unwrap_or(word.len()));
            let unit = Self::UNITS.iter().position(|it| *it == unit).filter(|unit| counts[*unit] == 0)?;
            counts[unit] = count.parse::<u32>().ok().filter(|count| (1..=Self::COUNT_MAX).contains(count))?;
        }
        (counts != [0; 6]).then(|| Self::from_counts(counts))
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self { last: 3, hourly: 24, daily: 14, weekly: 8, monthly: 0, yearly: 0 }
    }
}

impl FromStr for Retention {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::parse(text).ok_or_else(|| {
            Invalid::because(format!(
                "use counts from 1 to {}, each unit once: \"3 24h 14d 8w 6m 2y\" keeps the newest 3 backups, and one \
                 for each of 24 hours, 14 days, 8 weeks, 6 months and 2 years",
                Self::COUNT_MAX
            ))
        })
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.counts().into_iter().zip(Self::UNITS).filter(|(count, _)| *count > 0);
        f.write_str(&Vec::from_iter(counts.map(|(count, unit)| format!("{count}{unit}"))).join(" "))
    }
}
