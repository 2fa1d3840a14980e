//! The paths for which backends may take one target. Pure.

use std::borrow::Cow;

use crate::{path, percent};

/// The limit of all readings of a target, which may be 64 times its size.
const READINGS_BYTES_MAX: usize = 256 << 10;

/// A change of a path that some backends make, and others do not.
struct Step {
    /// The text without which it changes nothing.
    trigger: &'static [u8],
    apply: fn(&[u8]) -> Vec<u8>,
}

/// In the order in which a backend, or a chain of two, may apply them.
const STEPS: [Step; 6] = [
    Step { trigger: b";", apply: remove_parameters },
    Step { trigger: b"%", apply: |path| decode(path, |byte| byte != b'/') },
    Step { trigger: b"%", apply: |path| decode(path, |_| true) },
    Step { trigger: b"\\", apply: replace_backslashes },
    Step { trigger: b";", apply: remove_parameters },
    Step { trigger: b"//", apply: |path| path::merge_slashes(path.into()).into_owned() },
];

/// Returns the results of all combinations of the steps, and Traefik's reading; `None` if they exceed the limit.
pub(crate) fn readings(path: &[u8]) -> Option<Vec<Cow<'_, [u8]>>> {
    // Clients have to encode these bytes, so that a backend cannot tell two spellings apart.
    let is_always_encoded = |byte: u8| !byte.is_ascii_graphic() || b"\"<>[]^`|".contains(&byte);
    let first = if path.contains(&b'%') { decode(path, is_always_encoded).into() } else { Cow::from(path) };
    let mut size_bytes = first.len();
    let mut readings = vec![first];
    for Step { trigger, apply } in STEPS {
        for index in 0..readings.len() {
            if !readings[index].windows(trigger.len()).any(|window| window == trigger) {
                continue;
            }
            let changed = Cow::from(apply(&readings[index]));
            if !readings.contains(&changed) {
                size_bytes += changed.len();
                readings.push(changed);
            }
            if size_bytes > READINGS_BYTES_MAX {
                return None;
            }
        }
    }
    readings.extend(Some(percent::routing_path(path)).filter(|path| !readings.contains(path)));
    Some(readings)
}

/// Removes the percent-encoding of some bytes.
fn decode(mut path: &[u8], is_decoded: impl Fn(u8) -> bool) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(path.len());
    while let [first, rest @ ..] = path {
        let encoded = percent::split_encoded(path).filter(|(byte, _)| is_decoded(*byte));
        let (byte, rest) = encoded.unwrap_or((*first, rest));
        decoded.push(byte);
        path = rest;
    }
    decoded
}

/// Servlet containers take `/a;b=c/d` for `/a/d`.
fn remove_parameters(path: &[u8]) -> Vec<u8> {
    let segments = path.split(|byte| *byte == b'/');
    let names = segments.map(|segment| segment.split(|byte| *byte == b';').next().unwrap_or_default());
    names.collect::<Vec<_>>().join(&b'/')
}

/// Windows and the URL parsers of JavaScript take `\` for `/`.
fn replace_backslashes(path: &[u8]) -> Vec<u8> {
    path.iter().map(|byte| if *byte == b'\\' { b'/' } else { *byte }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_is_applied_or_not() {
        for (path, expected) in [
            ("/a/b", "/a/b"),
            ("/%C3%A4%zz%", "/ä%zz% /ä%25zz%25"),
            ("/%61%40", "/%61%40 /a@ /a%40"),
            ("/%61%2Fb", "/%61%2Fb /a%2Fb /a/b"),
            ("/;x/a", "/;x/a //a /a"),
            ("/\\a", "/\\a //a /a"),
        ] {
            let found = readings(path.as_bytes()).unwrap().join(&b' ');

            assert_eq!(String::from_utf8(found).unwrap(), expected);
        }
    }

    #[test]
    fn long_path_with_many_readings_is_refused() {
        let long = |start: &str| format!("{start}/{}", "a".repeat(60_000));

        assert!(readings(long("/%61%2F").as_bytes()).is_some());
        assert!(readings(long("//%61%2F\\b;c").as_bytes()).is_none());
    }
}
