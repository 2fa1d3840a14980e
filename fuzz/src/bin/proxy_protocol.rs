//! The first bytes of a connection from a trusted proxy. The bytes after a header do not change its meaning.

#![no_main]

use router::forwarded::proxy_protocol::{Parsed, parse};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let header @ Parsed::Header { size_bytes, .. } = parse(bytes) {
        assert_eq!(parse(&bytes[..size_bytes]), header);
        assert_eq!(parse(&bytes[..size_bytes - 1]), Parsed::Incomplete);
    }
});
