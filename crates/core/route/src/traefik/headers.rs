//! Traefik's middleware `headers`: custom headers, security headers and CORS.

use super::{Object, support};
use crate::{Cors, Header, Middleware, Pattern, Reason, values};

const ORIGIN_PATTERNS_MAX: usize = 16;

/// The booleans that set a header of responses, with its name and value.
const SWITCHES: [(&str, &str, &str); 3] = [
    ("headers.framedeny", "X-Frame-Options", "DENY"),
    ("headers.contenttypenosniff", "X-Content-Type-Options", "nosniff"),
    ("headers.browserxssfilter", "X-XSS-Protection", "1; mode=block"),
];

/// The options with the value of such a header, which replaces that of a boolean.
const TEXTS: [(&str, &str); 6] = [
    ("headers.customframeoptionsvalue", "X-Frame-Options"),
    ("headers.custombrowserxssvalue", "X-XSS-Protection"),
    ("headers.contentsecuritypolicy", "Content-Security-Policy"),
    ("headers.contentsecuritypolicyreportonly", "Content-Security-Policy-Report-Only"),
    ("headers.referrerpolicy", "Referrer-Policy"),
    ("headers.permissionspolicy", "Permissions-Policy"),
];

/// Responses pass the steps in reverse, so that custom headers replace security headers, as in Traefik.
pub(super) fn read(object: &mut Object<'_>) -> Vec<Middleware> {
    // The scheme of a request is that which a trusted proxy states.
    object.accept("headers.sslproxyheaders.x-forwarded-proto", &["https"]);
    object.accept("headers.isdevelopment", &["false"]);
    for option in support::REMOVED_HEADER_OPTIONS {
        object.take(&format!("headers.{option}"), Ok);
    }
    let non_empty = |headers: Vec<Header>| Some(headers).filter(|headers| !headers.is_empty());
    let steps = [
        cors(object),
        non_empty(object.take_all("headers.customrequestheaders.", Header::new))
            .map(Middleware::RequestHeaders),
        non_empty(object.take_all("headers.customresponseheaders.", Header::new))
            .map(Middleware::ResponseHeaders),
        non_empty(security_headers(object)).map(Middleware::ResponseHeaders),
        strict_transport_security(object),
    ];
    steps.into_iter().flatten().collect()
}

fn security_headers(object: &mut Object<'_>) -> Vec<Header> {
    let stated =
        TEXTS.iter().filter_map(|(option, name)| object.take(option, |text| Header::new(name, text)));
    let mut headers: Vec<Header> = stated.filter(|header| !header.value().is_empty()).collect();
    for (option, name, value) in SWITCHES {
        if object.flag(option) && !headers.iter().any(|header| header.name() == name) {
            headers.extend(Header::new(name, value));
        }
    }
    headers
}

fn strict_transport_security(object: &mut Object<'_>) -> Option<Middleware> {
    let subdomains = if object.flag("headers.stsincludesubdomains") { "; includeSubDomains" } else { "" };
    let preload = if object.flag("headers.stspreload") { "; preload" } else { "" };
    let step = if object.flag("headers.forcestsheader") {
        Middleware::ResponseHeaders
    } else {
        Middleware::HttpsResponseHeaders
    };
    let seconds =
        object.take("headers.stsseconds", values::go_integer::<u64>).filter(|seconds| *seconds > 0)?;
    Some(step(Vec::from_iter(Header::new(
        "Strict-Transport-Security",
        &format!("max-age={seconds}{subdomains}{preload}"),
    ))))
}

fn cors(object: &mut Object<'_>) -> Option<Middleware> {
    let patterns = |text| values::bounded_list(values::list(text), ORIGIN_PATTERNS_MAX, Pattern::new);
    let cors = Cors {
        origins: object.take("headers.accesscontrolalloworiginlist", items).unwrap_or_default(),
        origin_patterns: object
            .take("headers.accesscontrolalloworiginlistregex", patterns)
            .unwrap_or_default(),
        allows_credentials: object.flag("headers.accesscontrolallowcredentials"),
        methods: object.take("headers.accesscontrolallowmethods", items).unwrap_or_default(),
        headers: object.take("headers.accesscontrolallowheaders", items).unwrap_or_default(),
        exposed_headers: object.take("headers.accesscontrolexposeheaders", items).unwrap_or_default(),
        max_age_seconds: object.take("headers.accesscontrolmaxage", values::go_integer),
        adds_vary: object.flag("headers.addvaryheader"),
    };
    (cors != Cors::default()).then(|| Middleware::Cors(Box::new(cors)))
}

/// Parses a list whose items become the value of a header.
fn items(text: &str) -> Result<Vec<String>, Reason> {
    match values::list(text).any(|item| item.contains(char::is_control)) {
        true => Err(values::expected(text, "a comma-separated list")),
        false => Ok(values::list(text).map(str::to_owned).collect()),
    }
}
