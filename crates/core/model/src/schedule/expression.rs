//! Cron expressions.

use std::str::FromStr;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule};

use crate::schedule::{Error, Zone};

pub(crate) const LENGTH_MAX: usize = 256;
const INTERVAL_MAX_SECONDS: i64 = 366 * 24 * 3600;
/// 4950-01-01. The parser searches until the year 5000, and 50 years contain every date on every day of the week.
const LAST_DECADES: i64 = 94_039_747_200;
/// The names of the fields, with their values.
const FIELDS: [(&str, &str); 6] = [
    ("second", "0 to 59"),
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of month", "1 to 31"),
    ("month", "1 to 12, JAN to DEC"),
    ("day of week", "0 to 7, SUN to SAT"),
];
/// The number of distinct values of each field.
const FIELD_SIZES: [u32; FIELDS.len()] = [60, 60, 24, 31, 12, 7];

/// Five fields, six with the second first, a descriptor such as `@daily`, or `@every` with a duration.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{text}")]
pub struct Expression {
    /// With single spaces between the fields.
    text: String,
    kind: Kind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    Calendar(Box<Cron>),
    /// Multiples since 1970, so that no deployment postpones a run.
    Interval {
        seconds: i64,
    },
    /// Due whenever one of these is, and never if there is none.
    List(Vec<Expression>),
}

impl Expression {
    /// The schedule of a job that runs only on request.
    pub(crate) const MANUAL: &str = "@manual";

    /// Parses the schedule of a job: expressions separated by semicolons, or [`Self::MANUAL`].
    pub(crate) fn parse_list(text: &str) -> Result<Self, Error> {
        if text == Self::MANUAL {
            return Ok(Self { text: text.to_owned(), kind: Kind::List(Vec::new()) });
        }
        if !text.contains(';') || text.len() > LENGTH_MAX {
            return text.parse();
        }
        let parts = text.split(';').map(str::parse).collect::<Result<Vec<Self>, _>>()?;
        let texts: Vec<&str> = parts.iter().map(|part| part.text.as_str()).collect();
        Ok(Self { text: texts.join("; "), kind: Kind::List(parts) })
    }

    /// Returns the single expressions that it consists of.
    pub fn parts(&self) -> &[Self] {
        match &self.kind {
            Kind::List(parts) => parts,
            Kind::Calendar(_) | Kind::Interval { .. } => std::slice::from_ref(self),
        }
    }

    /// Returns `true` for `@every`, on which a time zone has no effect.
    pub fn is_interval(&self) -> bool {
        matches!(self.kind, Kind::Interval { .. })
    }

    /// Returns `true` if a step exceeds its field, as `*/90` does for minutes.
    pub fn has_oversized_step(&self) -> bool {
        let step = |part: &str| part.split_once('/')?.1.parse::<u32>().ok();
        let mut fields = self.text.rsplit(' ').zip(FIELD_SIZES.into_iter().rev());
        fields.any(|(field, size)| field.split(',').filter_map(step).any(|step| step > size))
    }

    /// Returns `true` if a step without an end reaches the day of week 7, as `1/2` does. swarm-cronjob ends at 6.
    pub fn has_step_to_sunday(&self) -> bool {
        let reaches_sunday = |part: &str| {
            let (start, step) = part.split_once('/')?;
            let mut days = (1_u32..).zip(["MON", "TUE", "WED", "THU", "FRI", "SAT"]);
            let (day, _) = days
                .find(|(day, name)| start.parse::<u32>() == Ok(*day) || start.eq_ignore_ascii_case(name))?;
            Some((7 - day).is_multiple_of(step.parse::<u32>().ok()?))
        };
        self.text
            .rsplit(' ')
            .next()
            .unwrap_or_default()
            .split(',')
            .any(|part| reaches_sunday(part) == Some(true))
    }

    /// Returns `true` if both day fields are restricted, one of them by `*/N`. Vixie cron then requires both to match.
    pub fn has_ambiguous_days(&self) -> bool {
        let text = with_plain_wildcards(&self.text);
        let fields: Vec<&str> = text.split(' ').collect();
        let [.., of_month, _, of_week] = fields[..] else { return false };
        let days = [of_month, of_week];
        !days.contains(&"*") && days.iter().any(|field| field.starts_with("*/"))
    }

    pub(crate) fn next_after(&self, time: i64, zone: &Zone) -> Option<i64> {
        match &self.kind {
            Kind::Interval { seconds } => time.checked_add(seconds - time.rem_euclid(*seconds)),
            Kind::List(parts) => parts.iter().filter_map(|part| part.next_after(time, zone)).min(),
            Kind::Calendar(cron) => {
                let start =
                    jiff::ZonedDateTime::new(jiff::Timestamp::from_second(time).ok()?, zone.0.clone());
                let next = cron.find_next_occurrence(&start, false).ok()?;
                Some(next.timestamp().as_second()).filter(|next| *next > time)
            }
        }
    }
}

impl FromStr for Expression {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text.len() > LENGTH_MAX {
            return Err(Error::TooLong);
        }
        let fields: Vec<&str> = text.split_whitespace().collect();
        let text = fields.join(" ");
        let kind = match fields[..] {
            ["@every", duration] => parse_interval(duration).ok_or(Error::Interval)?,
            [first, ..] if first.starts_with('@') => parse_calendar(&text).ok_or(Error::Descriptor)?,
            [first, ..] if first.contains("TZ=") => return Err(Error::ZonePrefix),
            _ if text.trim_start_matches(',').contains(", ") || text.contains(" ,") => {
                return Err(Error::SpaceInList);
            }
            _ if !(5..=6).contains(&fields.len()) => return Err(Error::FieldCount(fields.len())),
            _ => parse_calendar(&text).ok_or_else(|| field_error(&fields))?,
        };
        let expression = Self { text, kind };
        expression.next_after(LAST_DECADES, &Zone::default()).ok_or(Error::NeverDue)?;
        Ok(expression)
    }
}

fn parse_interval(text: &str) -> Option<Kind> {
    let duration =
        format::duration::parse_unsigned(text).ok().filter(|duration| duration.subsec_nanos() == 0)?;
    let seconds = i64::try_from(duration.as_secs()).ok()?;
    (1..=INTERVAL_MAX_SECONDS).contains(&seconds).then_some(Kind::Interval { seconds })
}

fn parse_calendar(text: &str) -> Option<Kind> {
    // Sloppy ranges are steps such as `0/30`, which swarm-cronjob accepts.
    let parser = CronParser::builder().sloppy_ranges(true).fixed_time_rule(FixedTimeRule::NoWildcard).build();
    // A field without values, such as `,`, would be searched second by second.
    if text.split([' ', ',']).any(str::is_empty) {
        return None;
    }
    let cron = parser.parse(text).and_then(|_| parser.parse(&with_plain_wildcards(text))).ok()?;
    Some(Kind::Calendar(Box::new(cron)))
}

/// Rewrites fields such as `*/1` to `*`. The parser would take them for a list of days, which adds to the other day field.
fn with_plain_wildcards(text: &str) -> String {
    let is_wildcard = |field: &str| field.split(',').any(|part| matches!(part, "*" | "?" | "*/1" | "?/1"));
    let fields: Vec<&str> =
        text.split(' ').map(|field| if is_wildcard(field) { "*" } else { field }).collect();
    fields.join(" ")
}

/// Finds the invalid one of five or six fields by parsing each alone, since the errors of the parser name none.
fn field_error(fields: &[&str]) -> Error {
    let invalid =
        (FIELDS.len() - fields.len()..).zip(fields).find(|(index, text)| !is_valid_field(*index, text));
    invalid.map_or(Error::NeverDue, |(index, text)| {
        let (name, values) = FIELDS[index];
        let text = (*text).to_owned();
        if text.split([',', '/']).any(|part| is_descending_range(index, part)) {
            Error::DescendingRange { name, text }
        } else {
            Error::Field { name, text, values }
        }
    })
}

fn is_valid_field(index: usize, text: &str) -> bool {
    let mut alone = ["*"; FIELDS.len()];
    alone[index] = text;
    parse_calendar(&alone.join(" ")).is_some()
}

fn is_descending_range(index: usize, text: &str) -> bool {
    let Some((first, last)) = text.split_once('-') else { return false };
    !is_valid_field(index, text) && is_valid_field(index, &format!("{last}-{first}"))
}
