//! HTTP/1 messages. The recipient of a forwarded message finds the same end as the proxy, however it arrives in pieces.

#![no_main]

use http1::{
    Body, ClientInfo, Consumed, FIELDS_MAX, ProxyRole, ResponseContext, Version, peek_request, peek_status,
    read_request, read_response,
};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    assert!(
        peek_request(input)
            .is_none_or(|(method, path)| input.starts_with(&[method, path].join(&input[method.len()])))
    );
    assert!(peek_status(input).is_none_or(|status| input[9..].starts_with(status.to_string().as_bytes())));
    // The proxy adds fields, with which a forwarded head may exceed the limit.
    let has_room = input.iter().filter(|byte| **byte == b'\n').count() + 16 < FIELDS_MAX;
    for role in [ProxyRole::Intermediate, ProxyRole::EdgeHttps] {
        request(input, role, has_room);
    }
    for (version, is_head) in [(Version::Http11, false), (Version::Http11, true), (Version::Http10, false)] {
        response(
            input,
            &ResponseContext { version, is_head, offers_upgrade: true, keeps_alive: true },
            has_room,
        );
    }
});

fn request(input: &[u8], role: ProxyRole, has_room: bool) {
    let client = ClientInfo { client: ([192, 0, 2, 1], 1234).into(), role };
    let mut head = Vec::new();
    let Ok(Some(request)) = read_request(input, &client, &mut head) else { return };
    if has_room {
        let forwarded = read_request(&head, &client, &mut Vec::new()).unwrap().unwrap();
        assert_eq!((forwarded.head_bytes, forwarded.body), (head.len(), request.body));
    }
    body(request.body, &input[request.head_bytes..]);
}

fn response(input: &[u8], context: &ResponseContext, has_room: bool) {
    let mut head = Vec::new();
    let Ok(Some(response)) = read_response(input, context, &mut head) else { return };
    if has_room {
        let forwarded = read_response(&head, context, &mut Vec::new()).unwrap().unwrap();
        assert_eq!((forwarded.head_bytes, forwarded.status), (head.len(), response.status));
        assert!(context.version == Version::Http10 || forwarded.body == response.body);
    }
    if context.version == Version::Http11 {
        body(response.body, &input[response.head_bytes..]);
    }
}

fn body(body: Body, input: &[u8]) {
    let whole = forward(body.decoded(), input, usize::MAX);
    assert_eq!(forward(body.decoded(), input, 1), whole);
    let Some((content, length)) = whole else { return };
    let (mut decoder, mut data) = (body, Vec::new());
    assert_eq!(decoder.decode(input, &mut data, &mut Vec::new()), Ok(length));
    assert_eq!(data, content);
    for piece_bytes in [3, usize::MAX] {
        let (forwarded, forwarded_length) = forward(body, input, piece_bytes).unwrap();
        assert_eq!(forwarded_length, length);
        assert_eq!(forward(body.decoded(), &forwarded, usize::MAX), Some((content.clone(), forwarded.len())));
    }
}

/// Returns what is forwarded of a complete and valid body, and its length in the input.
fn forward(mut body: Body, input: &[u8], piece_bytes: usize) -> Option<(Vec<u8>, usize)> {
    let (mut out, mut length) = (Vec::new(), 0);
    while !body.is_done() && length < input.len() {
        let piece = &input[length..][..piece_bytes.min(input.len() - length)];
        length += match body.consume(piece, &mut out).ok()? {
            Consumed::Rewritten(count) => count,
            Consumed::Unchanged(count) => {
                out.extend_from_slice(&piece[..count]);
                count
            }
        };
    }
    body.is_done().then_some((out, length))
}
