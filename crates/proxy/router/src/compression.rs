//! Compression of responses with gzip, which all clients support.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::Fields;

/// Shorter bodies fit a packet anyway.
const LENGTH_MIN: u64 = 1024;
/// Compression runs on the thread that also serves other connections, so that speed counts more than size.
const LEVEL: Compression = Compression::new(3);
/// Parts of the names of types that are not compressed already.
const TYPES: [&str; 6] = ["text/", "json", "javascript", "xml", "yaml", "application/wasm"];

/// The encoder of one body.
pub struct Gzip(GzEncoder<Vec<u8>>);

impl Gzip {
    /// Changes the fields of a response for its compressed body.
    pub(crate) fn start(fields: &mut impl Fields) -> Box<Gzip> {
        // A strong validator promises the same bytes.
        if let Some(strong) = fields.first("etag").filter(|tag| !tag.starts_with(b"W/")) {
            let weak = [b"W/", strong].concat();
            fields.remove("etag");
            fields.append("ETag", &weak);
        }
        fields.remove("content-length");
        fields.remove("accept-ranges");
        fields.append("Content-Encoding", b"gzip");
        Box::new(Gzip(GzEncoder::new(Vec::new(), LEVEL)))
    }

    /// Compresses a part of the body. Nothing is held back, so that streamed responses arrive without delay.
    pub fn compress(&mut self, data: &[u8]) -> Vec<u8> {
        if !data.is_empty() {
            self.0.write_all(data).and_then(|()| self.0.flush()).expect("writing to memory cannot fail");
        }
        std::mem::take(self.0.get_mut())
    }

    /// Compresses the last part.
    pub fn finish(&mut self, data: &[u8]) -> Vec<u8> {
        self.0.write_all(data).and_then(|()| self.0.try_finish()).expect("writing to memory cannot fail");
        std::mem::take(self.0.get_mut())
    }
}

/// Returns `true` if a request has `gzip` in `Accept-Encoding`, with a quality above 0.
pub(crate) fn is_accepted(fields: &impl Fields) -> bool {
    fields.elements("accept-encoding", b',').any(|element| {
        let mut parts = element.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
        let is_zero = |quality: &[u8]| {
            quality.get(2..).is_some_and(|value| value.iter().all(|byte| b"0.".contains(byte)))
        };
        parts.next().is_some_and(|name| name.eq_ignore_ascii_case(b"gzip")) && !parts.any(is_zero)
    })
}

pub(crate) fn is_compressible(status: u16, fields: &impl Fields) -> bool {
    let media_type = fields.elements("content-type", b';').next().unwrap_or_default();
    let media_type = String::from_utf8_lossy(media_type).to_ascii_lowercase();
    // Office documents are ZIP files with "xml" in their type, and streams of events would keep their encoder for hours.
    let is_excluded = ["officedocument", "event-stream", "grpc"].iter().any(|part| media_type.contains(part));
    status == 200
        && TYPES.iter().any(|part| media_type.contains(part))
        && !is_excluded
        && fields.content_length().is_none_or(|length| length >= LENGTH_MIN)
        && fields.first("content-encoding").or(fields.first("trailer")).is_none()
        && !fields
            .elements("cache-control", b',')
            .any(|directive| directive.eq_ignore_ascii_case(b"no-transform"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fields;

    #[test]
    fn gzip_is_accepted_unless_its_quality_is_zero() {
        for (value, expected) in [
            ("br, GZIP", true),
            ("gzip;q=0.5", true),
            ("gzip; q=0", false),
            ("gzip;q=0.000", false),
            ("br", false),
        ] {
            assert_eq!(is_accepted(&fields(&[("accept-encoding", value)])), expected, "{value}");
        }
    }

    #[test]
    fn only_long_text_is_compressed() {
        let html = ("content-type", "Text/HTML; charset=utf-8");

        for (status, pairs, expected) in [
            (200, &[html][..], true),
            (200, &[("content-type", "image/svg+xml"), ("content-length", "1024")], true),
            (200, &[html, ("content-length", "1023")], false),
            (200, &[html, ("content-encoding", "br")], false),
            (200, &[html, ("cache-control", "public, no-transform")], false),
            (200, &[("content-type", "text/event-stream")], false),
            (200, &[("content-type", "image/png")], false),
            (206, &[html], false),
        ] {
            assert_eq!(is_compressible(status, &fields(pairs)), expected, "{status} {pairs:?}");
        }
    }
}
