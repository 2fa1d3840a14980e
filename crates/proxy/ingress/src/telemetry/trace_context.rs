//! The trace context of a request, as in the header `traceparent` (W3C Trace Context). Pure.

/// The header with the context of the caller.
pub(crate) const TRACEPARENT: &str = "traceparent";
/// The flag of contexts whose spans are recorded.
const SAMPLED: u8 = 1;

/// The trace that a request belongs to, and the span of its caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("00-{trace_id:032x}-{span_id:016x}-{:02x}", u8::from(*is_sampled))]
pub(crate) struct TraceContext {
    pub(crate) trace_id: u128,
    pub(crate) span_id: u64,
    pub(crate) is_sampled: bool,
}

impl TraceContext {
    /// Parses a header. An invalid one is ignored, as if the request began a trace.
    pub(crate) fn parse(value: &[u8]) -> Option<TraceContext> {
        let text = std::str::from_utf8(value).ok()?.trim();
        let mut parts = text.split('-');
        let [version, trace_id, span_id, flags] = [(); 4].map(|()| parts.next().unwrap_or_default());
        let hex = |part: &str, length: usize| {
            let is_valid = part.len() == length && part.bytes().all(|byte| byte.is_ascii_hexdigit());
            is_valid.then(|| u128::from_str_radix(part, 16).ok()).flatten()
        };
        // Later versions may have further parts.
        let is_known = hex(version, 2).is_some_and(|version| version != 0xff);
        if !is_known || (version == "00" && parts.next().is_some()) {
            return None;
        }
        let (trace_id, span_id, flags) = (hex(trace_id, 32)?, hex(span_id, 16)?, hex(flags, 2)?);
        let is_sampled = flags as u8 & SAMPLED != 0;
        (trace_id != 0 && span_id != 0).then_some(TraceContext {
            trace_id,
            span_id: span_id as u64,
            is_sampled,
        })
    }
}

/// Returns the value of the header in the head of an HTTP/1 request.
pub(crate) fn find(head: &[u8]) -> Option<&[u8]> {
    field(head, TRACEPARENT)
}

/// Returns the value of any header in the head of an HTTP/1 request.
pub(crate) fn field<'h>(head: &'h [u8], name: &str) -> Option<&'h [u8]> {
    lines(head).find_map(|line| value(line, name))
}

/// Replaces the header in the head of an HTTP/1 request, or adds it.
pub(crate) fn replace(head: &mut Vec<u8>, context: TraceContext) {
    let mut replaced = Vec::with_capacity(head.len() + 80);
    for line in lines(head).filter(|line| value(line, TRACEPARENT).is_none() && !line.is_empty()) {
        replaced.extend_from_slice(line);
        replaced.extend_from_slice(b"\r\n");
    }
    replaced.extend_from_slice(format!("{TRACEPARENT}: {context}\r\n\r\n").as_bytes());
    *head = replaced;
}

/// Returns the lines of a head, which the HTTP parser has written.
fn lines(head: &[u8]) -> impl Iterator<Item = &[u8]> {
    head.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line))
}

fn value<'l>(line: &'l [u8], expected: &str) -> Option<&'l [u8]> {
    let (name, value) = line.split_at_checked(expected.len())?;
    name.eq_ignore_ascii_case(expected.as_bytes()).then(|| value.strip_prefix(b":")).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn contexts_are_parsed_and_written() {
        let context = TraceContext::parse(VALUE.as_bytes()).unwrap();

        assert!(context.is_sampled);
        assert_eq!(context.to_string(), VALUE);
        assert!(TraceContext::parse(format!(" {} ", VALUE.replace("00-", "01-")).as_bytes()).is_some());
        for invalid in [
            "",
            "00",
            &VALUE.replace("00-0", "ff-0"),
            &format!("{VALUE}-x"),
            &VALUE.replace('a', "g"),
            &VALUE.replace("b7ad6b7169203331", "0000000000000000"),
            &VALUE.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
        ] {
            assert_eq!(TraceContext::parse(invalid.as_bytes()), None, "{invalid}");
        }
    }

    #[test]
    fn header_is_replaced_or_added() {
        let context = TraceContext { trace_id: 1, span_id: 2, is_sampled: true };
        let expected = format!("GET / HTTP/1.1\r\nHost: a\r\ntraceparent: {context}\r\n\r\n");
        for head in
            ["GET / HTTP/1.1\r\nHost: a\r\n\r\n", "GET / HTTP/1.1\r\nTraceParent: x\r\nHost: a\r\n\r\n"]
        {
            let mut head = head.as_bytes().to_vec();

            replace(&mut head, context);

            assert_eq!(String::from_utf8(head.clone()).unwrap(), expected);
            assert_eq!(find(&head).and_then(TraceContext::parse), Some(context));
        }
    }
}
