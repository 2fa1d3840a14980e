//! Durations in the values of labels.

use std::time::Duration;

/// The syntax, for error messages.
pub(crate) const SYNTAX: &str = "whole numbers of ms, s, m or h, such as 30s or 1m30s";

/// Parses a duration such as `0`, `500ms` or `1h30m`.
pub(crate) fn parse(mut text: &str) -> Option<Duration> {
    if !text.is_empty() && text.bytes().all(|byte| byte == b'0') {
        return Some(Duration::ZERO);
    }
    let mut total = Duration::ZERO;
    loop {
        let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
        let (unit, rest) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
        let unit = match unit {
            "ms" => Duration::from_millis(1),
            "s" => Duration::from_secs(1),
            "m" => Duration::from_secs(60),
            "h" => Duration::from_secs(60 * 60),
            _ => return None,
        };
        total = total.checked_add(unit * number.parse::<u32>().ok()?)?;
        if rest.is_empty() {
            return Some(total);
        }
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn parts_add_up(parts: [u32; 4]) {
            let [h, m, s, ms] = parts.map(u64::from);
            let expected = Duration::from_millis(((h * 60 + m) * 60 + s) * 1000 + ms);
            prop_assert_eq!(parse(&format!("{h}h{m}m{s}s{ms}ms")), Some(expected));
        }

        #[test]
        fn other_characters_are_refused(text in "[0-9hms]{0,6}[-. é][0-9hms]{0,6}") {
            prop_assert_eq!(parse(&text), None);
        }
    }
}
