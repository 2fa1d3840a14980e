//! Sizes, as the docker CLI parses and prints them.
//!
//! No library is used, because Docker reads `64m`, `64MB` and `64MiB` alike, which `bytesize` tells apart, and prints a
//! number of significant digits instead of decimals.

/// An error in parsing a size.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid size: '{0}'")]
pub struct Error(String);

/// Parses a size such as `64m` or `1.5GiB`, in units of 1024.
pub fn parse(text: &str) -> Result<i64, Error> {
    let refuse = || Error(text.to_owned());
    let unit_start = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_start);
    let number: f64 = number.parse().map_err(|_| refuse())?;
    let shift = match unit.strip_prefix(' ').unwrap_or(unit).to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        "p" | "pb" | "pib" => 50,
        _ => return Err(refuse()),
    };
    let bytes = number * (1_i64 << shift) as f64;
    if bytes < i64::MAX as f64 { Ok(bytes as i64) } else { Err(refuse()) }
}

/// Formats a size in units of 1000 with three significant digits: `188MB`.
pub fn decimal(bytes: i64) -> String {
    decimal_with_digits(bytes, 3)
}

/// Formats a size in units of 1000 with `digits` significant digits.
pub fn decimal_with_digits(bytes: i64, digits: usize) -> String {
    scaled(bytes, 1000.0, digits, &["B", "kB", "MB", "GB", "TB", "PB", "EB"])
}

/// Formats a size in units of 1024 with four significant digits: `7.721GiB`.
pub fn binary(bytes: i64) -> String {
    scaled(bytes, 1024.0, 4, &["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"])
}

fn scaled(bytes: i64, base: f64, digits: usize, units: &[&str]) -> String {
    let mut size = bytes as f64;
    let mut unit = 0;
    while size >= base && unit + 1 < units.len() {
        size /= base;
        unit += 1;
    }
    format!("{}{}", significant(size, digits), units[unit])
}

/// Formats a number with `digits` significant digits and no trailing zeros, as Go's `%.4g` does below 10000.
fn significant(number: f64, digits: usize) -> String {
    let integer_digits = if number < 1.0 { 1 } else { number.log10() as usize + 1 };
    let text = format!("{number:.0$}", digits.saturating_sub(integer_digits));
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_formatting_matches_docker() {
        for (bytes, expected) in [
            (0, "0B"),
            (5, "5B"),
            (1234, "1.23kB"),
            (187_654_321, "188MB"),
            (56_789_000, "56.8MB"),
            (1_000, "1kB"),
        ] {
            assert_eq!(decimal(bytes), expected);
        }
        for (bytes, expected) in [(8_290_000_000, "7.721GiB"), (64 << 20, "64MiB"), (1023, "1023B")] {
            assert_eq!(binary(bytes), expected);
        }
        for (text, bytes) in
            [("64m", 64 << 20), ("1.5g", 3 << 29), ("10", 10), ("1KiB", 1024), ("2 MB", 2 << 20)]
        {
            assert_eq!(parse(text).unwrap(), bytes);
        }
        for bad in ["", "x", "m", "5x", "5bb", "50%", "-1", "1e9"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
