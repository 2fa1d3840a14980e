//! Generated spellings of hosts and paths, with nginx as an independent reader of them.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::nginx::Nginx;
use crate::routes::EdgeProxy;
use crate::support::connect;

const CASES: usize = 1000;
const PROTECTED: &str = "content with a password";
const PUBLIC: &str = "content for all";
const HOST_INSERTIONS: &str = ". .. : :80 :x :+80 :80:80 @ ; % [ ] * _ \t";
const PATH_INSERTIONS: &str =
    r"/ // /. /.. /x/.. /public/.. /%2e%2e # ? ; /;x \ . % %2f %5c %00 %09 %20 %23 %3f %25 * ä";

/// A change of a text.
#[derive(Debug, Clone)]
enum Edit {
    Insert(Index, &'static str),
    Append(&'static str),
    Encode(Index),
    Capitalize(Index),
}

impl Edit {
    fn apply(mut text: Vec<u8>, edit: &Edit) -> Vec<u8> {
        let (at, replacement) = match edit {
            Edit::Append(added) => return [&text, added.as_bytes()].concat(),
            Edit::Insert(index, added) => {
                let at = index.index(text.len());
                (at, [added.as_bytes(), &text[at..=at]].concat())
            }
            Edit::Encode(index) => {
                (index.index(text.len()), format!("%{:02x}", index.get(&text)).into_bytes())
            }
            Edit::Capitalize(index) => (index.index(text.len()), vec![index.get(&text).to_ascii_uppercase()]),
        };
        text.splice(at..=at, replacement);
        text
    }
}

fn spelling(texts: &'static str, insertions: &'static str) -> impl Strategy<Value = Vec<u8>> {
    let one_of = |words: &'static str| select(words.split(' ').collect::<Vec<_>>());
    let edit = prop_oneof![
        (any::<Index>(), one_of(insertions)).prop_map(|(index, added)| Edit::Insert(index, added)),
        one_of(insertions).prop_map(Edit::Append),
        any::<Index>().prop_map(Edit::Encode),
        any::<Index>().prop_map(Edit::Capitalize),
    ];
    let edits = prop_oneof![Just(Vec::new()), prop::collection::vec(edit, 1..3)];
    (one_of(texts), edits).prop_map(|(text, edits)| edits.iter().fold(text.as_bytes().to_vec(), Edit::apply))
}

/// Returns the response to a request of HTTP/1.1.
fn ask_http1(port: u16, host: &[u8], target: &[u8]) -> String {
    let request = [b"GET ", target, b" HTTP/1.1\r\nHost: ", host, b"\r\nConnection: close\r\n\r\n"].concat();
    let (mut stream, mut response) = (connect(port), Vec::new());
    stream.write_all(&request).unwrap();
    stream.read_to_end(&mut response).unwrap();
    String::from_utf8_lossy(&response).into_owned()
}

/// Returns the body of the response to a request of HTTP/2. Libraries would refuse to send many of the spellings.
fn ask_http2(port: u16, host: &[u8], target: &[u8]) -> String {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const GOAWAY: u8 = 7;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    let length = |bytes: &[u8]| u8::try_from(bytes.len()).ok().filter(|length| *length < 127).unwrap();
    // By the static table of HPACK: GET, http, and literal values of `:authority` and `:path`.
    let block = [&[0x82, 0x86, 1, length(host)], host, &[4, length(target)], target].concat();
    let preface_and_settings: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let header = [0, 0, length(&block), HEADERS, END_STREAM | END_HEADERS, 0, 0, 0, 1];
    let (mut stream, mut body) = (connect(port), String::new());
    stream.write_all(&[preface_and_settings, &header, &block].concat()).unwrap();
    loop {
        let mut header = [0; 9];
        stream.read_exact(&mut header).unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([header[1], header[2]]))];
        stream.read_exact(&mut payload).unwrap();
        let (kind, flags) = (header[3], header[4]);
        if kind == DATA {
            body += &String::from_utf8_lossy(&payload);
        }
        if matches!(kind, RST_STREAM | GOAWAY) || matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
            return body;
        }
    }
}

#[test]
fn no_spelling_reaches_what_nginx_serves_for_a_route_with_a_password() {
    let server = format!(
        "location ~* ^/admin(/|$) {{ return 200 '{PROTECTED}'; }} location ~ ^/public(/|$) {{ return 200 '{PUBLIC}'; }} \
         location / {{ if ($host = staff.test) {{ return 200 '{PROTECTED}'; }} return 200 '{PUBLIC}'; }}"
    );
    let nginx = Nginx::start("spellings", "", &server);
    let edge = EdgeProxy::start(&[
        ("http://* http://staff.test/public", "", &[nginx.address]),
        (
            "http://*/admin http://staff.test",
            "basic_auth=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=",
            &[nginx.address],
        ),
    ]);
    let request = (
        spelling("shop.test staff.test", HOST_INSERTIONS),
        spelling(
            "/ /admin /admin/x /public /public/x http://staff.test/ http://shop.test/admin",
            PATH_INSERTIONS,
        ),
    );
    let (mut runner, mut counts) = (TestRunner::deterministic(), BTreeMap::new());

    for _ in 0..CASES {
        let (host, target) = request.new_tree(&mut runner).unwrap().current();
        let direct = ask_http1(nginx.address.port(), &host, &target);
        let routed = [ask_http1(edge.http, &host, &target), ask_http2(edge.http, &host, &target)];

        let case = format!("{} {}: {routed:?}", host.escape_ascii(), target.escape_ascii());
        assert!(!routed.iter().any(|response| response.contains(PROTECTED)), "{case}");
        if direct.contains(PROTECTED) {
            assert!(["HTTP/1.1 400", "HTTP/1.1 401"].contains(&&routed[0][..12]), "{case}");
        }
        let [http1, http2] = routed.map(|response| response.contains(PUBLIC));
        for (name, is_counted) in
            [("protected", direct.contains(PROTECTED)), ("HTTP/1", http1), ("HTTP/2", http2)]
        {
            *counts.entry(name).or_insert(0) += usize::from(is_counted);
        }
    }

    assert!(counts.values().all(|count| *count > CASES / 10), "too few cases reach nginx: {counts:?}");
}
