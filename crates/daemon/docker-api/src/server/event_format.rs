//! Negotiation of the media type of events. It applies after the streams of nodes are merged and masked.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use engine_json::ApiVersion;
use futures_util::TryStreamExt;
use http::{HeaderValue, header};

use crate::request::Version;

/// JSON text sequences (RFC 7464). The other types are names for one event per line.
const SEQUENCE: &str = "application/json-seq";
const RECORD_SEPARATOR: &[u8] = b"\x1e";
const MEDIA_TYPES: [&str; 4] = ["application/json", "application/jsonl", "application/x-ndjson", SEQUENCE];

/// Returns the media type that a request for events prefers.
pub(super) fn negotiate(request: &Request) -> Option<&'static str> {
    if request.uri().path() != "/events" || request.extensions().get::<Version>()?.0 < ApiVersion::new(1, 52)
    {
        return None;
    }
    let headers = request.headers().get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    preferred(headers.flat_map(|value| value.split(',')))
}

/// Returns the first supported type with the highest weight.
fn preferred<'a>(ranges: impl Iterator<Item = &'a str>) -> Option<&'static str> {
    let accepted = ranges.filter_map(|range| {
        let mut parts = range.split(';').map(str::trim);
        let name = parts.next()?;
        let media_type = MEDIA_TYPES.into_iter().find(|known| known.eq_ignore_ascii_case(name))?;
        let weight: f32 = parts.find_map(|part| part.strip_prefix("q=")).unwrap_or("1").parse().ok()?;
        (weight > 0.0).then_some((media_type, weight))
    });
    accepted.min_by(|a, b| b.1.total_cmp(&a.1)).map(|(media_type, _)| media_type)
}

/// Converts a response, each chunk of which is one event.
pub(super) fn convert(mut response: Response, media_type: Option<&'static str>) -> Response {
    let Some(media_type) = media_type.filter(|_| response.status().is_success()) else { return response };
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    if media_type != SEQUENCE {
        return response;
    }
    response.map(|body| {
        Body::from_stream(body.into_data_stream().map_ok(|line| [RECORD_SEPARATOR, &line[..]].concat()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_type_with_the_highest_weight_is_chosen() {
        for (accept, expected) in [
            ("*/*", None),
            ("text/html, Application/JSONL, application/json-seq", Some("application/jsonl")),
            ("application/jsonl; q=0.5, application/json-seq", Some(SEQUENCE)),
            ("application/json-seq;q=0, application/jsonl;q=x, ;", None),
        ] {
            assert_eq!(preferred(accept.split(',')), expected, "{accept}");
        }
    }
}
