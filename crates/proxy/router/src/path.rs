//! The paths of requests. Pure.
//!
//! A request is forwarded as it was sent, and matched as a backend may understand it. Otherwise `/%61dmin` or
//! `/public/../admin` would reach `/admin` without the authentication of its route.

use std::borrow::Cow;

use percent_encoding::percent_decode;

/// Returns the path of a target, as it was sent.
pub(crate) fn without_query(target: &[u8]) -> &[u8] {
    target.split(|byte| *byte == b'?').next().unwrap_or_default()
}

/// Returns the path of a target without percent-encoding and repeated slashes; `None` if it has `.` or `..` segments or
/// NUL. Clients resolve such segments themselves, and backends differ in how they do.
pub(crate) fn normalize(target: &[u8]) -> Option<Cow<'_, [u8]>> {
    // Windows takes `\` for `/`, and servlet containers `..;a` for `..`.
    let is_dots =
        |segment: &[u8]| matches!(segment, [b'.'] | [b'.', b'.'] | [b'.', b';', ..] | [b'.', b'.', b';', ..]);
    normalize_with_dots(target).filter(|path| !path.split(|byte| matches!(byte, b'/' | b'\\')).any(is_dots))
}

/// Does the same, but keeps `.` and `..` segments.
pub(crate) fn normalize_with_dots(target: &[u8]) -> Option<Cow<'_, [u8]>> {
    let path = merge_slashes(percent_decode(without_query(target)).into());
    (!path.contains(&0)).then_some(path)
}

pub(crate) fn merge_slashes(mut path: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if path.windows(2).any(|pair| pair == b"//") {
        path.to_mut().dedup_by(|second, first| *first == b'/' && *second == b'/');
    }
    path
}

/// Returns what follows a prefix in a target, if its normalized path begins with that.
pub(crate) fn strip_prefix<'t>(mut target: &'t [u8], prefix: &str) -> Option<&'t [u8]> {
    for expected in prefix.bytes() {
        target = strip_byte(target, expected)?;
        while expected == b'/'
            && let Some(rest) = strip_byte(target, b'/')
        {
            target = rest;
        }
    }
    Some(target)
}

/// Removes a byte, which may be percent-encoded.
fn strip_byte(target: &[u8], expected: u8) -> Option<&[u8]> {
    let is_encoded = |triple: &[u8]| percent_decode(triple).eq([expected]);
    target.strip_prefix(&[expected]).or_else(|| target.get(..3).is_some_and(is_encoded).then(|| &target[3..]))
}

/// Returns the rest of a target, with a slash before it unless it has one.
pub(crate) fn with_leading_slash(rest: &[u8]) -> Vec<u8> {
    [b"/", rest.strip_prefix(b"/").unwrap_or(rest)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_matched_as_backends_understand_them() {
        for (target, expected) in [
            ("/a/b?c=/../", Some("/a/b")),
            ("//%61dmin%2F/x", Some("/admin/x")),
            ("/a..b/.well-known/...", Some("/a..b/.well-known/...")),
            ("/100%", Some("/100%")),
            ("/a/../b", None),
            ("/a/%2e%2E%2fb", None),
            ("/a/..;x/b", None),
            ("/a\\..\\b", None),
            ("/./a", None),
            ("/a%00", None),
        ] {
            assert_eq!(normalize(target.as_bytes()).as_deref(), expected.map(str::as_bytes), "{target}");
        }
    }

    #[test]
    fn prefix_is_removed_however_it_is_encoded() {
        for (target, prefix, expected) in [
            ("/api/a%20b?c", "/api", Some("/a%20b?c")),
            ("//%61pi?c", "/api", Some("?c")),
            ("/%C3%A4/x", "/ä", Some("/x")),
            ("/ap", "/api", None),
        ] {
            assert_eq!(strip_prefix(target.as_bytes(), prefix), expected.map(str::as_bytes), "{target}");
        }
    }
}
