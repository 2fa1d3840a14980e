//! Cron expressions, time zones, and the times at which they are due.
//!
//! A [`Schedule`] is an [`Expression`] in a [`Zone`]. Times are seconds since 1970.
//!
//! It reads neither a clock nor the time zones of the host: the database is built in, so that all managers agree.

mod error;
mod expression;

use std::fmt;
use std::str::FromStr;

use jiff::tz::{TimeZone, TimeZoneDatabase};

pub use crate::schedule::error::Error;
pub use crate::schedule::expression::Expression;

/// A zone of the IANA time zone database; UTC by default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone(TimeZone);

impl Default for Zone {
    fn default() -> Self {
        Self(TimeZone::UTC)
    }
}

impl FromStr for Zone {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        let zone = TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown());
        zone.map(Self).ok_or(Error::Zone)
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.iana_name().unwrap_or("UTC"))
    }
}

/// An expression in a time zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    expression: Expression,
    zone: Zone,
}

impl Schedule {
    pub fn new(expression: Expression, zone: Zone) -> Self {
        Self { expression, zone }
    }

    pub fn expression(&self) -> &Expression {
        &self.expression
    }

    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Returns the due times after `time`, in ascending order.
    ///
    /// When the clocks change, a time of day without `*` and `/` is due once: at its first occurrence, or at the end
    /// of the gap. Other expressions are due whenever the local time matches.
    pub fn after(&self, mut time: i64) -> impl Iterator<Item = i64> {
        std::iter::from_fn(move || {
            time = self.expression.next_after(time, &self.zone)?;
            Some(time)
        })
    }

    /// Describes the next three due times after `time`, as local times with their offsets.
    pub fn preview(&self, time: i64) -> String {
        let local = |due: i64| {
            let due = jiff::ZonedDateTime::new(jiff::Timestamp::from_second(due).ok()?, self.zone.0.clone());
            Some(due.strftime("%a %Y-%m-%d %H:%M:%S%:z").to_string())
        };
        let times: Vec<String> = self.after(time).take(3).filter_map(local).collect();
        format!("\"{}\" in {} is next due {}", self.expression, self.zone, times.join(", "))
    }
}

#[cfg(test)]
mod tests;
