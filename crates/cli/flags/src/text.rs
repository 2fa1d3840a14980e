//! Parsers for short values, which several flags share.

use engine_json::Labels;

use crate::{InvalidFlag, Result, refuse};

/// Parses a boolean.
pub fn parse_bool(text: &str) -> Result<bool> {
    format::boolean::parse(text).map_err(|error| InvalidFlag::new(error.to_string()))
}

/// Parses `KEY=VALUE` or `KEY`.
pub fn pair(text: &str) -> (String, String) {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    (key.to_owned(), value.to_owned())
}

/// Parses a list of `KEY=VALUE` or `KEY`; later ones take precedence.
pub fn pairs(texts: &[String]) -> Labels {
    texts.iter().map(|text| pair(text)).collect()
}

/// Splits at commas outside of double quotes, as Docker does for `key=value,key=value`.
pub fn split_commas(text: &str) -> Result<Vec<String>> {
    let mut fields = vec![String::new()];
    let mut is_quoted = false;
    for c in text.chars() {
        match c {
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(String::new()),
            c => fields.last_mut().expect("there is always a field being read").push(c),
        }
    }
    if is_quoted { refuse(format!("unterminated quote in {text:?}")) } else { Ok(fields) }
}

/// Returns a capability in the format of the API: `net_admin` becomes `CAP_NET_ADMIN`.
pub fn capability(text: &str) -> String {
    let upper = text.trim().to_ascii_uppercase();
    if upper == "ALL" || upper == "RESET" || upper.starts_with("CAP_") {
        upper
    } else {
        format!("CAP_{upper}")
    }
}

/// Parses an integer as Go does.
pub fn number(text: &str) -> Result<i64> {
    text.parse().map_err(|_| InvalidFlag::new(format!("strconv.ParseInt: parsing {text:?}: invalid syntax")))
}

/// Parses a number of CPUs, in billionths. The daemon rejects a negative number, and reports the minimum.
pub fn cpus(text: &str) -> Result<i64> {
    if let Some(number) = text.strip_prefix('-').filter(|number| !number.starts_with('-')) {
        return cpus(number).map(|cpus| -cpus);
    }
    let invalid_number = || InvalidFlag::new(format!("failed to parse {text} as a rational number"));
    let (integer, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if (integer.is_empty() && fraction.is_empty()) || !digits(integer) || !digits(fraction) {
        return Err(invalid_number());
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > 9 {
        return refuse("value is too precise");
    }
    let integer: i64 = if integer.is_empty() { 0 } else { integer.parse().map_err(|_| invalid_number())? };
    let fraction: i64 = format!("{fraction:0<9}").parse().map_err(|_| invalid_number())?;
    integer
        .checked_mul(1_000_000_000)
        .and_then(|whole| whole.checked_add(fraction))
        .ok_or_else(invalid_number)
}

/// Parses `KEY=VALUE` or `KEY`. The key must not be empty.
pub fn variable(text: &str) -> Result<String> {
    if text.is_empty() || text.starts_with('=') {
        return refuse(format!("invalid environment variable: {text}"));
    }
    Ok(text.to_owned())
}

/// Parses the IP address of a DNS server.
pub fn address(text: &str) -> Result<String> {
    match text.trim().parse::<std::net::IpAddr>() {
        Ok(address) => Ok(address.to_string()),
        Err(_) => refuse(format!("IP address is not correctly formatted: {text}")),
    }
}

/// Parses a DNS search domain; a single dot stands for none.
pub fn domain(text: &str) -> Result<String> {
    let trimmed = text.trim();
    if trimmed == "." {
        return Ok(trimmed.to_owned());
    }
    let is_label = |label: &str| {
        let inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        !label.is_empty() && label.len() <= 63 && label.bytes().all(inner)
    };
    let name = trimmed.strip_suffix('.').unwrap_or(trimmed);
    if name.len() < 255 && name.split('.').all(is_label) {
        Ok(trimmed.to_owned())
    } else {
        refuse(format!("{text} is not a valid domain"))
    }
}

/// Parses `HOST:ADDRESS` or `HOST=ADDRESS` into `HOST:ADDRESS`; the address may be `host-gateway`.
pub fn host(text: &str) -> Result<String> {
    let invalid_host = || InvalidFlag::new(format!("bad format for add-host: {text:?}"));
    let at = text.find('=').or_else(|| text.find(':')).ok_or_else(invalid_host)?;
    let (name, address) = (text[..at].trim(), text[at + 1..].trim());
    if name.is_empty() || address.is_empty() {
        return Err(invalid_host());
    }
    let without_brackets =
        address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    if without_brackets != "host-gateway" && without_brackets.parse::<std::net::IpAddr>().is_err() {
        return refuse(format!("invalid IP address in add-host: {address:?}"));
    }
    Ok(format!("{name}:{without_brackets}"))
}

/// Parses a size, or -1 for unlimited.
pub(crate) fn swap(text: &str) -> Result<i64> {
    match text {
        "-1" => Ok(-1),
        text => format::size::parse(text).map_err(|error| crate::InvalidFlag::new(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_split_at_commas_outside_quotes() {
        assert_eq!(split_commas("a=1,\"b=2,3\",c").unwrap(), ["a=1", "b=2,3", "c"]);
        assert!(split_commas("\"a").is_err());
    }

    #[test]
    fn capabilities_are_normalized_to_api_names() {
        assert_eq!(capability("net_admin"), "CAP_NET_ADMIN");
        assert_eq!(capability(" all "), "ALL");
    }

    #[test]
    fn booleans_are_read_as_in_compose_files() {
        for (text, is_yes) in [("1", true), ("T", true), ("yes", true), ("False", false), ("0", false)] {
            assert_eq!(parse_bool(text), Ok(is_yes));
        }
        assert!(parse_bool("maybe").is_err());
    }
}
