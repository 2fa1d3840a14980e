//! The header fields of the requests of HTTP/2 clients, and of their responses. Pure.

use http::header::{
    CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, Entry, FORWARDED, HOST, HeaderMap, HeaderName, HeaderValue, TE,
    TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Request, Uri, Version};
use http1::{ClientInfo, ProxyRole};

static HOP_BY_HOP: [HeaderName; 6] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    TE,
    TRANSFER_ENCODING,
    UPGRADE,
];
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

/// The values of `Forwarded` and `X-Forwarded-*` for the last request of a connection; the next one mostly has the same.
#[derive(Default)]
pub(super) struct ForwardedCache(Option<ForwardedValues>);

struct ForwardedValues {
    caller: ClientInfo,
    host: HeaderValue,
    port: HeaderValue,
    address: HeaderValue,
    element: HeaderValue,
}

impl ForwardedValues {
    fn new(caller: ClientInfo, host: &[u8]) -> ForwardedValues {
        let (mut address, mut element) = (Vec::new(), Vec::new());
        caller.write_address(&mut address);
        caller.write_element(host, &mut element);
        let [host, port, address, element] =
            [host, caller.role.port(host), &address, &element].map(|value| {
                HeaderValue::from_bytes(value).expect("hosts and addresses have no control characters")
            });
        ForwardedValues { caller, host, port, address, element }
    }
}

impl ForwardedCache {
    /// Removes `Host`, and adds `Forwarded` and `X-Forwarded-*` as for HTTP/1. h2 refuses requests with hop-by-hop fields.
    pub(super) fn add(&mut self, headers: &mut HeaderMap, caller: ClientInfo, host: &Authority) {
        headers.remove(HOST);
        if caller.role == ProxyRole::BehindProxy {
            return;
        }
        let host = host.as_str().as_bytes();
        self.0.take_if(|values| values.caller != caller || values.host != host);
        let values = self.0.get_or_insert_with(|| ForwardedValues::new(caller, host));
        if caller.role.is_edge() {
            router::Fields::retain(headers, |name| !http1::is_proxy_field(name));
            headers.insert(REAL_IP, values.address.clone());
            headers.insert(FORWARDED_PORT, values.port.clone());
        }
        append(headers, FORWARDED_FOR, &values.address);
        append(headers, FORWARDED, &values.element);
        headers.entry(FORWARDED_PROTO).or_insert(HeaderValue::from_static(caller.role.scheme()));
        headers.entry(FORWARDED_HOST).or_insert_with(|| values.host.clone());
    }
}

/// Returns the request for a backend that speaks HTTP/2.
pub(super) fn http2_request(parts: &Parts, host: &Authority) -> Request<()> {
    let path = parts.uri.path_and_query().cloned().unwrap_or(PathAndQuery::from_static("/"));
    let mut uri = http::uri::Parts::default();
    (uri.scheme, uri.authority, uri.path_and_query) = (Some(Scheme::HTTP), Some(host.clone()), Some(path));
    let mut parts = parts.clone();
    (parts.version, parts.uri) = (Version::HTTP_2, Uri::from_parts(uri).unwrap_or_default());
    Request::from_parts(parts, ())
}

/// Removes the hop-by-hop fields of a response (RFC 9110 §7.6.1).
pub(super) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    if !headers.keys().any(|name| HOP_BY_HOP.contains(name)) {
        return;
    }
    let named: Vec<HeaderName> = headers
        .get_all(CONNECTION)
        .iter()
        .flat_map(|value| value.as_bytes().split(|byte| *byte == b','))
        .filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok())
        .filter(|name| *name != CONTENT_LENGTH)
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
}

/// Appends an item to a list, and joins repeated fields into one.
fn append(headers: &mut HeaderMap, name: HeaderName, item: &HeaderValue) {
    match headers.entry(name) {
        Entry::Vacant(entry) => {
            entry.insert(item.clone());
        }
        Entry::Occupied(mut entry) => {
            let all: Vec<&[u8]> = entry.iter().chain([item]).map(HeaderValue::as_bytes).collect();
            if let Ok(value) = HeaderValue::from_bytes(&all.join(b", ".as_slice())) {
                entry.insert(value);
            }
        }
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

    #[test]
    fn each_request_of_a_connection_gets_the_forwarded_fields_of_its_host_and_role() {
        let mut cache = ForwardedCache::default();
        let mut add = |role, host| {
            let fields = [("x-forwarded-for", "1.1.1.1"), ("x-forwarded-proto", "wss"), ("host", "other")];
            let mut headers = request(&fields).headers;
            let caller = ClientInfo { client: "[fd00::1]:5".parse().unwrap(), role };
            cache.add(&mut headers, caller, &Authority::from_static(host));
            let mut lines: Vec<_> =
                headers.iter().map(|(name, value)| format!("{name}: {}", value.to_str().unwrap())).collect();
            lines.sort_unstable();
            lines
        };

        for host in ["shop:80", "shop:80", "blog"] {
            assert_eq!(
                add(ProxyRole::Intermediate, host),
                [
                    &format!("forwarded: for=\"[fd00::1]\";host=\"{host}\";proto=http"),
                    "x-forwarded-for: 1.1.1.1, fd00::1",
                    &format!("x-forwarded-host: {host}"),
                    "x-forwarded-proto: wss",
                ]
            );
        }
        assert_eq!(
            add(ProxyRole::EdgeHttps, "blog"),
            [
                "forwarded: for=\"[fd00::1]\";host=\"blog\";proto=https",
                "x-forwarded-for: fd00::1",
                "x-forwarded-host: blog",
                "x-forwarded-port: 443",
                "x-forwarded-proto: https",
                "x-real-ip: fd00::1",
            ]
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
