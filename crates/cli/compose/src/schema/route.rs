//! The keys of a route. Except for `url`, they are the options of its label.

use super::{Key, Table, ValueSyntax, short_syntax, supported};

pub(crate) static ROUTE: Table =
    Table { keys: ROUTE_KEYS, parse_short: Some(short_syntax::route), identity: &["url"] };
const ROUTE_KEYS: &[Key] = &[
    supported(
        "url",
        ValueSyntax::Scalar,
        "\"https://shop.example.com/api\"",
        "one URL, or several separated by spaces",
    ),
    supported("port", ValueSyntax::Number, "8080", "the container port"),
    supported("weight", ValueSyntax::Number, "10", "the share of requests, among services with the same URL"),
    supported(
        "certificate",
        ValueSyntax::Scalars,
        "[key]",
        "the secrets with the certificate chain and its key",
    ),
    supported(
        "redirect",
        ValueSyntax::Scalar,
        "\"https://www.example.com\"",
        "redirects requests to this URL",
    ),
    supported("strip_prefix", ValueSyntax::Boolean, "true", "removes the path of the route from requests"),
    supported(
        "basic_auth",
        ValueSyntax::Scalars,
        "[\"ann:{SHA}EfatjsUqKYSrqv18O1FlA3hcIHI=\"]",
        "lines of `htpasswd`, with `$$` for `$`",
    ),
    supported("rate_limit", ValueSyntax::Scalar, "100/s", "the requests per client and node"),
    supported("body_limit", ValueSyntax::Scalar, "10m", "the maximum size of a request body"),
    supported("sticky", ValueSyntax::Scalar, "true", "keeps a client with its replica, by a cookie"),
    supported("compress", ValueSyntax::Boolean, "true", "compresses responses with gzip"),
    supported("hsts", ValueSyntax::Scalar, "true", "sends `Strict-Transport-Security`"),
    supported("use", ValueSyntax::Scalars, "[\"sso\"]", "the option sets that apply too"),
    supported("allow", ValueSyntax::Scalars, "[\"192.0.2.0/24\"]", "refuses all other clients"),
    supported("deny", ValueSyntax::Scalars, "[\"192.0.2.7\"]", "refuses these clients"),
    supported(
        "forward_auth",
        ValueSyntax::Scalar,
        "\"http://auth:9091/verify\"",
        "asks this server whether to admit each request",
    ),
    supported(
        "forward_auth_headers",
        ValueSyntax::Scalars,
        "[\"Remote-User\"]",
        "the headers that replicas get from that server",
    ),
    supported(
        "forward_auth_cookies",
        ValueSyntax::Scalars,
        "[\"session\"]",
        "the cookies that admitted clients get from that server",
    ),
    supported(
        "request_headers",
        ValueSyntax::Scalars,
        "[\"X-Tenant: shop\"]",
        "sets or removes headers of requests",
    ),
    supported(
        "response_headers",
        ValueSyntax::Scalars,
        "[\"X-Frame-Options: DENY\"]",
        "sets or removes headers of responses",
    ),
    supported(
        "redirect_regex",
        ValueSyntax::Scalars,
        "[\"/old/ /new/\"]",
        "redirects URLs that match a regular expression",
    ),
    supported(
        "rewrite",
        ValueSyntax::Scalars,
        "[\"^/v1/ /api/\"]",
        "changes paths that match a regular expression",
    ),
    supported(
        "response_timeout",
        ValueSyntax::Scalar,
        "30s",
        "the time that a replica has to begin its response",
    ),
    supported(
        "stream_idle_timeout",
        ValueSyntax::Scalar,
        "5m",
        "the time that a request may be without a byte in either direction",
    ),
    supported("dot_segments", ValueSyntax::Boolean, "true", "forwards paths with `.` and `..` segments"),
    supported("access_log", ValueSyntax::Boolean, "true", "logs each request"),
];
