//! The first line of a message in a stream that is relayed unchanged, and may carry any protocol.

/// The part of a request line that tells requests apart.
const LINE_BYTES_MAX: usize = 256;
const METHODS: [&[u8]; 7] = [b"GET", b"HEAD", b"POST", b"PUT", b"PATCH", b"DELETE", b"OPTIONS"];

/// Returns the method and the start of the path if these bytes begin like a request.
pub fn peek_request(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut words = bytes[..bytes.len().min(LINE_BYTES_MAX)].split(|byte| matches!(byte, b' ' | b'?'));
    let method = words.next().filter(|method| METHODS.contains(method))?;
    Some((method, words.next()?))
}

/// Returns the status if these bytes begin like a response.
pub fn peek_status(bytes: &[u8]) -> Option<u16> {
    let after_version = bytes.strip_prefix(b"HTTP/1.1 ").or_else(|| bytes.strip_prefix(b"HTTP/1.0 "))?;
    let status: u16 = std::str::from_utf8(after_version.get(..3)?).ok()?.parse().ok()?;
    (status >= 100).then_some(status)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn status_is_read_only_once_it_is_complete(status in 100..1000u16, rest: Vec<u8>, length in 0..40usize) {
            let mut bytes = [format!("HTTP/1.1 {status} ").into_bytes(), rest].concat();
            bytes.truncate(length);

            prop_assert_eq!(peek_status(&bytes), (length >= "HTTP/1.1 200".len()).then_some(status));
        }

        #[test]
        fn query_and_later_bytes_do_not_change_the_path(path in "/[a-z/]{0,300}", rest: Vec<u8>) {
            let bytes = [format!("GET {path}?").into_bytes(), rest].concat();

            let start = &path.as_bytes()[..path.len().min(LINE_BYTES_MAX - "GET ".len())];
            prop_assert_eq!(peek_request(&bytes), Some((&b"GET"[..], start)));
        }
    }
}
