//! Conversion of header fields between HTTP/1.1 and HTTP/2. Pure.

use http::header::{
    CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, FORWARDED, HOST, HeaderMap, HeaderName, HeaderValue,
    TE, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Uri, Version};
use http1::{ClientInfo, ProxyRole};
use load_balancer::HttpVersion;

const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");
const PROXY_CONNECTION: HeaderName = HeaderName::from_static("proxy-connection");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Returns the host of a request; `None` if it is missing or ambiguous.
pub(super) fn host(parts: &Parts) -> Option<Authority> {
    let named = || parts.headers.get(HOST)?.to_str().ok()?.parse().ok();
    let host = parts.uri.authority().cloned().or_else(named)?;
    http1::is_valid_host(host.as_str().as_bytes()).then_some(host)
}

/// Returns `true` for a gRPC call, which needs HTTP/2. gRPC-Web does not.
pub(super) fn is_grpc(parts: &Parts) -> bool {
    let content_type = parts.headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    matches!(content_type.strip_prefix(b"application/grpc"), Some([] | [b'+' | b';', ..]))
}

/// Removes the fields of the client's connection, and adds `Forwarded` and `X-Forwarded-*` as for HTTP/1.
pub(super) fn add_forwarded(parts: &mut Parts, caller: &ClientInfo, host: &Authority) {
    let headers = &mut parts.headers;
    headers.remove(HOST);
    remove_hop_by_hop(headers);
    if caller.role == ProxyRole::BehindProxy {
        return;
    }
    let (mut address, mut element) = (Vec::new(), Vec::new());
    caller.write_address(&mut address);
    caller.write_element(host.as_str().as_bytes(), &mut element);
    if caller.role.is_edge() {
        let forged: Vec<HeaderName> =
            headers.keys().filter(|name| http1::is_proxy_field(name.as_str())).cloned().collect();
        forged.into_iter().for_each(|name| drop(headers.remove(name)));
        append(headers, REAL_IP, &address);
        if let Ok(port) = HeaderValue::from_bytes(caller.role.port(host.as_str().as_bytes())) {
            headers.insert(FORWARDED_PORT, port);
        }
    }
    append(headers, FORWARDED_FOR, &address);
    append(headers, FORWARDED, &element);
    headers.entry(FORWARDED_PROTO).or_insert(HeaderValue::from_static(caller.role.scheme()));
    if let Ok(host) = HeaderValue::from_str(host.as_str()) {
        headers.entry(FORWARDED_HOST).or_insert(host);
    }
}

/// Converts a request to the given version.
pub(super) fn convert(parts: &mut Parts, host: &Authority, http_version: HttpVersion) {
    let path = parts.uri.path_and_query().cloned().unwrap_or(PathAndQuery::from_static("/"));
    match http_version {
        HttpVersion::Http2 => {
            parts.version = Version::HTTP_2;
            let mut uri = http::uri::Parts::default();
            (uri.scheme, uri.authority, uri.path_and_query) =
                (Some(Scheme::HTTP), Some(host.clone()), Some(path));
            parts.uri = Uri::from_parts(uri).unwrap_or_default();
        }
        HttpVersion::Http1 => {
            parts.version = Version::HTTP_11;
            parts.uri = Uri::from(path);
            // Its only valid value in HTTP/2 is `trailers`.
            if parts.headers.contains_key(TE) {
                parts.headers.insert(CONNECTION, HeaderValue::from_static("te"));
            }
            if let Ok(host) = HeaderValue::from_str(host.as_str()) {
                parts.headers.insert(HOST, host);
            }
            join_cookies(&mut parts.headers);
        }
    }
}

/// Removes hop-by-hop fields (RFC 9110 §7.6.1).
pub(super) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(CONNECTION)
        .iter()
        .flat_map(|value| value.as_bytes().split(|byte| *byte == b','))
        .filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok())
        .filter(|name| *name != CONTENT_LENGTH)
        .collect();
    for name in named {
        headers.remove(name);
    }
    for name in [CONNECTION, KEEP_ALIVE, PROXY_CONNECTION, TRANSFER_ENCODING, UPGRADE] {
        headers.remove(name);
    }
}

/// Appends an item to a list, and joins repeated fields into one.
fn append(headers: &mut HeaderMap, name: HeaderName, item: &[u8]) {
    let values = headers.get_all(&name).iter().map(HeaderValue::as_bytes);
    let all: Vec<&[u8]> = values.chain([item]).collect();
    if let Ok(value) = HeaderValue::from_bytes(&all.join(b", ".as_slice())) {
        headers.insert(name, value);
    }
}

/// Joins `Cookie` fields, which HTTP/2 may split and HTTP/1 may not (RFC 9113 §8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let all: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if all.len() > 1
        && let Ok(value) = HeaderValue::from_bytes(&all.join(b"; ".as_slice()))
    {
        headers.insert(COOKIE, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(fields: &[(&str, &str)]) -> Parts {
        let mut request = http::Request::get("http://shop:80/a?b");
        for (name, value) in fields {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap().into_parts().0
    }

    fn check(fields: &[(&str, &str)], http_version: HttpVersion, uri: &str, expected: &[(&str, &str)]) {
        let mut parts = request(fields);
        let host = host(&parts).unwrap();
        add_forwarded(
            &mut parts,
            &ClientInfo { client: "[fd00::1]:5".parse().unwrap(), role: ProxyRole::Intermediate },
            &host,
        );
        convert(&mut parts, &host, http_version);
        let mut seen: Vec<_> =
            parts.headers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        seen.sort_unstable();
        assert_eq!((parts.uri.to_string().as_str(), seen.as_slice()), (uri, expected));
    }

    #[test]
    fn request_gets_forwarded_headers_for_each_http_version() {
        check(
            &[("te", "trailers"), ("cookie", "a=1"), ("cookie", "b=2"), ("x-forwarded-for", "1.1.1.1")],
            HttpVersion::Http1,
            "/a?b",
            &[
                ("connection", "te"),
                ("cookie", "a=1; b=2"),
                ("forwarded", "for=\"[fd00::1]\";host=\"shop:80\";proto=http"),
                ("host", "shop:80"),
                ("te", "trailers"),
                ("x-forwarded-for", "1.1.1.1, fd00::1"),
                ("x-forwarded-host", "shop:80"),
                ("x-forwarded-proto", "http"),
            ],
        );
        check(
            &[("te", "trailers"), ("x-forwarded-proto", "https"), ("host", "other")],
            HttpVersion::Http2,
            "http://shop:80/a?b",
            &[
                ("forwarded", "for=\"[fd00::1]\";host=\"shop:80\";proto=http"),
                ("te", "trailers"),
                ("x-forwarded-for", "fd00::1"),
                ("x-forwarded-host", "shop:80"),
                ("x-forwarded-proto", "https"),
            ],
        );
    }

    #[test]
    fn grpc_is_recognized_by_its_content_type() {
        let types = ["application/grpc", "application/grpc+proto", "application/grpc-web", "text/plain"];

        let found = types.map(|content_type| is_grpc(&request(&[("content-type", content_type)])));

        assert_eq!(found, [true, true, false, false]);
    }

    #[test]
    fn response_loses_hop_by_hop_headers() {
        let mut headers = request(&[
            ("connection", "close, x-hop, content-length"),
            ("x-hop", "1"),
            ("keep-alive", "timeout=5"),
            ("transfer-encoding", "chunked"),
            ("content-length", "3"),
            ("server", "a"),
        ])
        .headers;

        remove_hop_by_hop(&mut headers);

        let mut left: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        left.sort_unstable();
        assert_eq!(left, ["content-length", "server"]);
    }
}
