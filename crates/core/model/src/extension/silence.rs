//! Silences of problems, as the labels of the cluster and of services store them.

use crate::Invalid;

const SILENCES_MAX: usize = 100;
const ID_BYTES_MAX: usize = 500;
const COMMENT_BYTES_MAX: usize = 200;
const PATTERNS_MAX: usize = 32;
const CRITICAL_SUFFIX: &str = ":critical";

/// The decision that a problem does not count for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Silence {
    /// The id of the problem.
    pub id: String,
    /// The end, in milliseconds since 1970-01-01 UTC.
    pub until: i64,
    pub comment: String,
    /// Unless set, it covers the problem only as a warning.
    pub covers_critical: bool,
}

impl Silence {
    /// Returns a word of a label without the suffix that makes it cover critical problems, and whether it has that.
    pub fn split_severity(word: &str) -> (&str, bool) {
        word.strip_suffix(CRITICAL_SUFFIX).map_or((word, false), |rest| (rest, true))
    }

    /// Returns the text of the label.
    pub fn join(silences: &[Self]) -> Result<String, Invalid> {
        if silences.len() > SILENCES_MAX {
            return Err(Invalid::because(format!(
                "a cluster has at most {SILENCES_MAX} silences: remove one"
            )));
        }
        let entries: Option<Vec<String>> = silences.iter().map(Self::entry).collect();
        entries.map(|entries| entries.join(",")).ok_or_else(|| {
            Invalid::because(format!(
                "invalid silence: use one line of at most {COMMENT_BYTES_MAX} bytes as its comment, and an id of at most \
                 {ID_BYTES_MAX} bytes"
            ))
        })
    }

    fn entry(&self) -> Option<String> {
        let encode = |text: &str, bytes_max: usize| {
            let is_valid = text.len() <= bytes_max && !text.contains(char::is_control);
            is_valid.then(|| text.replace('%', "%25").replace(',', "%2C"))
        };
        let until = jiff::Timestamp::from_millisecond(self.until).ok()?;
        let id = encode(&self.id, ID_BYTES_MAX)?.replace(' ', "%20");
        let suffix = if self.covers_critical { CRITICAL_SUFFIX } else { "" };
        Some(
            format!("{until}{suffix} {id} {}", encode(&self.comment, COMMENT_BYTES_MAX)?)
                .trim_end()
                .to_owned(),
        )
    }
}

pub(super) fn parse(text: &str) -> Option<Vec<Silence>> {
    let decode = |text: &str| text.replace("%20", " ").replace("%2C", ",").replace("%25", "%");
    let parse_entry = |entry: &str| {
        let mut words = entry.trim().splitn(3, ' ');
        let (end, covers_critical) = Silence::split_severity(words.next()?);
        let until = end.parse::<jiff::Timestamp>().ok()?.as_millisecond();
        Some(Silence {
            until,
            covers_critical,
            id: decode(words.next()?),
            comment: decode(words.next().unwrap_or_default()),
        })
    };
    let silences: Vec<Silence> = text.split(',').map(parse_entry).collect::<Option<_>>()?;
    Silence::join(&silences).is_ok().then_some(silences)
}

/// Parses the label of a service. A kind may be one of a later release.
pub(super) fn parse_patterns(text: &str) -> Option<Vec<String>> {
    let patterns: Vec<String> = text.split_terminator(',').map(|it| it.trim().to_owned()).collect();
    let is_valid = |pattern: &String| {
        let kind = Silence::split_severity(pattern).0.split('/').next().unwrap_or_default();
        !kind.is_empty() && kind.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
    };
    (patterns.len() <= PATTERNS_MAX && patterns.iter().all(is_valid)).then_some(patterns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silences_round_trip_within_their_limits() {
        let silence = |comment: &str| Silence {
            id: "a/b c,%20".into(),
            until: 1500,
            covers_critical: comment.is_empty(),
            comment: comment.into(),
        };
        let valid = vec![silence(""), silence("100%, or %2C")];

        assert_eq!(parse(&Silence::join(&valid).unwrap()), Some(valid));
        for invalid in [vec![silence(""); 101], vec![silence("a\nb")], vec![silence(&"x".repeat(201))]] {
            assert!(Silence::join(&invalid).is_err());
        }
        assert_eq!(parse_patterns(&"a,".repeat(33)), None);
    }
}
