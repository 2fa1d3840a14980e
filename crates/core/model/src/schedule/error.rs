//! The errors in schedules.

use crate::schedule::expression::LENGTH_MAX;

/// An error in an expression, or in the name of a time zone.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("invalid {name} field {text:?}: use {values}, or *, a list (1,3), a range (1-5) or a step (*/2)")]
    Field { name: &'static str, text: String, values: &'static str },
    #[error("invalid {name} field {text:?}: ranges ascend, so split it, as in 22-23,0-2 or FRI-SAT,SUN-MON")]
    DescendingRange { name: &'static str, text: String },
    #[error("a space separates fields: write lists without spaces, such as 2,14")]
    SpaceInList,
    #[error(
        "use 5 fields (minute, hour, day of month, month, day of week), or 6 with the second first, not {0}"
    )]
    FieldCount(usize),
    #[error("use @hourly, @daily, @weekly, @monthly, @yearly, @every with a duration, or 5 fields")]
    Descriptor,
    #[error("use @every with whole seconds from 1s to 8784h, such as @every 1h30m, or @every 24h for a day")]
    Interval,
    #[error("it is never due: no date matches the day of month field and the month field")]
    NeverDue,
    #[error("the time zone is a setting of its own: remove it from the expression")]
    ZonePrefix,
    #[error("use at most {LENGTH_MAX} bytes")]
    TooLong,
    #[error("unknown time zone: use a name of the IANA database, such as Europe/Berlin or UTC")]
    Zone,
}
