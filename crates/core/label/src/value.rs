//! The values of labels. Booleans, durations and sizes have the grammars of the crate `format`.
//!
//! Labels are stored as users wrote them, so that clients find no difference to their files. Stored labels may have the
//! *basic* spellings of format versions 1 to 3, of which a few are outside of these grammars.

use std::time::Duration;

/// The type of a label's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Boolean,
    Duration,
    Size,
    /// A number of seconds, a boolean or a duration, tried in this order.
    BooleanOrDuration,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Text with a parser of its own, and its description.
    Text(&'static str),
    /// An unprivileged port.
    Port,
    /// Texts separated by commas, and their description.
    List(&'static str),
    /// Text that is masked for those who may not change it, and its description.
    Credential(&'static str),
}

impl Type {
    /// Returns the description for messages and documents.
    pub fn describe(self) -> String {
        match self {
            Self::Boolean => "true or false".into(),
            Self::Duration => "a duration in s, m or h, such as 30s, 1m30s or 24h".into(),
            Self::Size => "a size such as 500kB or 10MB".into(),
            Self::BooleanOrDuration => "true, false, seconds or a duration".into(),
            Self::Choice([word]) => format!("{word}, or remove the label"),
            Self::Choice(words) => words.join(" or "),
            Self::Port => "a port from 1024 to 65535".into(),
            Self::Text(description) | Self::List(description) | Self::Credential(description) => {
                description.into()
            }
        }
    }

    /// Returns `true` if two texts are spellings of one value.
    pub(crate) fn is_same(self, one: &str, other: &str) -> bool {
        match self {
            Self::Boolean => boolean(one) == boolean(other),
            Self::Duration => duration(one) == duration(other),
            Self::Size => size_bytes(one) == size_bytes(other),
            Self::BooleanOrDuration
            | Self::Choice(_)
            | Self::Text(_)
            | Self::Port
            | Self::List(_)
            | Self::Credential(_) => one == other,
        }
    }
}

/// Parses a boolean.
pub fn boolean(text: &str) -> Option<bool> {
    format::boolean::parse(text).ok()
}

/// Parses a boolean that is a whole word, where a letter or a digit means something else.
pub fn boolean_word(text: &str) -> Option<bool> {
    boolean(text).filter(|_| text.len() > 1)
}

/// Parses a duration. Basic spellings that Go refuses remain valid: `00`, and more than 292 years, which saturate.
pub fn duration(text: &str) -> Option<Duration> {
    let nanoseconds = if is_zeros(text) { 0 } else { i64::MAX.unsigned_abs() };
    let basic = || is_basic_duration(text).then_some(Duration::from_nanos(nanoseconds));
    format::duration::parse_unsigned(text).ok().or_else(basic)
}

/// Parses a size. Basic spellings that Docker refuses remain valid: several spaces, and 8 EiB or more, which saturate.
pub fn size_bytes(text: &str) -> Option<u64> {
    let parse = |text: &str| format::size::parse(text).ok().map(i64::unsigned_abs);
    let basic = || parse(&text.replace(char::is_whitespace, "")).unwrap_or(u64::MAX);
    parse(text).or_else(|| is_basic_size(text).then(basic))
}

fn is_zeros(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte == b'0')
}

fn is_basic_duration(text: &str) -> bool {
    let is_part =
        |part: &str| part.strip_suffix(['s', 'm', 'h']).is_some_and(|number| number.parse::<u32>().is_ok());
    let has_parts = || text.replace("ms", "s").split_inclusive(|c: char| !c.is_ascii_digit()).all(is_part);
    is_zeros(text) || !text.is_empty() && has_parts()
}

fn is_basic_size(text: &str) -> bool {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let factor = format::size::parse(&format!("1 {}", unit.trim())).ok().filter(|factor| *factor <= 1 << 30);
    factor.and_then(|factor| number.parse::<u64>().ok()?.checked_mul(factor.unsigned_abs())).is_some()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn basic_spellings_outside_of_the_common_grammar_remain_valid() {
        assert_eq!(duration("00"), Some(Duration::ZERO));
        assert!(duration("4294967295h") > duration("2000000h"));
        assert_eq!(size_bytes("2  \tk"), Some(2048));
        assert_eq!(size_bytes("18446744073709551615"), Some(u64::MAX));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn parts_of_a_basic_duration_add_up(parts: [u16; 4]) {
            let [h, m, s, ms] = parts.map(u64::from);
            let text = format!("{h}h{m}m{s}s{ms}ms");
            prop_assert_eq!(duration(&text), Some(Duration::from_millis(((h * 60 + m) * 60 + s) * 1000 + ms)));
            prop_assert!(is_basic_duration(&text));
        }

        #[test]
        fn labels_have_the_grammar_of_flags(text in "[-+]?([1-9.]{0,2}[hmsgbé]{0,3}){0,2}") {
            prop_assert_eq!(duration(&text), format::duration::parse_unsigned(&text).ok());
            prop_assert_eq!(size_bytes(&text), format::size::parse(&text).ok().map(i64::unsigned_abs));
        }
    }
}
