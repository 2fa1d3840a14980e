//! The normalization of percent-encoding (RFC 3986, 6.2.2), after which patterns treat equivalent paths alike. Pure.

use std::borrow::Cow;

use percent_encoding::{percent_decode, percent_encode_byte};

use crate::path;

/// The reserved characters, and `%`.
const DELIMITERS: &[u8] = b":/?#[]@!$&'()*+,;=%";

/// Returns a target in whose path unreserved characters are decoded, and hexadecimal digits are in upper case.
pub(crate) fn normalize(target: &[u8]) -> Cow<'_, [u8]> {
    let (path, query) = target.split_at(path::without_query(target).len());
    match recode(path, |byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)) {
        Cow::Borrowed(_) => target.into(),
        Cow::Owned(path) => [&path, query].concat().into(),
    }
}

/// Returns the path by which Traefik chooses a router: only delimiters are encoded, and slashes are not repeated.
pub(crate) fn routing_path(target: &[u8]) -> Cow<'_, [u8]> {
    path::merge_slashes(recode(path::without_query(target), |byte| !DELIMITERS.contains(&byte)))
}

/// Splits a text that begins with an encoded byte into that byte and the rest.
pub(crate) fn split_encoded(text: &[u8]) -> Option<(u8, &[u8])> {
    let (triple @ [b'%', high, low], rest) = text.split_first_chunk()? else { return None };
    let byte = percent_decode(triple).next()?;
    (high.is_ascii_hexdigit() && low.is_ascii_hexdigit()).then_some((byte, rest))
}

fn recode(mut path: &[u8], is_decoded: fn(u8) -> bool) -> Cow<'_, [u8]> {
    if !path.contains(&b'%') {
        return path.into();
    }
    let mut result = Vec::with_capacity(path.len());
    while let [first, rest @ ..] = path {
        // A stray `%` is encoded, or `%%36%31` would become `%61`.
        let (byte, rest) = split_encoded(path).unwrap_or((*first, rest));
        if *first == b'%' && !is_decoded(byte) {
            result.extend(percent_encode_byte(byte).bytes());
        } else {
            result.push(byte);
        }
        path = rest;
    }
    result.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_spellings_become_equal() {
        for (target, normalized, routing) in [
            ("/a?%61", "/a?%61", "/a"),
            ("//%61%7e%2f%40?%61", "//a~%2F%40?%61", "/a~%2F%40"),
            ("/%c3%a4%20%2561", "/%C3%A4%20%2561", "/ä %2561"),
            ("/%%36%31%", "/%2561%25", "/%2561%25"),
        ] {
            assert_eq!(normalize(target.as_bytes()), normalized.as_bytes(), "{target}");
            assert_eq!(routing_path(target.as_bytes()), routing.as_bytes(), "{target}");
        }
    }

    #[test]
    fn normalization_keeps_the_meaning_of_every_short_path() {
        for number in 0..4_usize.pow(7) {
            let path: Vec<u8> = (0..7).map(|place| b"%32f"[(number >> (2 * place)) & 3]).collect();

            let normalized = normalize(&path);

            assert!(percent_decode(&normalized).eq(percent_decode(&path)), "{path:?}");
            assert_eq!(normalize(&normalized), normalized);
        }
    }
}
