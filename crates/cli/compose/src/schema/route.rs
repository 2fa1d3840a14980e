//! The keys of a route. Except for `url`, they are the options of its label.

use super::{Key, Table, ValueSyntax, short_syntax, supported};

pub(crate) static ROUTE: Table =
    Table { keys: ROUTE_KEYS, parse_short: Some(short_syntax::route), identity: &["url"] };
const ROUTE_KEYS: &[Key] = &[
    supported(
        "url",
        ValueSyntax::Scalar,
        "\"https://shop.example.com/api\"",
        "one URL, or several between spaces",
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
];
