//! Request smuggling: whatever the input is, all parsers interpret the forwarded message in the same way.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use http1::{ClientInfo, ResponseContext, Version, read_request, read_response};
use proptest::prelude::*;

fn caller() -> ClientInfo {
    ClientInfo { client: "[fd00::1]:5".parse().unwrap(), role: http1::ProxyRole::Intermediate }
}

/// Generates heads from the building blocks of attacks.
fn head(first: &'static [&'static str]) -> impl Strategy<Value = Vec<u8>> {
    let line = prop_oneof![
        Just("Host: h".to_owned()),
        Just("Content-Length: 5".to_owned()),
        Just("content-length: 0".to_owned()),
        Just("Transfer-Encoding: chunked".to_owned()),
        Just("transfer-encoding: identity".to_owned()),
        Just("Connection: close, content-length, x-a".to_owned()),
        Just("Connection: upgrade".to_owned()),
        Just("Upgrade: websocket".to_owned()),
        Just("X-A: b".to_owned()),
        Just("X-Forwarded-For: 1.2.3.4".to_owned()),
        Just("Expect: 100-continue".to_owned()),
        Just(" folded".to_owned()),
        "[ -~\t\r\n]{0,12}",
        "[A-Za-z-]{1,6}: [ -~]{0,6}",
    ];
    let end = prop_oneof![9 => Just("\r\n"), 1 => Just("\n"), 1 => Just("\r")];
    (proptest::sample::select(first), proptest::collection::vec((line, end), 0..8), any::<bool>()).prop_map(
        |(first, lines, is_complete)| {
            let mut head = first.as_bytes().to_vec();
            for (line, end) in lines {
                head.extend(line.into_bytes());
                head.extend(end.as_bytes());
            }
            if is_complete {
                head.extend(b"\r\n");
            }
            head.extend(b"GET /next HTTP/1.1\r\nHost: h\r\n\r\n");
            head
        },
    )
}

/// Checks that a head consists of well-formed fields, with at most one length.
fn check_head(out: &[u8]) {
    let text = String::from_utf8_lossy(out);
    let lines = text.strip_suffix("\r\n\r\n").unwrap_or_else(|| panic!("no end: {text:?}"));
    let mut lengths = 0;
    for line in lines.split("\r\n").skip(1) {
        assert!(!line.contains(['\r', '\n', '\0']) && !line.starts_with([' ', '\t']), "{text:?}");
        let name =
            line.split_once(": ").unwrap_or_else(|| panic!("no field: {line:?}")).0.to_ascii_lowercase();
        lengths += usize::from(name == "content-length" || name == "transfer-encoding");
        assert!(!["keep-alive", "te", "proxy-connection"].contains(&name.as_str()), "{text:?}");
    }
    assert!(lengths <= 1, "{text:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn forwarded_request_is_unambiguous(
        input in head(&["GET / HTTP/1.1\r\n", "POST /a HTTP/1.1\r\n", "POST http://h/ HTTP/1.0\r\n", "\r\nGET / HTTP/1.1\r\n"]),
    ) {
        let mut out = Vec::new();
        if let Ok(Some(request)) = read_request(&input, &caller(), &mut out) {
            check_head(&out);
            // The next parser sees the same body, and would forward the same head.
            let again = read_request(&out, &caller(), &mut Vec::new()).unwrap().unwrap();
            prop_assert_eq!(again.head_bytes, out.len());
            prop_assert_eq!((again.body, again.offers_upgrade), (request.body, request.offers_upgrade));
            // Bytes after the head have no influence.
            let head_only = read_request(&input[..request.head_bytes], &caller(), &mut Vec::new());
            prop_assert_eq!(head_only, Ok(Some(request)));
        }
    }

    #[test]
    fn forwarded_response_is_unambiguous(
        input in head(&["HTTP/1.1 200 OK\r\n", "HTTP/1.0 404 \r\n", "HTTP/1.1 304 Not\r\n", "HTTP/1.1 100 C\r\n"]),
        is_head: bool,
        keeps_alive: bool,
    ) {
        let reply = ResponseContext { version: Version::Http11, is_head, offers_upgrade: false, keeps_alive };
        let mut out = Vec::new();
        if let Ok(Some(response)) = read_response(&input, &reply, &mut out) {
            check_head(&out);
            let again = read_response(&out, &reply, &mut Vec::new()).unwrap().unwrap();
            prop_assert_eq!((again.status, again.body), (response.status, response.body));
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic_the_parser(input in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _ = read_request(&input, &caller(), &mut Vec::new());
    }
}
