//! The choice among the backups in a target; pure.

use std::collections::BTreeSet;

use engine_json::Time;

use crate::Manifest;

const DAY_NANOSECONDS: i64 = 24 * 60 * 60 * 1_000_000_000;

/// The backup that a user asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupSelector {
    Newest,
    /// The newest backup that is not later.
    Time(Time),
    /// The prefix of the id of a backup or a run.
    Id(String),
    /// The backup of a run. For what that has not saved, the newest one before its `end`.
    Run {
        id: String,
        end: Time,
    },
}

impl BackupSelector {
    /// Parses an age such as `2h`, a date or a time, or the prefix of an id. An empty text means the newest backup.
    pub fn parse(text: &str, now: Time) -> Option<Self> {
        let text = text.trim();
        if text.is_empty() {
            return Some(Self::Newest);
        }
        let before = |age: i64| Time::from_nanoseconds(now.nanoseconds().saturating_sub(age));
        if let Some(days) = ["today", "yesterday"].iter().position(|word| text.eq_ignore_ascii_case(word)) {
            let day = before(days as i64 * DAY_NANOSECONDS).to_fixed_width();
            return end_of_period(day.split('T').next()?).map(Self::Time);
        }
        if text.starts_with(char::is_alphabetic) {
            return text.bytes().all(|byte| byte.is_ascii_hexdigit()).then(|| Self::Id(text.to_owned()));
        }
        let age = format::duration::parse_with_days(&abbreviate_age(text)).ok().filter(|age| *age >= 0);
        age.map(before).or_else(|| end_of_period(text)).map(Self::Time)
    }

    /// Replaces an id by the run that it belongs to. Returns `None` unless there is exactly one.
    pub fn with_whole_run(self, manifests: &[Manifest]) -> Option<Self> {
        let Self::Id(prefix) = &self else { return Some(self) };
        let named = manifests.iter().filter(|it| it.id.starts_with(prefix) || it.run.starts_with(prefix));
        let id = only(BTreeSet::from_iter(named.map(|it| &it.run)))?.clone();
        let end = manifests.iter().filter(|it| it.run == id).map(|it| it.instant).max()?;
        Some(Self::Run { id, end })
    }
}

/// Turns an age such as `2 hours ago`, which the lists print, into `2h`.
fn abbreviate_age(text: &str) -> String {
    let words = text.split_whitespace().filter(|word| *word != "ago");
    let abbreviations = words.map(|word| match word.trim_end_matches('s') {
        "second" | "sec" => "s",
        "minute" | "min" => "m",
        "hour" => "h",
        "day" => "d",
        "week" => "w",
        _ => word,
    });
    abbreviations.collect()
}

/// Returns the last instant of a day, a minute or a second, such as `2027-01-02 16:10`. Without an offset, it is in UTC.
fn end_of_period(text: &str) -> Option<Time> {
    let text = text.to_uppercase();
    let text = text.trim_end_matches("UTC").trim_end();
    let (date, rest) = text.split_once([' ', 'T']).unwrap_or((text, ""));
    let (clock, offset) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let clock = clock.trim();
    let completion = match clock.split(':').count() {
        1 if clock.is_empty() => "23:59:59.999999999",
        2 => ":59.999999999",
        3 if clock.contains('.') => "",
        3 => ".999999999",
        _ => return None,
    };
    let hour_padding = if clock.find(':') == Some(1) { "0" } else { "" };
    let offset = match offset.len() {
        0 => "Z".to_owned(),
        3 => format!("{offset}:00"),
        5 => format!("{}:{}", offset.get(..3)?, offset.get(3..)?),
        _ => offset.to_owned(),
    };
    format!("{}T{hour_padding}{clock}{completion}{offset}", date.replace('/', "-")).parse().ok()
}

/// Returns the backup that is meant. A prefix of several ids means none. Only an id selects a foreign backup.
pub fn choose<'a>(
    manifests: impl IntoIterator<Item = &'a Manifest>,
    at: &BackupSelector,
) -> Option<&'a Manifest> {
    let manifests = manifests.into_iter();
    match at {
        BackupSelector::Newest => manifests.filter(|it| !it.is_foreign).max_by_key(|it| it.instant),
        BackupSelector::Time(time) => {
            manifests.filter(|it| !it.is_foreign && it.instant <= *time).max_by_key(|it| it.instant)
        }
        BackupSelector::Run { id, end } => {
            let candidates = manifests.filter(|it| it.run == *id || (!it.is_foreign && it.instant <= *end));
            candidates.max_by_key(|it| (it.run == *id, it.instant))
        }
        BackupSelector::Id(prefix) => {
            let (by_id, others): (Vec<_>, Vec<_>) = manifests.partition(|it| it.id.starts_with(prefix));
            if by_id.is_empty() {
                only(others.into_iter().filter(|it| it.run.starts_with(prefix)))
            } else {
                only(by_id)
            }
        }
    }
}

/// Returns the backup of the cluster state that is meant. A run without one takes the next, which knows its volumes.
pub fn choose_state<'a>(manifests: &'a [Manifest], at: &BackupSelector) -> Option<&'a Manifest> {
    let states = || manifests.iter().filter(|it| it.state().is_some());
    let run = at.clone().with_whole_run(manifests)?;
    let BackupSelector::Run { id, end } = &run else { return choose(states(), at) };
    let cluster = &manifests.iter().find(|it| it.run == *id)?.cluster;
    let own = || states().filter(|it| it.cluster == *cluster);
    choose(own(), at)
        .or_else(|| own().filter(|it| it.run == *id).max_by_key(|it| it.instant))
        .or_else(|| own().filter(|it| it.instant > *end).min_by_key(|it| it.instant))
        .or_else(|| own().max_by_key(|it| it.instant))
}

fn only<T>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut items = items.into_iter();
    let first = items.next()?;
    items.next().is_none().then_some(first)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::samples::{manifest, time};

    fn parse(text: &str) -> Option<BackupSelector> {
        BackupSelector::parse(text, time("03-03T12"))
    }

    #[test]
    fn backup_is_chosen_by_age_time_or_id() {
        let manifests = ["a1@c1 03-01T00 r/1", "a2@c2 03-03T00 r/2", "b3@c3 03-03T11 r/3"].map(manifest);

        for (text, expected) in [
            ("", Some("b3")),
            ("2h", Some("a2")),
            ("2 hours ago", Some("a2")),
            ("1 min", Some("b3")),
            ("today", Some("b3")),
            ("Yesterday", Some("a1")),
            ("1d", Some("a1")),
            ("9d", None),
            ("2026-03-03T00:00:00Z", Some("a2")),
            ("b", Some("b3")),
            ("a", None),
            ("c2", Some("a2")),
            ("c", None),
        ] {
            assert_eq!(
                choose(&manifests, &parse(text).unwrap()).map(|it| it.id.as_str()),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn date_or_time_includes_its_whole_period() {
        for (text, expected) in [
            ("2026-03-01", "23:59:59.999999999"),
            ("2026/03/01 UTC", "23:59:59.999999999"),
            ("2026-03-01 16:10", "16:10:59.999999999"),
            (" 2026-03-01t6:10z ", "06:10:59.999999999"),
            ("2026-03-01T16:10:05Z", "16:10:05.999999999"),
            ("2026-03-01T16:10:05.4Z", "16:10:05.4"),
            ("2026-03-01 16:10:05 +0100", "15:10:05.999999999"),
            ("2026-03-01 16:10-02", "18:10:59.999999999"),
            ("2026-03-01 16:10 +05:30", "10:40:59.999999999"),
        ] {
            let expected = format!("2026-03-01T{expected}Z").parse().unwrap();

            assert_eq!(parse(text), Some(BackupSelector::Time(expected)), "{text}");
        }
        for text in
            ["tomorrow", "-2h", "12", "01/02/2026", "2026-02-30", "2026-03-01 16", "2026-03-01 4:10 PM"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_parsed_or_refused(rest in "[0-9: TZ+.é-]{0,16}") {
            if let Some(BackupSelector::Time(end)) = parse(&format!("2026-03-02 {rest}")) {
                prop_assert!(time("02-28T00") < end && end < time("03-05T00"));
            }
        }
    }

    const RUNS: [&str; 9] = [
        "a1@e1 03-01T00 db/1",
        "b1@e1 03-01T01 files/1",
        "c1@e1 03-01T02 state",
        "a2@e2 03-02T00 db/2",
        "a3@e3 03-02T01 db/3",
        "b2@e2 03-02T02 files/2",
        "c0@e2 03-02T03 state",
        "c2@e2 03-02T04 state",
        "a4@e4 03-03T00 db/4",
    ];

    #[test]
    fn id_selects_all_backups_of_its_run() {
        let manifests = RUNS.map(manifest);

        for (id, expected) in
            [("a1", "a1 b1"), ("e2", "a2 b2"), ("a2", "a2 b2"), ("c2", "a2 b2"), ("a4", "a4 b2")]
        {
            let at = parse(id).unwrap().with_whole_run(&manifests).unwrap();

            let chosen = ["db", "files"].map(|name| {
                let own = manifests.iter().filter(|it| it.volumes().iter().any(|it| it.repository == name));
                choose(own, &at).unwrap().id.as_str()
            });

            assert_eq!(chosen.join(" "), expected, "{id}");
        }
        for id in ["a", "f"] {
            assert_eq!(parse(id).unwrap().with_whole_run(&manifests), None, "{id}");
        }
    }

    #[test]
    fn id_selects_the_state_of_its_run_or_the_next() {
        let manifests = RUNS.map(manifest);

        for (id, expected) in
            [("a1", "c1"), ("e2", "c2"), ("c0", "c0"), ("a3", "c0"), ("a4", "c2"), ("", "c2")]
        {
            assert_eq!(choose_state(&manifests, &parse(id).unwrap()).unwrap().id, expected, "{id}");
        }
    }
}
